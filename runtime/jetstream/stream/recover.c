/* Completes a stream after it is opened: finishes or undoes a write that a crash has cut short, and reads the
 * messages that its history does not cover. It reads nothing from a tier. */
#include "jetstream/stream/stream_private.h"

#include "base/array.h"
#include "base/turn_work.h"
#include "store/loss.h"
#include "store/msg_ttl.h"
#include "store/tail.h"

#include <inttypes.h>

#define STEP_SIZE 256 /* Messages in one read from the store. A turn makes up to STEPS reads. */
#define STEPS     16
/* No more messages fit into the memory that a stream has for its open batches. */
#define BATCH_MSGS_MAX (UINT64_C(1) << 23)

void recover_last_id(struct stream *s, uint64_t last)
{
    struct store_msg m;
    const struct fact *f = facts_get(&s->facts, FACT_LAST_ID, SLICE_EMPTY);
    if (f != NULL && f->as_of == last) {
        out_set(&s->last_id, f->value);
        s->last_id_lost = false;
        return;
    }
    bool there = store_load(store_local(s->store), last, &m) == STORE_OK;
    s->last_id_lost = !there && last > 0;
    out_set(&s->last_id, there ? msg_header(m.hdr, header_name(HEADER_MSG_ID)) : SLICE_EMPTY);
}

/* Sets `recover_from` to the first message whose ID is in the duplicate window and not known yet. Drops the
 * loaded IDs of messages that the store has lost, so that a retry of such a message is not taken for a
 * duplicate. */
static void find_window(struct stream *s, int64_t now)
{
    struct store_state st;
    store_state(s->store, &st);
    s->recover_from = st.last + 1;
    if (id_window(s) > 0 && st.msgs > 0 && s->ids_through < st.last &&
        store_seq_from_time(store_local(s->store), ids_expired_at(s, st.last_ts, now), &s->recover_from) !=
            STORE_OK)
        s->recover_from = st.first;
    msg_ids_undo(&s->ids, st.last);
    if (s->recover_from <= s->ids_through)
        s->recover_from = s->ids_through + 1;
}

/* Returns the message's number in an atomic batch, or 0 if it is in none, ends one, or comes from a source.
 */
static uint64_t number_in_open_batch(const struct headers *h)
{
    uint64_t number;
    size_t id_len = header_value(h, HEADER_BATCH_ID).len;
    bool open = id_len > 0 && id_len <= BATCH_ID_MAX && !header_found(h, HEADER_BATCH_COMMIT) &&
                header_value(h, HEADER_STREAM_SOURCE).len == 0;
    return open && header_number(h, HEADER_BATCH_SEQ, &number) && number <= BATCH_MSGS_MAX ? number : 0;
}

/* Returns true if a schedule may have made this message. The Go server and midge up to 0.3.0 copy the
 * schedule's batch headers, and append Nats-Scheduler and Nats-Schedule-Next. A client cancels a schedule
 * with the same two headers. */
static bool may_come_from_schedule(const struct headers *h)
{
    slice schedule = header_value(h, HEADER_SCHEDULER), next = header_value(h, HEADER_SCHEDULE_NEXT);
    return schedule.len > 0 && next.len > 0 && header_value(h, HEADER_BATCH_ID).ptr < schedule.ptr &&
           schedule.ptr < next.ptr;
}

/* Sets `*pending` if a fired message has yet to remove its schedule, as it would in an incomplete batch that
 * begins after sequence `before`. Invalidates the headers. */
static enum store_rc check_pending(struct stream *s, const struct headers *h, uint64_t before, bool *pending)
{
    uint64_t held = 0;
    enum store_rc rc = STORE_OK;
    if (slice_eq_str(header_value(h, HEADER_SCHEDULE_NEXT), "purge")) {
        SCOPED_OUT schedule = MUST_OUT;
        codec_out_put(&schedule, header_value(h, HEADER_SCHEDULER));
        rc = stream_last_of(s, codec_out_slice(&schedule), &held);
    }
    *pending = held > 0 && held <= before;
    return rc;
}

/* Finds an unfinished batch among messages without notes, as the Go server and midge up to 0.3.0 wrote them.
 * Sets `*count` to the length of the unfinished batch that ends at sequence `last`, or to 0. The headers of
 * one message prove nothing, because a schedule may have copied them. So each message of the range must have
 * the right number in that batch. Also, either one message must come from a client, or none may have removed
 * its schedule yet. A gap is a message without interest, or damage. */
