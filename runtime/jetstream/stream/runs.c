#include "jetstream/stream/runs.h"

#include "jetstream/stream/stream_private.h"
#include "store/format/hash.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>

#define RUN_MAX   32                           /* the most bytes of one entry in a list of server runs */
#define MARKS_MAX ((size_t)32 * RUNS_MARK_LEN) /* the text of 32 rollback markers, without separators */

static slice skip_first_word(slice text)
{
    const uint8_t *end = text.len == 0 ? NULL : memchr(text.ptr, ' ', text.len);
    return end == NULL ? SLICE_EMPTY : slice_from(text, (size_t)(end - text.ptr) + 1);
}

static bool has_server_run(slice runs, uint32_t id)
{
    char word[RUN_MAX];
    snprintf(word, sizeof word, "%08" PRIx32 " ", id);
    while (runs.len > 0 && !slice_starts(runs, slice_str(word)))
        runs = skip_first_word(skip_first_word(runs));
    return runs.len > 0;
}

/* Returns the sequence after which the last server run began, or 0. */
static uint64_t start_seq_of_last_server_run(slice runs)
{
    uint64_t start = 0;
    for (size_t i = 0; i < runs.len; i++)
        start = runs.ptr[i] == ' ' ? 0 : start * 10 + (uint64_t)(runs.ptr[i] - '0');
    return start;
}

/* Returns the list with the server run `id` appended, unless it has that ID. `runs` may point into `text`. */
static slice append_server_run_to_list(slice runs, uint32_t id, uint64_t start, char text[RUNS_TEXT_MAX])
{
    if (has_server_run(runs, id))
        return runs;
    while (runs.len > RUNS_TEXT_MAX - RUN_MAX)
        runs = skip_first_word(skip_first_word(runs));
    memmove(text, slice_ptr(runs), runs.len);
    int len =
        snprintf(text + runs.len, RUN_MAX, "%s%08" PRIx32 " %" PRIu64, runs.len > 0 ? " " : "", id, start);
    return slice_make(text, runs.len + (size_t)len);
}

struct epoch_run {
    uint64_t start, term;
    uint32_t id;
};

/* Fills `runs` with the stream's epochs (consumer/epochs.h), oldest first, and returns their number. Epochs
 * from an earlier Raft group of the stream are included. */
static size_t list_epochs(const struct stream *s, struct epoch_run runs[EPOCHS_KEPT])
{
    size_t count = 0;
    for (uint8_t slot = 0; slot < (uint8_t)EPOCHS_KEPT; slot++) {
        const struct fact *f = facts_get(&s->facts, FACT_EPOCH, slice_make(&slot, 1));
        if (f == NULL)
            continue;
        struct byte_reader r = byte_reader_of(f->value);
        (void)take_uv(&r);
        const struct epoch_run e = {f->as_of, take_uv(&r), (uint32_t)hash_chained(0, f->value)};
        size_t at = count++;
        for (; at > 0 && (runs[at - 1].start > e.start ||
                          (runs[at - 1].start == e.start && runs[at - 1].term > e.term));
             at--)
            runs[at] = runs[at - 1];
        runs[at] = e;
    }
    return count;
}

/* Returns the ID under which the list of server runs has the period before the first stream epoch. */
static uint32_t run_id_before_first_epoch(const struct stream *s)
{
    return (uint32_t)(s->view.epochs.group / 2);
}

/* Returns the ID of the server run that created an R1 stream. It is derived from the creation time, so the
 * stream need not record it. While FACT_RUNS is missing, all messages are attributed to this run. */
static uint32_t id_of_first_server_run(const struct stream *s)
{
    return (uint32_t)hash_fold((uint64_t)s->options.created, FACT_RUNS);
}

/* Returns the server runs in the fact `f`, plus one run for each restart of the replicas that a leader has
 * recorded since (an epoch of consumer/epochs.h). If `f` is NULL, a replica begins the list with an ID for
 * the time before the first epoch, unless the table of epochs is full and may have lost that epoch. */
static slice list_past_server_runs(const struct stream *s, const struct fact *f, char text[RUNS_TEXT_MAX])
{
    _Static_assert((EPOCHS_KEPT + 2) * RUN_MAX <= RUNS_TEXT_MAX, "the runs of all epochs fit");
    struct epoch_run epochs[EPOCHS_KEPT];
    const size_t count = list_epochs(s, epochs);
    const slice recorded = f != NULL && f->value.len < RUNS_TEXT_MAX ? f->value : SLICE_EMPTY;
    slice runs = slice_make(memcpy(text, slice_ptr(recorded), recorded.len), recorded.len);
    if (f == NULL && is_replicated(s) && count < EPOCHS_KEPT)
        runs = append_server_run_to_list(runs, run_id_before_first_epoch(s), 0, text);
    else if (f == NULL && count == 0 && s->history.store != NULL)
        runs = append_server_run_to_list(runs, id_of_first_server_run(s), 0, text);
    for (size_t i = 0; i < count; i++) {
        if (epochs[i].start >= start_seq_of_last_server_run(runs))
            runs = append_server_run_to_list(runs, epochs[i].id, epochs[i].start, text);
    }
    return runs;
}

