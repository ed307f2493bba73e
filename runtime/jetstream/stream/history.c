#include "jetstream/stream/history.h"

#include "jetstream/stream/epoch_facts.h"
#include "jetstream/stream/stream_private.h"
#include "jetstream/stream/runs.h"
#include "jetstream/stream/redriven_copies.h"
#include "store/format/hash.h"

#include <inttypes.h>
#include <stdio.h>

#define FACTS_VERSION 1
#define PRUNE_MIN     1024 /* facts */
#define IDS_FILE_MAX  2000000
/* Bytes of messages from which a checkpoint file is worth writing, because recovery would otherwise read
 * them. */
#define IDS_FILE_STREAM_BYTES_MIN (UINT64_C(1) << 20)

/* ---- changes ---- */

const struct facts *stream_facts(const struct stream *s)
{
    return &s->facts;
}

bool history_set(struct stream *s, const struct fact *f)
{
    if (f->kind == FACT_POSITION && position_is_outdated(s, f))
        return true;
    return facts_set(&s->facts, f) && history_log_fact(s, f);
}

bool history_note(struct incoming *d, enum fact_kind kind, slice name, slice value)
{
    return (d->replayed || history_log_message(d)) &&
           history_set(d->s, &(struct fact){kind, name, value, d->seq});
}

struct batch_range history_last_batch(const struct stream *s)
{
    const struct fact *f = facts_get(&s->facts, FACT_BATCH, SLICE_EMPTY);
    if (f == NULL || f->as_of == 0)
        return (struct batch_range){0};
    struct byte_reader r = byte_reader_of(f->value);
    uint64_t count = take_uv(&r);
    return (struct batch_range){f->as_of, f->as_of + count - 1, take_sv(&r)};
}

const struct fact *history_batch_at(const struct stream *s, uint64_t last)
{
    const struct fact *f = facts_get_as_of(&s->facts, FACT_BATCH, SLICE_EMPTY, last);
    return f == NULL || f->as_of == 0 || is_replicated(s) || s->config.has_mirror ? NULL : f;
}

uint64_t history_batch_part(const struct stream *s, uint64_t last)
{
    const struct fact *f = history_batch_at(s, last);
    if (f == NULL)
        return 0;
    uint64_t stored = last - f->as_of + 1;
    return stored < fact_number(f) ? stored : 0;
}

/* Returns a slot for a rollup of a tiered stream, in the write that begins at sequence `first`. A fact must
 * stay until tier.db has its removal, which can be many messages later. The slots form rings of 1, 2, 4 and
 * more, so their number depends only on how many rollups are unsaved at once. */
static uint64_t free_rollup_slot(const struct incoming *d, uint64_t first)
{
    uint8_t room[UV_MAX_BYTES];
    for (uint64_t ring = 1;; ring *= 2) {
        uint64_t slot = ring + d->seq % ring;
        const struct fact *f = facts_get(&d->s->facts, FACT_ROLLUP, slice_make(room, put_uv(room, slot)));
        if (f == NULL || (f->as_of < first && tiering_has_saved_rollup(d->s, f->as_of)))
            return slot;
    }
}

/* Records what recover.c needs to finish or undo a write that a crash cuts short. */
static bool note_write(struct incoming *d)
{
    uint8_t room[2 * UV_MAX_BYTES];
    const struct batch_range batch =
        d->entry->batch.len > 0 ? history_last_batch(d->s) : (struct batch_range){0};
    uint64_t place = d->seq <= batch.last ? d->seq - batch.first : 0;
    if (d->entry->batch.len > 0 && place == 0) {
        size_t n = put_uv(room, d->entry->count);
        n += put_uv(room + n, zigzag(d->ts));
        if (!history_note(d, FACT_BATCH, SLICE_EMPTY, slice_make(room, n)))
            return false;
    }
    const slice filters[2] = {d->rollup == ROLLUP_ALL       ? SLICE_LIT(">")
                              : d->rollup == ROLLUP_SUBJECT ? d->subject
                                                            : SLICE_EMPTY,
                              schedule_ended_by(d)};
    for (size_t i = 0; d->s->history.store != NULL && i < 2; i++) {
        uint64_t replaced = 0;
        if (filters[i].len == 0 || (stream_last_of(d->s, filters[i], &replaced) == STORE_OK && replaced == 0))
            continue;
        uint64_t slot = d->s->tier != NULL ? free_rollup_slot(d, d->seq - place) : 2 * place + i;
        if (!history_note(d, FACT_ROLLUP, slice_make(room, put_uv(room, slot)), filters[i]))
            return false;
    }
    return true;
}

