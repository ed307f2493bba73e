/* The stream's max_msgs, max_bytes and max_age. Its store has no limits (config/stream_store.h), because they
 * would remove the queues' entries. The leader applies them here to the messages of topics alone. */
#include "mqtt/queues/queues_private.h"

#include <stdio.h>

#define AUDIT_DELAY (10 * QUEUES_TICK)

/* Returns the totals of the stream without its entries. Obsolete entries count with the average size. */
static struct store_state topic_totals(const struct queues *t)
{
    const struct queues_term *term = &t->term;
    struct store_state st;
    store_state(stream_store(t->stream), &st);
    uint64_t bytes = term->entry_bytes;
    if (term->entries > term->count && term->count > 0)
        bytes += bytes / term->count * (term->entries - term->count);
    st.msgs -= term->entries < st.msgs ? term->entries : st.msgs;
    st.bytes -= bytes < st.bytes ? bytes : st.bytes;
    return st;
}

static enum store_rc exceeded(const struct stream_config *c, uint64_t msgs, uint64_t bytes)
{
    return c->max_msgs > 0 && msgs > (uint64_t)c->max_msgs      ? STORE_MAX_MSGS
           : c->max_bytes > 0 && bytes > (uint64_t)c->max_bytes ? STORE_MAX_BYTES
                                                                : STORE_OK;
}

enum store_rc queues_check_limits(const struct queues *t, uint64_t size)
{
    const struct stream_config *c = stream_config(t->stream);
    if (c->discard != STORE_DISCARD_NEW)
        return exceeded(c, 1, size);
    const struct store_state st = topic_totals(t);
    return exceeded(c, st.msgs + 1, st.bytes + size);
}

/* ---- reporting the messages that limits remove ---- */

struct loss {
    struct queues *queues;
    uint64_t seq;
    slice subject;
    bool is_counted;
};

/* Counts a removed message as dropped by the filter's queue. A message that was already sent counts only if
 * its client does not acknowledge it. */
static bool count_loss(void *loss, void *filter)
{
    struct loss *l = loss;
    const struct queue_filter *f = filter;
    struct queue *q = f->queue;
    struct queue_reader *r = &q->reader;
    if (q->last_lost == l->seq || !queue_filter_holds(f, l->seq, l->subject) ||
        (q->group != NULL && l->seq <= q->group->delivered))
        return true;
    l->is_counted = true;
    l->queues->budget--;
    q->last_lost = l->seq;
    q->drop_reason = "a limit of " QUEUES_STREAM " is reached";
    if (r->sent > 0 && l->seq <= queue_item_at(q, r->sent - 1)->seq) {
        r->in_doubt++;
        r->last_in_doubt = l->seq > r->last_in_doubt ? l->seq : r->last_in_doubt;
    } else {
        queue_note_drop(l->queues, q);
    }
    return true;
}

/* Counts a message that a limit has removed as dropped by the queues that held it. This includes removals for
 * max_msgs_per_subject, which the store applies itself. If no queue held an evicted message of an interest
 * stream, a consumer must have needed it, so it counts as that consumer's loss. */
void queues_note_removal(struct queues *t, uint64_t seq, slice subject)
{
    const struct stream_config *c = stream_config(t->stream);
    struct loss loss = {.queues = t, .seq = seq, .subject = subject};
    bool is_evicted = seq <= t->term.evicting, failed = false;
    if (t->state != QUEUES_SERVING || (!is_evicted && c->max_msgs_per_subject <= 0) ||
        !slice_starts(subject, SLICE_LIT(QUEUES_TOPICS)))
        return;
    filter_index_each(t->term.filters, subject, count_loss, &loss);
    if (!is_evicted)
        return;
    t->term.evicted = seq;
    if (!loss.is_counted &&
        (failed || (stream_consumer_count(t->stream) > 0 && c->retention == RETENTION_INTEREST))) {
        t->term.taken_from_consumers++;
        t->sink.dropped(t->sink.ctx);
    }
}

void queues_log_evictions(struct queues *t)
{
    char line[200];
    if (t->term.taken_from_consumers == 0 || t->now < t->term.log_evictions_at)
        return;
    snprintf(line, sizeof line,
             "a limit of " QUEUES_STREAM " has removed %llu messages that its consumers needed",
             (unsigned long long)t->term.taken_from_consumers);
    t->sink.warn(t->sink.ctx, line);
    t->term.taken_from_consumers = 0;
    t->term.log_evictions_at = t->now + QUEUES_LOG_INTERVAL;
}

/* ---- evicting ---- */

static void evict(struct queues *t, uint64_t seq)
{
    t->term.evicting = seq;
    /* The audit is delayed, because it reads all backlogs, and a stream at its limit evicts all the time. */
    if (!t->term.must_audit)
        t->term.audit_at = t->now + AUDIT_DELAY;
    t->term.must_audit = true;
    if (!stream_remove_own(t->stream, seq))
        t->state = QUEUES_STALE;
}

/* Removes the oldest messages of topics while the stream exceeds max_msgs, max_bytes or max_age. It waits
 * until its previous removal has been applied, because with replicas the stream's totals are outdated until
 * then. */
enum store_rc queues_evict(struct queues *t)
{
    const struct stream_config *c = stream_config(t->stream);
    const slice topics = SLICE_LIT(QUEUES_TOPICS ">");
    struct store_msg m = {.seq = 0};
    t->term.evict_at = t->now < t->evicts_from ? t->evicts_from : 0;
    if ((c->max_msgs <= 0 && c->max_bytes <= 0 && c->max_age <= 0) || t->term.evicting != 0 ||
        t->term.evict_at != 0 || c->sealed)
        return STORE_OK;
    struct store_state st = topic_totals(t);
    int64_t wall = stream_wall(t->stream, t->now);
    for (; t->budget > 0 && t->state == QUEUES_SERVING; t->budget--) {
        bool is_over = c->discard == STORE_DISCARD_OLD && exceeded(c, st.msgs, st.bytes) != STORE_OK;
        if (st.msgs == 0 || (!is_over && (c->max_age <= 0 || !stream_may_expire(t->stream))))
            return STORE_OK;
        enum store_rc rc =
            store_next(stream_store(t->stream), (struct store_filter){.subjects = &topics, .count = 1},
                       m.seq < t->term.oldest ? t->term.oldest : m.seq + 1, &m, NULL);
        if (rc != STORE_OK)
            return rc == STORE_EOF ? STORE_OK : rc;
        t->term.oldest = m.seq;
        if (!is_over && m.ts > wall - c->max_age) {
            /* A later expiry needs no timer, because the next tick comes first. */
            if (m.ts < wall - c->max_age + QUEUES_TICK)
                t->term.evict_at = t->now + (m.ts - (wall - c->max_age));
            return STORE_OK;
        }
        uint64_t size = m.subject.len + m.hdr.len + m.data.len + QUEUES_RECORD_OVERHEAD;
        st.msgs--;
        st.bytes -= size < st.bytes ? size : st.bytes;
        evict(t, m.seq);
    }
    return STORE_MORE;
}
