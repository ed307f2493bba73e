/* Selects the next message (semantics 13.5). Redeliveries come first. While max_ack_pending allows, they
 * are followed by messages that a raised max_deliver revived, the last message of each subject, and new
 * messages. */
#include "jetstream/consumer/consumer_private.h"
#include "jetstream/consumer/problems.h"

#include "jetstream/consumer/dead_copy.h"

/* Without a dead letter, the message stops being pending after its last delivery, but stays in the stream. */
void exhaust(struct consumer *c, uint64_t seq, uint64_t count, int64_t now)
{
    const struct seqmap_entry *e = seqmap_get(&state_of(c)->pending, seq);
    advise_exhausted(c, seq, count - 1, now);
    if (e == NULL)
        return;
    if (c->settings.dead_letter.len > 0) {
        dead_letter(c, seq, CONSUMER_EXHAUSTED, SLICE_EMPTY, now);
        return;
    }
    const struct consumer_entry done = {CONSUMER_ENTRY_DELIVERED, e->a, seq, count, e->b};
    (void)decide(c, &done, now);
    dequeue(c, seq);
    make_ready(c); /* max_ack_pending may now allow another delivery. */
}

void wait_for_store(struct consumer *c, enum store_rc rc, int64_t now)
{
    c->fetching = rc == STORE_AGAIN;
    if (c->fetching)
        return;
    consumer_log(c, 3, "could not read its stream: %s", store_rc_text(rc));
    set_timer(c, TIMER_READY, now + NS_PER_SECOND);
}

void consumer_fetched(struct consumer *c)
{
    if (c->oldest.is_reading)
        (void)consumer_oldest_unacked_timestamp(c);
    if (!c->fetching)
        return;
    c->fetching = false;
    make_ready(c);
    if (c->unchecked_from != UINT64_MAX)
        set_timer(c, TIMER_FLOOR, CONSUMER_NOW);
    if (c->dead != NULL)
        set_timer(c, TIMER_DEAD_LETTERS, CONSUMER_NOW);
}

static enum found wait_after_failed_read(struct consumer *c, enum store_rc rc, int64_t now)
{
    wait_for_store(c, rc, now);
    return FOUND_WAIT;
}

static enum found load_redelivery(struct consumer *c, uint64_t seq, struct candidate *m, int64_t now)
{
    enum store_rc rc = store_load(c->stream->store, seq, &m->msg);
    if (rc == STORE_OK)
        return FOUND;
    if (rc != STORE_NOT_FOUND && rc != STORE_EOF)
        return wait_after_failed_read(c, rc, now);
    /* This replica of the stream is catching up. That also happens to a consumer with one replica. */
    if (rc == STORE_EOF)
        return FOUND_NONE;
    consumer_removed(c, seq, now);
    return FOUND_GONE;
}

enum store_rc load_pending(struct consumer *c, uint64_t seq, struct store_msg *m, int64_t now)
{
    struct store_state st;
    enum store_rc rc = store_load(c->stream->store, seq, m);
    if (rc != STORE_NOT_FOUND && rc != STORE_EOF)
        return rc;
    store_state(c->stream->store, &st);
    if (seq > st.last)
        return STORE_EOF;
    consumer_removed(c, seq, now);
    return STORE_NOT_FOUND;
}

void wait_for_pending(struct consumer *c, enum store_rc rc, int64_t now)
{
    /* This timer is a fallback. consumer_stored wakes the consumer earlier if the message matches the
     * filters. */
    if (rc == STORE_EOF)
        set_timer(c, TIMER_READY, now + 100 * MS);
    else
        wait_for_store(c, rc, now);
}

/* Moves past the last_per_subject list once it is used up, and lets retention remove the older messages that
 * the list left out. */
static void leave_lasts(struct consumer *c, int64_t now)
{
    c->next = state_of(c)->lasts_through + 1;
    lasts_free(c);
    if (!keeps_interest(c))
        return;
    (void)decide(c, &(struct consumer_entry){.kind = CONSUMER_ENTRY_SKIPPED, .stream = c->next}, now);
    c->sink->settled(c->ctx, 0);
}

static enum found find_last(struct consumer *c, struct candidate *m, int64_t now)
{
    enum store_rc rc = c->lasts.stale ? lasts_load(c, state_of(c)->lasts_through) : STORE_OK;
    if (rc == STORE_EOF) { /* the stream's replica is catching up, perhaps with other subjects */
        set_timer(c, TIMER_READY, now + 100 * MS);
        return FOUND_WAIT;
    }
    if (rc != STORE_OK)
        return wait_after_failed_read(c, rc, now);
    if (c->lasts.loading)
        return FOUND_WAIT;
    uint64_t seq = lasts_next(c);
    if (seq == 0) {
        leave_lasts(c, now);
        return FOUND_GONE;
    }
    if (seq > c->stream->visible)
        return FOUND_NONE;
    rc = store_load(c->stream->store, seq, &m->msg);
    if (rc == STORE_OK)
        return FOUND;
    if (rc != STORE_NOT_FOUND && rc != STORE_EOF)
        return wait_after_failed_read(c, rc, now);
    lasts_remove(c, seq);
    return FOUND_GONE;
}