bool history_begin(struct incoming *d)
{
    struct stream *s = d->s;
    slice id = header_value(&d->headers, HEADER_MSG_ID);
    if (!d->replayed && !history_log_prepare(s))
        return false;
    history_log_count(d);
    if (d->hdr.len == 0 && !s->config.allow_msg_schedules && !must_record_server_run(s))
        return true;
    if (!d->replayed)
        d->seq = stream_last(s) + 1;
    return (id.len == 0 || d->replayed || !keeps_id(s, d->hdr) || history_log_id(d, id)) &&
           (is_replicated(s) || note_write(d)) && positions_note(d) && schedules_note(d) &&
           record_fact_for_redriven_copy(d) && runs_record_current_server_run(d);
}

void history_abort(const struct incoming *d)
{
    if (d->seq > 0)
        facts_undo(&d->s->facts, d->seq - 1);
    d->s->history.has_noted_run = false;
    history_log_retract(d);
}

void history_undo(struct stream *s, uint64_t last)
{
    msg_ids_undo(&s->ids, last);
    facts_undo(&s->facts, last);
    s->history.has_noted_run = false;
    s->history.through = s->history.through < last ? s->history.through : last;
    s->history.settled = s->history.settled < last ? s->history.settled : last;
    s->ids_through = s->ids_through < last ? s->ids_through : last;
    history_log_invalidate(s);
}

enum store_rc stream_apply_fact(struct stream *s, slice data, uint64_t as_of)
{
    struct byte_reader r = byte_reader_of(data);
    struct fact f = fact_read(&r);
    f.as_of = as_of;
    if (r.bad || !fact_is_shared(f.kind))
        return STORE_BAD_STATE;
    if (!history_set(s, &f))
        return STORE_NO_MEMORY;
    stream_epochs_apply_fact(s, &f);
    history_log_flush(s);
    return STORE_OK;
}

bool stream_record(struct stream *s, enum fact_kind kind, slice name, slice value)
{
    SCOPED_BUF data = {0};
    if (!s->leads || s->rewound)
        return false;
    fact_write(&data, &(struct fact){kind, name, value, 0});
    const struct stream_entry e = {.kind = STREAM_FACT, .message.data = buf_view(&data)};
    bool done =
        !data.failed && (is_replicated(s) ? s->options.log.propose(s->options.log.ctx, &e)
                                          : stream_apply_fact(s, e.message.data, stream_last(s)) == STORE_OK);
    if (done)
        stream_wake(s, STREAM_NOW);
    return done;
}

/* Records the last message ID as a fact. This happens once per turn, before that turn's commit. */
static void note_last_id(struct stream *s)
{
    if (s->last_id.len == 0 || s->last_id.len > LAST_ID_MAX || s->config.has_mirror ||
        !history_log_is_used(s))
        return;
    const struct fact f = {FACT_LAST_ID, SLICE_EMPTY, codec_out_slice(&s->last_id), stream_last(s)};
    const struct fact *known = facts_get(&s->facts, f.kind, f.name);
    if (known == NULL || known->as_of != f.as_of)
        (void)history_set(s, &f); /* The next turn tries again. */
}

static bool is_obsolete(void *stream, const struct fact *f)
{
    return schedule_fact_is_obsolete(stream, f) || redriven_copy_fact_is_obsolete(stream, f);
}

/* ---- erases ---- */

#define DIGEST_PREFIX SLICE_LIT("erased:")
enum { DIGEST_TEXT = sizeof "erased:" + 2 * sizeof(uint64_t) };

/* The hash is unkeyed, because every replica must compute the same digest, and snapshots contain it. */
static slice digest_of_id(slice id, char text[DIGEST_TEXT])
{
    snprintf(text, DIGEST_TEXT, "erased:%016" PRIx64, hash64(&(struct hash_key){{0}}, slice_ptr(id), id.len));
    return slice_str(text);
}

static bool is_msg_id_digest(slice id)
{
    return id.len == DIGEST_TEXT - 1 && slice_starts(id, DIGEST_PREFIX);
}

