/* Gives a consumer its pending messages back if their removal from the stream is rolled back.
 *
 * A consumer drops a removed message at once, so that its replies agree with the stream. With one replica, a
 * failed write can still undo that removal, and the message would then count as acknowledged. So the consumer
 * keeps what it has dropped until the removal is durable. With several replicas the log repeats the removal.
 */
#include "jetstream/consumer/consumer_private.h"

/* An element of `undo`, which is in the order of the removals. */
struct undo_record {
    uint64_t mark; /* the store's `written` after the removal */
    struct consumer_tracked message;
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

/* A rollback also moves the watermark, so the store has to confirm each removal. */
void undo_trim(struct consumer *c)
{
    struct store_progress p;
    size_t at = 0;
    store_progress(c->stream->store, &p);
    while (at < c->undo.len && record_at(c, at).mark <= p.durable &&
           is_gone(c, record_at(c, at).message.sseq))
        at += sizeof(struct undo_record);
    c->undo.len -= at;
    if (c->undo.len == 0)
        buf_free(&c->undo);
    else if (at > 0)
        memmove(c->undo.ptr, c->undo.ptr + at, c->undo.len);
}

void undo_note(struct consumer *c, uint64_t seq)
{
    struct store_progress p;
    if (c->stream->config->num_replicas > 1 || c->stream->config->storage != STORE_FILE)
        return;
    store_progress(c->stream->store, &p);
    const struct undo_record r = {p.written, consumer_state_tracked(state_of(c), seq)};
    buf_bytes(&c->undo, &r, sizeof r);
}

void undo_removals(struct consumer *c, int64_t now)
{
    bool complete = !c->undo.failed, any = false;
    for (size_t at = 0; at < c->undo.len; at += sizeof(struct undo_record)) {
        const struct consumer_tracked m = record_at(c, at).message;
        if (is_gone(c, m.sseq))
            continue;
        complete &= consumer_store_track_again(c->store, &m);
        any = true;
    }
    buf_free(&c->undo);
    if (!complete)
        consumer_log(c, 3, "out of memory: messages whose removal has failed may not be redelivered");
    if (!any)
        return;
    expect_all(c, now);
    c->unchecked_from = 1; /* A tier may not have known whether a message is gone. */
    set_timer(c, TIMER_FLOOR, now);
}