/* Returns the server runs of an R1 stream, with the current run appended if it is missing. */
static slice list_past_and_current_runs(const struct stream *s, const struct fact *f,
                                        char text[RUNS_TEXT_MAX])
{
    const uint32_t id = s->history.is_first_run ? id_of_first_server_run(s)
                                                : (uint32_t)hash_fold(s->facts.index.seed, FACT_RUNS);
    return append_server_run_to_list(list_past_server_runs(s, f, text), id, stream_last(s), text);
}

void stream_mark_created_in_this_server_run(struct stream *s)
{
    s->history.is_first_run = true;
}

/* Returns the stream's server runs, and records them as FACT_RUNS if that does not exist yet. Returns an
 * empty slice if they cannot be listed or recorded now. */
static slice get_or_record_server_runs(struct stream *s, char text[RUNS_TEXT_MAX])
{
    const struct fact *f = facts_get(&s->facts, FACT_RUNS, SLICE_EMPTY);
    if (is_replicated(s) && s->view.epochs.group == 0)
        return SLICE_EMPTY;
    slice runs =
        is_replicated(s) ? list_past_server_runs(s, f, text) : list_past_and_current_runs(s, f, text);
    /* A replica can rebuild the list from its leaders' records (consumer/epochs.h), so it ignores errors. */
    return f != NULL || stream_record(s, FACT_RUNS, SLICE_EMPTY, runs) || is_replicated(s) ? runs
                                                                                           : SLICE_EMPTY;
}

void stream_begin_recording_server_runs(struct stream *s)
{
    char text[RUNS_TEXT_MAX];
    (void)get_or_record_server_runs(s, text);
}

void stream_write_server_runs(struct stream *s, struct codec_json_writer *w)
{
    char text[RUNS_TEXT_MAX];
    const slice runs = get_or_record_server_runs(s, text);
    if (runs.len > 0)
        codec_json_put_string(w, "midge_runs", runs);
}

slice runs_format_rollback_marker(uint32_t mark, char text[RUNS_MARK_LEN + 1])
{
    return slice_make(text, (size_t)snprintf(text, RUNS_MARK_LEN + 1, "%08" PRIx32, mark));
}

bool runs_has_rollback_marker(slice marks, slice mark)
{
    while (marks.len > 0 && !slice_starts(marks, mark))
        marks = slice_from(marks, RUNS_MARK_LEN);
    return marks.len > 0 && mark.len == RUNS_MARK_LEN;
}

static bool is_rollback_marker(slice text)
{
    size_t digits = 0;
    while (digits < text.len && isxdigit(text.ptr[digits]) != 0)
        digits++;
    return text.len == RUNS_MARK_LEN && digits == text.len;
}

void stream_exchange_rollback_markers(struct stream *s, slice mark, struct codec_json_writer *w)
{
    char text[MARKS_MAX];
    const struct fact *f = facts_get(&s->facts, FACT_MARKS, SLICE_EMPTY);
    const slice marks = f != NULL ? f->value : SLICE_EMPTY;
    if (marks.len > 0)
        codec_json_put_string(w, "midge_marks", marks);
    if (!is_rollback_marker(mark) || runs_has_rollback_marker(marks, mark))
        return;
    const size_t kept = marks.len < MARKS_MAX - mark.len ? marks.len : MARKS_MAX - mark.len;
    memcpy(text, mark.ptr, mark.len);
    memcpy(text + mark.len, slice_ptr(marks), kept);
    /* If this fails, a source may at worst copy messages twice after a restore. */
    (void)stream_record(s, FACT_MARKS, SLICE_EMPTY, slice_make(text, mark.len + kept));
}

bool runs_recorded_before_first_epoch(const struct stream *s)
{
    const struct fact *f = facts_get(&s->facts, FACT_RUNS, SLICE_EMPTY);
    return f != NULL && s->view.epochs.newest == 0 && !has_server_run(f->value, run_id_before_first_epoch(s));
}

void runs_copy_leader_epochs_to_record(struct stream *s)
{
    char text[RUNS_TEXT_MAX];
    const struct fact *f = facts_get(&s->facts, FACT_RUNS, SLICE_EMPTY);
    const slice runs = list_past_server_runs(s, f, text);
    if (f != NULL && !slice_eq(runs, f->value))
        (void)stream_record(s, FACT_RUNS, SLICE_EMPTY, runs); /* The caller's next record fails then too. */
}

bool must_record_server_run(struct stream *s)
{
    if (s->history.has_noted_run || s->history.is_first_run || is_replicated(s))
        return false;
    /* A disk snapshot cannot roll back a memory stream, so it records its server runs only once a source or
     * backup has requested the list. */
    s->history.has_noted_run =
        s->history.store == NULL && facts_get(&s->facts, FACT_RUNS, SLICE_EMPTY) == NULL;
    return !s->history.has_noted_run;
}

bool runs_record_current_server_run(struct incoming *d)
{
    struct stream *s = d->s;
    char text[RUNS_TEXT_MAX];
    if (d->replayed || !must_record_server_run(s))
        return true;
    const struct fact *f = facts_get(&s->facts, FACT_RUNS, SLICE_EMPTY);
    s->history.has_noted_run =
        history_note(d, FACT_RUNS, SLICE_EMPTY, list_past_and_current_runs(s, f, text));
    return s->history.has_noted_run;
}