bool history_matches_last_msg_id(slice last, slice id)
{
    char text[DIGEST_TEXT];
    return slice_eq(last, id) || (is_msg_id_digest(last) && slice_eq(last, digest_of_id(id, text)));
}

static void schedule_history_rewrite(struct stream *s)
{
    struct store_progress p;
    store_progress(s->store, &p);
    s->history.erased_mark = p.written;
}

/* Removes the traces of an erased message from the history. If it was the stream's last message, the last
 * message ID is replaced by its digest. A mirror replaces that ID after every erase. */
void history_forget_erased_message(struct stream *s, uint64_t seq)
{
    char text[DIGEST_TEXT];
    struct history_state *h = &s->history;
    if (s->history.store == NULL)
        return;
    if ((seq == stream_last(s) || s->config.has_mirror) && s->last_id.len > 0 &&
        !is_msg_id_digest(codec_out_slice(&s->last_id)))
        out_set(&s->last_id, digest_of_id(codec_out_slice(&s->last_id), text));
    const struct fact *known = facts_get(&s->facts, FACT_LAST_ID, SLICE_EMPTY);
    if (known != NULL && known->as_of == seq) {
        const slice id = seq == stream_last(s) ? codec_out_slice(&s->last_id) : SLICE_EMPTY;
        /* If this fails to allocate, the erased message's ID stays recorded until the next message with an
         * ID. */
        (void)history_set(s, &(struct fact){FACT_LAST_ID, SLICE_EMPTY, id, stream_last(s)});
    }
    h->erased_first = h->erased_first != 0 && h->erased_first < seq ? h->erased_first : seq;
    h->erased_last = h->erased_last > seq ? h->erased_last : seq;
    schedule_history_rewrite(s);
}

/* Returns whether the fact is obsolete, or is the FACT_ROLLUP of an erased message. That one would reveal the
 * message's subject, and recovery no longer needs it, because the rollup's removals are durable. */
static bool is_obsolete_after_erase(void *stream, const struct fact *f)
{
    const struct stream *s = stream;
    return is_obsolete(stream, f) ||
           (f->kind == FACT_ROLLUP && s->history.erased_first <= f->as_of &&
            f->as_of <= s->history.erased_last && (s->tier == NULL || tiering_has_saved_rollup(s, f->as_of)));
}

/* Rewrites the history without the facts of erased messages, once their removal is durable. */
static void purge_erased_messages_from_history(struct stream *s)
{
    if (stream_is_removing(s))
        schedule_history_rewrite(s);
    if (stream_is_removing(s) || !stream_is_durable(s, s->history.erased_mark))
        return;
    facts_prune(&s->facts, is_obsolete_after_erase, s);
    if (history_log_rewrite(s))
        s->history.erased_first = s->history.erased_last = 0;
}

/* ---- turns ---- */

void history_turn(struct stream *s)
{
    if (!s->ready || s->rewound)
        return;
    note_last_id(s);
    s->history.settled = stream_visible(s);
    facts_settle(&s->facts, s->history.settled);
    if (s->facts.index.count > 2 * s->history.pruned_to + PRUNE_MIN) {
        facts_prune(&s->facts, is_obsolete, s);
        s->history.pruned_to = s->facts.index.count;
    }
    if (s->history.erased_first != 0)
        purge_erased_messages_from_history(s);
    history_log_turn(s);
}

/* ---- snapshots and backups ---- */

void stream_facts_write(const struct stream *s, struct byte_buf *out)
{
    buf_u8(out, FACTS_VERSION);
    for (const struct fact *f = facts_next(&s->facts, NULL); f != NULL; f = facts_next(&s->facts, f)) {
        if (fact_is_shared(f->kind))
            fact_write(out, f);
    }
}

/* Returns true for a fact that a snapshot replaces. A source position stays, because this replica may have
 * found it in later messages. A snapshot without facts only invalidates the schedule facts, because it does
 * not show which schedules have fired. */
static bool is_replaced(void *has_facts, const struct fact *f)
{
    return *(bool *)has_facts ? fact_is_shared(f->kind) && f->kind != FACT_POSITION
                              : f->kind == FACT_SCHEDULE;
}