static enum store_rc find_unfinished_batch(struct stream *s, uint64_t last, uint64_t *count)
{
    struct store_msg m;
    struct headers h;
    uint8_t room[BATCH_ID_MAX];
    bool from_client = false, all_pending = true;
    *count = 0;
    enum store_rc rc = store_load_now(store_local(s->store), last, &m);
    if (rc != STORE_OK)
        return rc == STORE_NOT_FOUND || rc == STORE_EOF ? STORE_OK : rc;
    headers_read(&h, m.hdr);
    const uint64_t length = number_in_open_batch(&h);
    const int64_t ts = m.ts;
    if (length == 0 || length > last)
        return STORE_OK;
    slice id = header_value(&h, HEADER_BATCH_ID);
    id.ptr = memcpy(room, slice_ptr(id), id.len);
    for (uint64_t n = 1; n <= length; n++) {
        rc = store_load_now(store_local(s->store), last - length + n, &m);
        if (rc == STORE_NOT_FOUND)
            continue;
        if (rc != STORE_OK)
            return rc;
        headers_read(&h, m.hdr);
        if (number_in_open_batch(&h) != n || !slice_eq(header_value(&h, HEADER_BATCH_ID), id))
            return STORE_OK;
        from_client |= m.ts == ts && !may_come_from_schedule(&h);
        if (!from_client && all_pending &&
            (rc = check_pending(s, &h, last - length, &all_pending)) != STORE_OK)
            return rc;
    }
    *count = from_client || all_pending ? length : 0;
    return STORE_OK;
}

/* Removes a batch whose writing was cut short, and which therefore was never acknowledged. */
enum store_rc recover_tail(struct stream *s, int64_t now)
{
    struct store_state st;
    uint64_t count = 0;
    enum store_rc rc = STORE_OK;
    store_state(s->store, &st);
    if (is_replicated(s) || s->config.has_mirror)
        return STORE_OK;
    facts_undo(&s->facts, st.last);
    const struct batch_range batch = history_last_batch(s);
    if (st.last < batch.last && st.last_ts == batch.ts)
        count = st.last - batch.first + 1;
    else if (st.msgs > 0 && (st.last < batch.last || (!s->ready && st.last > s->history.through)))
        rc = find_unfinished_batch(s, st.last, &count);
    /* Another server has used this store since, and has resolved the batch. */
    if (count == 0 && rc == STORE_OK && st.last < batch.last)
        return history_set(s, &(struct fact){.kind = FACT_BATCH}) ? STORE_OK : STORE_NO_MEMORY;
    if (count == 0)
        return rc;
    stream_log(s, 2, "Stream '%.*s' drops %" PRIu64 " messages of a batch that was not committed",
               (int)s->config.name.len, (const char *)s->config.name.ptr, count);
    rc = store_truncate(s->store, st.last - count, stream_wall(s, now));
    if (rc == STORE_OK)
        history_undo(s, st.last - count);
    return rc;
}

/* Returns the next rollup from sequence `first` on that a crash may have cut short, or NULL. */
static const struct fact *next_rollup(const struct stream *s, const struct fact *f, uint64_t first)
{
    do
        f = facts_next(&s->facts, f);
    while (f != NULL && (f->kind != FACT_ROLLUP || f->as_of < first || f->as_of <= s->history.closed_at));
    return f;
}

/* The recovery work that must be done before the limits are enforced, which depends on where the stream ends.
 * The rollups of an atomic batch precede its evictions, whereas the rollup of a single message follows
 * them. */
enum tail_work { TAIL_NOTHING, TAIL_CUT_BATCH, TAIL_ROLL_UP_BATCH };

static enum tail_work tail_work_at(const struct stream *s, uint64_t last)
{
    const struct fact *f = history_batch_at(s, last);
    if (f == NULL)
        return TAIL_NOTHING;
    uint64_t stored = last - f->as_of + 1;
    if (stored < fact_number(f))
        return TAIL_CUT_BATCH;
    return stored == fact_number(f) && next_rollup(s, NULL, f->as_of) != NULL ? TAIL_ROLL_UP_BATCH
                                                                              : TAIL_NOTHING;
}

enum store_rc recover_rollups(struct stream *s)
{
    TURN_EXEMPT(); /* A rollup is atomic with its message. */
    const struct batch_range batch = history_last_batch(s);
    uint64_t purged, first = batch.last == stream_last(s) ? batch.first : stream_last(s);
    enum store_rc rc = STORE_OK;
    if (s->tier != NULL) /* tier.db is saved after the messages, so it can lack earlier rollups too. */
        first = 1;
    for (const struct fact *f = NULL; rc == STORE_OK && (f = next_rollup(s, f, first)) != NULL;)
        rc =
            store_purge(s->store, slice_eq_str(f->value, ">") ? SLICE_EMPTY : f->value, f->as_of, 0, &purged);
    return rc;
}

void recover_from_partial_write(struct stream *s, uint64_t last, enum store_rc rc, int64_t now)
{
    struct store_state st;
    store_state(s->store, &st);
    buf_free(&s->after);
    if (s->rewound || st.last <= last)
        return;
    if (s->store->kind == STORE_FILE)
        store_undo(store_local(s->store), rc);
    else
        (void)stream_truncate(s, last, now); /* After a failure stream_roll_back cuts off the batch. */
}

/* A replica or a mirror does not skip the lost sequences, because it receives the same messages under them
 * again. */
