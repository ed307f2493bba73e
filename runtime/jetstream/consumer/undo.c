/* Gives a consumer its pending messages and its position back if a removal from the stream is rolled back.
 *
 * A consumer drops a removed message at once, so that its replies agree with the stream. With one replica, a
 * failed write can still undo that removal, and the message would then count as acknowledged. So the consumer
 * keeps what it has dropped until the removal is durable. With several replicas the log repeats the removal.
 */
#include "jetstream/consumer/consumer_private.h"

#include "base/array.h"
#include "jetstream/consumer/missed_undo.h"
#include "store/absence.h"
#include "store/tail.h"

/* An element of `undo`, which is in the order of the removals. */
struct undo_record {
    uint64_t mark; /* the store's `written` after the removal */
    struct consumer_tracked message;
    size_t size; /* with the message's remarks, which follow */
    bool is_acknowledged;
    bool is_missed; /* The consumer has counted this removal as a missed message. */
};

static struct undo_record record_at(const struct consumer *c, size_t offset)
{
    struct undo_record r;
    memcpy(&r, c->undo.ptr + offset, sizeof r);
    return r;
}

static bool is_gone(const struct consumer *c, uint64_t seq)
{
    slice subject;
    enum store_rc rc = store_subject_at(c->stream->store, seq, &subject);
    return rc == STORE_NOT_FOUND || rc == STORE_EOF;
}

static bool may_roll_back(const struct consumer *c)
{
    return c->stream->config->num_replicas <= 1 && c->stream->config->storage == STORE_FILE;
}

/* ---- the position ---- */

/* An element of `undo_positions`: the consumer was at `next` when undelivered messages were removed. */
struct undo_position {
    uint64_t mark, next;
    /* The number of the stream's sequences that have no message. Only a rollback lowers it. */
    uint64_t removed;
    uint64_t missed; /* what the recorded removal added to the consumer's `missed` count (missed.c) */
};

static uint64_t removed_count(const struct consumer *c)
{
    struct store_state st;
    store_state(c->stream->store, &st);
    return st.last - st.msgs;
}

/* Drops the records of removals that are in effect and have a mark up to `durable`. Returns the position of
 * the first other one, or 0. */
static uint64_t trim_positions(struct consumer *c, uint64_t durable)
{
    struct byte_buf *b = &c->undo_positions;
    struct undo_position r;
    for (size_t at = 0; at < b->len; at += sizeof r) {
        memcpy(&r, b->ptr + at, sizeof r);
        if (r.mark > durable || r.removed > removed_count(c)) {
            b->len -= at;
            memmove(b->ptr, b->ptr + at, b->len);
            return r.next;
        }
    }
    b->len = 0;
    return 0;
}

static void record_cursor_for_rollback(struct consumer *c, uint64_t missed)
{
    struct byte_buf *b = &c->undo_positions;
    struct undo_position last = {0};
    struct store_progress p;
    if (!may_roll_back(c))
        return;
    store_progress(c->stream->store, &p);
    if (trim_positions(c, p.durable) != 0)
        memcpy(&last, b->ptr + b->len - sizeof last, sizeof last);
    /* A new filter applies from the stored cursor on, however far the consumer has looked beyond it. */
    uint64_t next = stored_cursor(c) < c->next ? stored_cursor(c) : c->next;
    if (last.next == next) {
        b->len -= sizeof last;
        missed += last.missed;
    }
    buf_bytes(b, &(struct undo_position){p.written, next, removed_count(c), missed}, sizeof last);
}

void undo_note_position(struct consumer *c)
{
    record_cursor_for_rollback(c, 0);
}

void undo_record_missed_messages(struct consumer *c, uint64_t messages)
{
    if (messages > 0)
        record_cursor_for_rollback(c, messages);
}

/* Returns how many messages the consumer has counted as missed (missed.c) that a rollback has put back into
 * the stream. The result is at most the number of messages that were put back. */