enum store_rc stream_facts_read(struct stream *s, slice bytes, uint64_t last)
{
    struct byte_reader r = byte_reader_of(bytes);
    bool has_facts = take_u8(&r) == FACTS_VERSION;
    history_log_invalidate(s);
    if (has_facts && s->ready)
        history_log_retire(s);
    facts_settle(&s->facts, UINT64_MAX);
    facts_prune(&s->facts, is_replaced, &has_facts);
    while (has_facts && reader_left(&r) > 0) {
        const struct fact f = fact_read(&r);
        if (r.bad || !fact_is_shared(f.kind))
            return STORE_BAD_STATE;
        if (f.as_of > last)
            continue;
        if (!history_set(s, &f))
            return STORE_NO_MEMORY;
        if (f.kind == FACT_SCHEDULE && s->ready)
            schedules_follow(s, &f, true);
    }
    return STORE_OK;
}

static bool may_have_ids_of_removed_messages(const struct stream *s)
{
    struct store_state st;
    store_state(s->store, &st);
    return s->ids.count > 0 && (msg_ids_oldest(&s->ids) < st.first || st.first + st.msgs <= st.last);
}

void stream_write_duplicate_window(const struct stream *s, uint64_t through, struct byte_buf *out)
{
    if (may_have_ids_of_removed_messages(s))
        msg_ids_write(&s->ids, through, out);
}

enum store_rc stream_replace_known_msg_ids(struct stream *s, slice bytes)
{
    uint64_t through;
    enum store_rc rc = msg_ids_read(&s->ids, bytes, &through);
    history_log_invalidate(s);
    s->forget_at = STORE_TIME_NONE;
    return rc;
}

bool stream_has_msg_ids_from_snapshot(const struct stream *s)
{
    return s->history.has_snapshot_ids;
}

void stream_backup_history(const struct stream *s, struct byte_buf *out)
{
    char identity[8];
    SCOPED_BUF facts = {0}, ids = {0};
    uint8_t room[UV_MAX_BYTES];
    stream_facts_write(s, &facts);
    absent_write_awaited(s, &facts);
    js_time_identity(s->options.created, identity);
    fact_write(&facts, &(struct fact){FACT_ANCESTOR, slice_make(identity, sizeof identity),
                                      slice_make(room, put_uv(room, stream_visible(s))), 0});
    if (s->ids.count <= IDS_FILE_MAX)
        stream_write_duplicate_window(s, stream_visible(s), &ids);
    positions_write(s, buf_view(&facts), buf_view(&ids), out);
    out->failed |= facts.failed || ids.failed;
}

void stream_ancestors_write(const struct stream *s, struct codec_json_writer *w)
{
    char text[1024];
    size_t len = 0;
    /* Each entry has the identity of a backed-up stream and the last sequence shared with it. That is the
     * backup's end, or INT64_MAX for a mirror, which refetches all later messages unchanged. */
    for (const struct fact *f = NULL; len + 32 < sizeof text && (f = facts_next(&s->facts, f)) != NULL;) {
        if (f->kind == FACT_ANCESTOR && f->name.len == 8)
            len += (size_t)snprintf(text + len, 32, "%.8s %" PRIu64 " ", (const char *)f->name.ptr,
                                    s->config.has_mirror ? (uint64_t)INT64_MAX : fact_number(f));
    }
    if (len > 0)
        codec_json_put_string(w, "midge_restored_from", slice_make(text, len - 1));
}

void stream_history_write(const struct stream *s, struct byte_buf *out)
{
    buf_u8(out, s->last_id_lost);
    buf_uv(out, s->last_id.len);
    buf_slice(out, codec_out_slice(&s->last_id));
    if (s->ids.count > 0 && s->ids.count <= STREAM_HISTORY_IDS_MAX)
        msg_ids_write(&s->ids, stream_visible(s), out);
}

bool stream_history_read(struct stream *s, slice bytes, uint64_t last)
{
    struct byte_reader r = byte_reader_of(bytes);
    s->history.has_snapshot_ids = false;
    msg_ids_undo(&s->ids, last); /* The log entries after `last` add their IDs again. */
    if (bytes.len == 0) {
        recover_last_id(s, last);
        return true;
    }
    bool lost = take_u8(&r) != 0;
    slice last_id = take_counted(&r);
    if (r.bad)
        return false;
    out_set(&s->last_id, last_id);
    s->last_id_lost = lost;
    if (reader_left(&r) == 0)
        return true;
    s->history.has_snapshot_ids =
        stream_replace_known_msg_ids(s, take_bytes(&r, reader_left(&r))) == STORE_OK;
    if (!s->history.has_snapshot_ids)
        stream_log(s, 2, "Stream '%.*s' could not use the message ids of a snapshot", (int)s->config.name.len,
                   (const char *)s->config.name.ptr);
    return true;
}