enum store_rc recover_lost_sequences(struct stream *s, int64_t now)
{
    const struct store_loss loss = store_loss_of(s->store);
    uint64_t last = stream_last(s);
    if (!loss.of_files || loss.span.last <= last || is_replicated(s) || s->config.has_mirror)
        return STORE_OK;
    stream_log(s, 2, "Stream '%.*s' has lost its last block, and continues after sequence %" PRIu64,
               (int)s->config.name.len, (const char *)s->config.name.ptr, loss.span.last);
    return history_log_prepare(s) ? store_skip(s->store, 0, loss.span.last - last, stream_wall(s, now))
                                  : STORE_NO_MEMORY;
}

/* A message that ends a schedule removes it by a rollup, which leaves a FACT_ROLLUP with the name "\1". */
static bool did_last_msg_end_schedule(const struct stream *s)
{
    const struct fact *f = facts_get(&s->facts, FACT_ROLLUP, SLICE_LIT("\1"));
    return f != NULL && f->as_of == stream_last(s) && s->tier == NULL && !is_replicated(s);
}

/* Cuts off a partial atomic batch and then gives the store its limits, both synchronously. A store without
 * limits can show messages that were evicted before. If a removal or an update came first, these would fit
 * within the limits again, and stay. Only the rollups of a complete batch or of a schedule's end may run
 * earlier, because the store records its evictions before those.
 *
 * Without allow_atomic, a partial batch can exist only if the stream was updated while its server was down
 * after a crash. So such a stream's last block is read only if the store was rebuilt. */
static void restore_limits(struct stream *s, int64_t now)
{
    enum store_rc rc =
        s->config.allow_atomic || store_was_rebuilt(store_local(s->store)) ? recover_tail(s, now) : STORE_OK;
    if (rc == STORE_OK &&
        (tail_work_at(s, stream_last(s)) == TAIL_ROLL_UP_BATCH || did_last_msg_end_schedule(s)))
        rc = recover_rollups(s);  /* The evictions before a batch are recorded, so none comes back. */
    s->rewound |= rc != STORE_OK; /* stream_roll_back repeats the cut, and refuses writes until then. */
    enum store_rc limited = policy_configure(s, &s->config, SLICE_EMPTY, now);
    rc = rc != STORE_OK ? rc : limited;
    if (rc == STORE_OK && !is_replicated(s))
        rc = recover_rollups(s);
    if (rc != STORE_OK)
        stream_log(s, 3, "Stream '%.*s' could not be recovered: %s", (int)s->config.name.len,
                   (const char *)s->config.name.ptr, store_rc_text(rc));
}

/* After a failed write, stream_roll_back has yet to repeat the rollups of a complete batch. */
static bool is_batch_unfinished(void *ctx, uint64_t last)
{
    const struct stream *s = ctx;
    enum tail_work work = tail_work_at(s, last);
    return work == TAIL_CUT_BATCH || (work == TAIL_ROLL_UP_BATCH && s->rewound);
}

void stream_open(struct stream *s, struct store *store, int64_t now)
{
    s->store = store;
    s->view.store = store;
    store_watch_tail(store_local(store), is_batch_unfinished, s);
    s->expire_at = s->config.max_age > 0 || s->config.allow_msg_ttl ? stream_wall(s, now) : STORE_TIME_NONE;
    restore_limits(s, now);
    stream_turn(s, now);
}

static bool note_id(struct stream *s, const struct store_msg *m)
{
    slice id = msg_header(m->hdr, header_name(HEADER_MSG_ID));
    if (id.len == 0 || !keeps_id(s, m->hdr))
        return true;
    history_log_invalidate(s);
    return msg_ids_add(&s->ids, id, m->seq, m->ts);
}

bool recover_step(struct stream *s, int64_t now)
{
    struct store_msg m[STEP_SIZE];
    struct store_state st;
    if (s->recover_from == 0) {
        /* A job reads the last block first, because find_window would read it on this thread. */
        store_state(s->store, &st);
        if (st.msgs > 0 && !is_replicated(s) && store_load(store_local(s->store), st.last, m) == STORE_AGAIN)
            return false;
        find_window(s, now);
    }
    for (int piece = 0; piece < STEPS; piece++) {
        size_t count = 0;
        enum store_rc rc = store_batch(store_local(s->store), STORE_ALL, s->recover_from, m, STEP_SIZE,
                                       &count, &s->recover_from);
        for (size_t i = 0; i < count; i++) {
            if (!note_id(s, &m[i])) {
                s->recover_from = m[i].seq;
                return false;
            }
        }
        if (store_error_is_transient(rc))
            return false;
        if (rc == STORE_OK)
            continue;
        if (rc != STORE_EOF)
            stream_log(s, 3, "Message ids could not be read: %s", store_rc_text(rc));
        store_state(s->store, &st);
        recover_last_id(s, st.last);
        rc = schedules_recover(s, now);
        if (store_error_is_transient(rc) || rc == STORE_MORE)
            return rc == STORE_MORE;
        if (rc != STORE_OK)
            stream_log(s, 3, "Schedules could not be read: %s", store_rc_text(rc));
        s->rewound |= !s->rewound && recover_lost_sequences(s, now) != STORE_OK; /* The rollback retries. */
        s->ready = true;
        return false;
    }
    return true;
}