static uint64_t count_restored_by_rollback(const struct consumer *c)
{
    const uint64_t removed = removed_count(c);
    uint64_t restored = 0;
    struct undo_position r;
    for (size_t at = 0; at < c->undo_positions.len; at += sizeof r) {
        memcpy(&r, c->undo_positions.ptr + at, sizeof r);
        if (r.removed > removed)
            restored = restored + r.missed < r.removed - removed ? restored + r.missed : r.removed - removed;
    }
    return restored;
}

/* Returns the lower position, where 0 stands for none. */
static uint64_t earlier(uint64_t a, uint64_t b)
{
    return a == 0 || (b != 0 && b < a) ? b : a;
}

void undo_note_start(struct consumer *c, uint64_t at, bool resumes)
{
    struct store_progress p;
    if (!may_roll_back(c))
        return;
    store_progress(c->stream->store, &p);
    if (resumes) {
        undo_trim(c);
        at = earlier(at, trim_positions(c, 0));
        for (size_t i = 0; i < c->undo.len; i += record_at(c, i).size)
            /* The key is 0 for an exhausted message, and `earlier` ignores a 0. */
            at = earlier(at, record_at(c, i).is_acknowledged ? 0 : record_at(c, i).message.pending.key);
        if (c->undo_start.mark > p.durable && c->undo_start.next < at)
            at = c->undo_start.next;
    }
    c->undo_start.mark = p.written;
    c->undo_start.next = at;
}

/* Returns whether delivery of `seq` to a mirror or source must wait until an earlier delete or purge is
 * durable. A write error could restore the removed messages, and a mirror or source never goes back for them.
 * Other removals, as by a limit, are safe: undoing one also drops the messages stored after it. */
bool undo_must_delay_send_for_removal(struct consumer *c, uint64_t seq, int64_t now)
{
    const struct consumer_config *k = &c->config;
    struct store_progress p;
    if (c->stream->removal_mark == 0 || !may_roll_back(c) ||
        !(k->direct || k->sourcing || k->ack_policy == CONSUMER_ACK_FLOW_CONTROL))
        return false;
    store_progress(c->stream->store, &p);
    bool holds = c->stream->lost_from > 0 && c->stream->removal_mark >= c->stream->lost_from;
    if (!holds && c->stream->removal_mark > p.durable) {
        uint64_t from = earlier(trim_positions(c, p.durable), c->next);
        holds = c->undo_start.mark > p.durable ||
                (from < seq &&
                 !store_absence_is_durable(store_local(c->stream->store), filter_of(c), from, seq - 1));
    }
    if (holds)
        set_timer(c, TIMER_READY, now + (c->stream->lost_from > 0 ? NS_PER_SECOND : 5 * MS));
    return holds;
}

/* Returns where to restart if the consumer was created or reset during a write that has failed, or else 0. */
static uint64_t corrected_start(struct consumer *c)
{
    bool is_void = c->stream->lost_from > 0 && c->undo_start.mark >= c->stream->lost_from;
    c->undo_start.mark = 0;
    return !is_void ? 0 : c->undo_start.next > 0 ? c->undo_start.next : choose_start_again(c);
}

/* Moves the consumer back to its position before the removals that were rolled back, or to `start` if that is
 * lower. Messages that it has delivered since are delivered again. */
static void undo_position(struct consumer *c, uint64_t start)
{
    uint64_t next = earlier(trim_positions(c, UINT64_MAX), start);
    uint64_t lasts_through = state_of(c)->lasts_through;
    buf_free(&c->undo_positions);
    if (next == 0 || next >= stored_cursor(c))
        return;
    bool delivered = state_of(c)->delivered.stream >= next;
    (void)consumer_store_reconcile(c->store, next - 1);
    consumer_store_set_lasts_through(c->store, lasts_through);
    /* The acks above the last pending message remain valid. */
    if (delivered && state_of(c)->delivered.stream < next - 1)
        consumer_store_raise(c->store, next - 1);
    seqmap_remove_above(&c->again.places, next - 1);
    seqmap_remove_above(&c->revived.places, next - 1);
}

/* ---- pending messages ---- */

/* A rollback also moves the durable watermark, so a record is dropped only if the store confirms that its
 * message is gone. */