int64_t stream_last_time(const struct stream *s)
{
    struct store_state st;
    store_state(s->store, &st);
    return s->snapshot_last_ts > 0 && s->snapshot_last_ts > st.last_ts ? s->snapshot_last_ts : st.last_ts;
}

void stream_restore_last_time(struct stream *s, int64_t ts)
{
    s->snapshot_last_ts = ts;
}

/* ---- opening and closing ---- */

/* Returns the value of the entry with this name in a restored sources.db, or an empty slice. */
static slice find_entry_in_sources_db(slice file, slice name)
{
    struct side_reader r;
    struct source_entry e;
    for (enum side_fault f = side_open(&r, file); f == SIDE_GOOD;) {
        f = side_get_source(&r, &e);
        if (f == SIDE_GOOD && slice_eq(e.name, name))
            return e.identity;
    }
    return SLICE_EMPTY;
}

enum store_rc stream_history_open(struct stream *s, struct store *store, const slice files[CHECKPOINT_FILES],
                                  int64_t now)
{
    struct store_state st;
    store_state(store, &st);
    s->history.store = store->kind == STORE_FILE ? store_local(store) : NULL;
    enum store_rc rc = s->history.store != NULL ? history_log_read(s, st.last, now) : STORE_OK;
    if (rc != STORE_OK)
        return rc;
    slice ids = files[CHECKPOINT_IDS].len > 0
                    ? files[CHECKPOINT_IDS]
                    : find_entry_in_sources_db(files[CHECKPOINT_SOURCES], STREAM_IDS_SOURCE);
    if (id_window(s) > 0 && msg_ids_file_through(ids) > s->ids_through) {
        rc = msg_ids_read(&s->ids, ids, &s->ids_through);
        history_log_invalidate(s);
    }
    slice facts = s->facts.index.count == 0
                      ? find_entry_in_sources_db(files[CHECKPOINT_SOURCES], STREAM_FACTS_SOURCE)
                      : SLICE_EMPTY;
    if (rc != STORE_NO_MEMORY && facts.len > 0)
        rc = stream_facts_read(s, facts, st.last);
    schedules_read(s, files[CHECKPOINT_SCHEDULES]);
    return rc != STORE_NO_MEMORY && positions_open(s, files[CHECKPOINT_SOURCES], st.last)
               ? history_log_find_deferred(s, now)
               : STORE_NO_MEMORY;
}

/* Returns true if ids.db is to be written. A file without IDs records that the messages have none, so that
 * recovery need not read them. */
static bool needs_ids_file(const struct stream *s, int64_t now)
{
    struct store_state st;
    store_state(s->store, &st);
    if (s->ids.count > 0)
        return s->ids.count <= IDS_FILE_MAX;
    return st.bytes >= IDS_FILE_STREAM_BYTES_MIN && id_window(s) > 0 &&
           st.last_ts > ids_expired_at(s, st.last_ts, now);
}

bool stream_checkpoint_write(const struct stream *s, enum checkpoint_file file, int64_t now,
                             struct byte_buf *out)
{
    if (!s->ready || s->rewound || s->policy.suspended)
        return false;
    if (file == CHECKPOINT_SCHEDULES)
        return !s->config.allow_msg_schedules || schedules_write(s, out);
    if (file == CHECKPOINT_SOURCES && !stream_knows_positions(s))
        return false;
    if (file == CHECKPOINT_SOURCES && s->config.sources.count > 0)
        positions_write(s, SLICE_EMPTY, SLICE_EMPTY, out);
    if (file == CHECKPOINT_IDS && needs_ids_file(s, now))
        msg_ids_write(&s->ids, stream_visible(s), out);
    return true;
}

void stream_history_close(struct stream *s)
{
    mqtt_hooks.stream.close(s);
    if (stream_finish_removal(s) != STORE_OK) /* Recovery repeats the removal, as it does after a crash. */
        return;
    history_turn(s);
    /* tier.db is saved after this. If that fails, the next start has to repeat the rollups. */
    if (s->tier == NULL || is_replicated(s) || (!s->rewound && tiering_has_saved_rollup(s, stream_last(s))))
        history_log_close(s);
}
