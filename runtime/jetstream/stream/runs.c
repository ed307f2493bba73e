#include "jetstream/stream/runs.h"

#include "jetstream/stream/stream_private.h"
#include "store/format/hash.h"

#include <inttypes.h>
#include <stdio.h>

#define RUN_MAX 32 /* bytes of one run in the text */

static slice after_word(slice text)
{
    const uint8_t *end = text.len == 0 ? NULL : memchr(text.ptr, ' ', text.len);
    return end == NULL ? SLICE_EMPTY : slice_from(text, (size_t)(end - text.ptr) + 1);
}

/* Returns the recorded runs with the present one, which begins now unless it is among them. */
static slice with_present_run(const struct stream *s, const struct fact *f, char text[RUNS_TEXT_MAX])
{
    char id[RUN_MAX];
    slice runs = f != NULL ? f->value : SLICE_EMPTY;
    int id_len =
        snprintf(id, sizeof id, "%08" PRIx32 " ", (uint32_t)hash_fold(s->facts.index.seed, FACT_RUNS));
    if (runs.len > 0 && runs.len < RUNS_TEXT_MAX && memmem(runs.ptr, runs.len, id, (size_t)id_len) != NULL)
        return slice_make(memcpy(text, runs.ptr, runs.len), runs.len);
    while (runs.len > RUNS_TEXT_MAX - RUN_MAX)
        runs = after_word(after_word(runs));
    memcpy(text, slice_ptr(runs), runs.len);
    int len =
        snprintf(text + runs.len, RUN_MAX, "%s%.9s%" PRIu64, runs.len > 0 ? " " : "", id, stream_last(s));
    return slice_make(text, runs.len + (size_t)len);
}

/* Returns the fact of the group's first epoch after *term and advances *term to it, or returns NULL. */
static const struct fact *next_epoch(const struct stream *s, uint64_t *term)
{
    const struct fact *next = NULL;
    const uint64_t after = *term;
    for (uint8_t slot = 0; slot < (uint8_t)EPOCHS_KEPT; slot++) {
        const struct fact *f = facts_get(&s->facts, FACT_EPOCH, slice_make(&slot, 1));
        struct byte_reader r = byte_reader_of(f != NULL ? f->value : SLICE_EMPTY);
        const uint64_t group = take_uv(&r), its = take_uv(&r);
        if (!r.bad && group == (uint64_t)s->view.epochs.group && its > after &&
            (next == NULL || its < *term)) {
            next = f;
            *term = its;
        }
    }
    return next;
}

/* The group's first run has no epoch. It is left out once the epoch that ended it may have been replaced. */
static slice runs_of_epochs(const struct stream *s, char text[RUNS_TEXT_MAX])
{
    _Static_assert((EPOCHS_KEPT + 1) * RUN_MAX <= RUNS_TEXT_MAX, "the runs of all epochs fit");
    const size_t first =
        (size_t)snprintf(text, RUN_MAX, "%08" PRIx32 " 0", (uint32_t)(s->view.epochs.group / 2));
    size_t len = first, count = 0;
    uint64_t term = 0;
    for (const struct fact *f; (f = next_epoch(s, &term)) != NULL; count++)
        len += (size_t)snprintf(text + len, RUN_MAX, " %08" PRIx32 " %" PRIu64,
                                (uint32_t)hash_chained(0, f->value), f->as_of);
    return slice_from(slice_make(text, len), count < EPOCHS_KEPT ? 0 : first + 1);
}

void stream_runs_write(struct stream *s, struct codec_json_writer *w)
{
    char text[RUNS_TEXT_MAX];
    if (is_replicated(s)) {
        if (s->view.epochs.group != 0)
            codec_json_put_string(w, "midge_runs", runs_of_epochs(s, text));
        return;
    }
    const struct fact *f = facts_get(&s->facts, FACT_RUNS, SLICE_EMPTY);
    slice runs = with_present_run(s, f, text);
    if (f != NULL || stream_record(s, FACT_RUNS, SLICE_EMPTY, runs))
        codec_json_put_string(w, "midge_runs", runs);
}

bool runs_note_is_due(struct stream *s)
{
    if (s->history.has_noted_run || is_replicated(s))
        return false;
    s->history.has_noted_run = facts_get(&s->facts, FACT_RUNS, SLICE_EMPTY) == NULL;
    return !s->history.has_noted_run;
}

bool runs_note(struct incoming *d)
{
    struct stream *s = d->s;
    char text[RUNS_TEXT_MAX];
    if (d->replayed || !runs_note_is_due(s))
        return true;
    const struct fact *f = facts_get(&s->facts, FACT_RUNS, SLICE_EMPTY);
    s->history.has_noted_run = history_note(d, FACT_RUNS, SLICE_EMPTY, with_present_run(s, f, text));
    return s->history.has_noted_run;
}