void undo_trim(struct consumer *c)
{
    struct store_progress p;
    size_t at = 0;
    store_progress(c->stream->store, &p);
    if (c->undo_positions.len > 0 && store_is_loaded(store_local(c->stream->store)))
        (void)trim_positions(c, p.durable);
    while (at < c->undo.len && record_at(c, at).mark <= p.durable &&
           is_gone(c, record_at(c, at).message.sseq))
        at += record_at(c, at).size;
    c->undo.len -= at;
    if (c->undo.len == 0)
        buf_free(&c->undo);
    else if (at > 0)
        memmove(c->undo.ptr, c->undo.ptr + at, c->undo.len);
}

void undo_record_acked_range(struct consumer *c, uint64_t first, uint64_t last)
{
    for (size_t at = 0; at < c->undo.len; at += record_at(c, at).size) {
        struct undo_record r = record_at(c, at);
        r.is_acknowledged |= r.message.sseq >= first && r.message.sseq <= last;
        memcpy(c->undo.ptr + at, &r, sizeof r);
    }
}

/* The remarks that end with the removal of their message. */
static const enum remark_kind ending[] = {REMARK_QUEUED, REMARK_DELAYED, REMARK_REASON, REMARK_REDRIVEN,
                                          REMARK_WAITED, REMARK_KEPT,    REMARK_KEY};

void undo_note(struct consumer *c, uint64_t seq)
{
    struct store_progress p;
    if (!may_roll_back(c))
        return;
    store_progress(c->stream->store, &p);
    SCOPED_BUF remarks = {0};
    for (size_t i = 0; i < countof(ending); i++) {
        const struct remark one = remark_on(c, ending[i], seq);
        if (one.a != 0 || one.text.len > 0)
            remark_write(&remarks, &one);
    }
    const struct undo_record r = {p.written, consumer_state_tracked(state_of(c), seq), sizeof r + remarks.len,
                                  false, missed_is_removal_counted(c, seq)};
    if (buf_room(&c->undo, r.size) != NULL) {
        buf_bytes(&c->undo, &r, sizeof r);
        buf_slice(&c->undo, buf_view(&remarks));
    }
}

/* Sets the remarks of the record at that offset again. An allocation failure may have cut off the last. */
static void restore_remarks(struct consumer *c, size_t at, int64_t now)
{
    slice record = slice_make(c->undo.ptr + at, record_at(c, at).size);
    struct byte_reader in = byte_reader_of(slice_from(record, sizeof(struct undo_record)));
    while (!in.bad && reader_left(&in) > 0) {
        const struct remark r = remark_read(&in);
        if (!in.bad)
            (void)remark(c, r, now); /* It logs a failure. */
    }
}

void undo_removals(struct consumer *c, int64_t now)
{
    bool complete = !c->undo.failed && !c->undo_positions.failed, any = false;
    uint64_t not_missed = count_restored_by_rollback(c);
    for (size_t at = 0; at < c->undo.len; at += record_at(c, at).size) {
        const struct consumer_tracked m = record_at(c, at).message;
        if (is_gone(c, m.sseq))
            continue;
        not_missed += record_at(c, at).is_missed;
        if (record_at(c, at).is_acknowledged) {
            if (keeps_interest(c))
                c->sink->settled(c->ctx, m.sseq);
            continue;
        }
        consumer_store_track_again(c->store, &m);
        restore_remarks(c, at, now);
        any = true;
    }
    buf_free(&c->undo);
    missed_uncount_restored_messages(c, not_missed);
    uint64_t start = corrected_start(c);
    undo_position(c, start);
    if (c->begun.stream > state_of(c)->delivered.stream) /* Lower the start that a create reply shows. */
        c->begun = state_of(c)->delivered;
    if (c->config.deliver_policy == DELIVER_LAST && state_of(c)->delivered.consumer == 0)
        raise_start(c, start, now); /* The rollback may have restored a later matching message. */
    if (!complete)
        consumer_log(c, 3, "out of memory: messages whose removal has failed may not be redelivered");
    if (!any)
        return;
    rebuild_ack_timeouts(c, now);
    requeue_early(c);
    c->unchecked_from = 1; /* A tier may not have known whether a message is gone. */
    set_timer(c, TIMER_FLOOR, now);
}