/* Returns FOUND_NONE. As in the Go server, a search that a client has caused moves the stored cursor past the
 * non-matching messages. Such searches are those for a pull request, and for the first subscription of a push
 * consumer. */
static enum found found_nothing(struct consumer *c, int64_t now)
{
    bool first = c->bound && remark_on(c, REMARK_PASSED, REMARK_ONLY).a == 0;
    bool asked = is_push(c) ? first : c->waiting.count > 0 && c->next > stored_cursor(c);
    if (asked && has_filter(c) && !c->config.direct)
        (void)remark(c, (struct remark){.kind = REMARK_PASSED, .key = REMARK_ONLY, .a = c->next}, now);
    return FOUND_NONE;
}

static enum found find_new(struct consumer *c, struct candidate *m, int64_t now)
{
    uint64_t visible = c->stream->visible;
    if (c->next > visible)
        return found_nothing(c, now);
    if (c->next >= c->gap.from && c->next < c->gap.before)
        c->next = c->gap.before;
    enum store_rc rc = store_next(c->stream->store, filter_of(c), c->next, &m->msg, NULL);
    if (rc == STORE_OK && m->msg.seq <= visible)
        return undo_must_delay_send_for_removal(c, m->msg.seq, now) ? FOUND_WAIT : FOUND;
    if (rc != STORE_OK && rc != STORE_EOF)
        return wait_after_failed_read(c, rc, now);
    if (undo_must_delay_send_for_removal(c, visible + 1, now))
        return FOUND_WAIT;
    c->next = visible + 1;
    if (rc == STORE_EOF) {
        c->ahead = 0;
        seqmap_free(&c->foreign);
    }
    return found_nothing(c, now);
}

/* Returns true if the message is a redriven message that this consumer must skip. On a work queue it goes to
 * the one consumer that filters its subject now, even if that consumer is new. The consumer of a mirror or
 * source takes it only if it may have missed the original. */
static bool is_for_another(const struct consumer *c, const struct store_msg *m)
{
    slice consumer = dead_copy_addressee(m->hdr);
    if (consumer.len == 0 || c->config.direct)
        return consumer.len > 0;
    if (c->stream->config->retention == RETENTION_WORKQUEUE)
        return c->config.sourcing && !slice_eq(consumer, name_of(c)) &&
               dead_copy_original_time(m->hdr) > c->created;
    return c->config.sourcing || !slice_eq(consumer, name_of(c));
}

void skip(struct consumer *c, uint64_t seq, int64_t now)
{
    pass(c, seq, now);
    (void)decide(c, &(struct consumer_entry){.kind = CONSUMER_ENTRY_SKIPPED, .stream = seq + 1}, now);
    if (keeps_interest(c) && !c->config.direct)
        c->sink->settled(c->ctx, seq);
}

enum found find_unseen(struct consumer *c, struct candidate *m, int64_t now)
{
    enum found found = in_lasts(c) ? find_last(c, m, now) : find_new(c, m, now);
    if (found != FOUND || m->msg.hdr.len == 0 || !is_for_another(c, &m->msg))
        return found;
    skip(c, m->msg.seq, now);
    return FOUND_GONE;
}

enum found find_next(struct consumer *c, struct candidate *m, int64_t now)
{
    uint64_t seq = seq_queue_peek(&c->again);
    m->counted = seq == 0;
    m->waited = false;
    if (seq > 0) {
        m->count = counted_deliveries(c, seq) + 1;
        return load_redelivery(c, seq, m, now);
    }
    if (is_at_ack_limit(c))
        return FOUND_FULL;
    seq = seq_queue_peek(&c->revived);
    if (seq > 0) {
        m->count = redeliveries_of(c, seq) + 1;
        return load_redelivery(c, seq, m, now);
    }
    m->count = 1;
    return is_ordered(c) ? order_find(c, m, now) : find_unseen(c, m, now);
}

void pass(struct consumer *c, uint64_t seq, int64_t now)
{
    if (!in_lasts(c)) {
        c->next = seq + 1;
        count_decrement_undelivered(c, seq);
        return;
    }
    lasts_remove(c, seq);
    if (c->lasts.left > 0)
        c->next = lasts_next(c);
    else
        leave_lasts(c, now);
}
