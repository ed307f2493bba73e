#include "jetstream/stream/runs.h"

#include "jetstream/stream/stream_private.h"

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

void stream_runs_write(struct stream *s, struct codec_json_writer *w)
{
    char text[RUNS_TEXT_MAX];
    if (is_replicated(s))
        return;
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
