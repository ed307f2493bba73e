/* Ack timeouts and redelivery (semantics 13.10). Every pending message that is not queued for redelivery
 * has an entry in the heap, no later than its timeout. The message's own record has the exact time. */
#include "jetstream/consumer/consumer_private.h"

#define SLACK     MS /* Ack timeouts that lie within this time of each other are handled together. */
#define HELD_POLL (250 * MS)
#define STEP_SIZE 1024 /* The most timed-out messages that one check handles. */

uint64_t redeliveries_of(const struct consumer *c, uint64_t seq)
{
    const struct seqmap_entry *e = seqmap_get(&state_of(c)->redelivered, seq);
    return e == NULL ? 0 : e->a;
}

void consumer_delivery_not_sent(struct consumer *c, uint64_t seq, int64_t ts)
{
    const struct seqmap_entry *e = c->config.max_deliver > 0 ? awaits_ack(c, seq) : NULL;
    if (e != NULL && e->b == ts)
        seqmap_put(&c->unsent, seq)->b = ts;
}

void consumer_deliver_again(struct consumer *c, uint64_t seq, int64_t ts, int64_t now)
{
    const struct seqmap_entry *e = awaits_ack(c, seq);
    if (e != NULL && e->b == ts)
        retry_early(c, seq, now);
}

uint64_t counted_deliveries(const struct consumer *c, uint64_t seq)
{
    const struct seqmap_entry *unsent = c->unsent.count > 0 ? seqmap_get(&c->unsent, seq) : NULL;
    const struct seqmap_entry *e = unsent != NULL ? awaits_ack(c, seq) : NULL;
    return redeliveries_of(c, seq) + (e == NULL || e->b != unsent->b);
}

int64_t ack_wait_of(const struct consumer *c, uint64_t seq)
{
    const struct codec_json_ints *backoff = &c->config.backoff;
    uint64_t step = backoff->count > 0 ? redeliveries_of(c, seq) : 0;
    const struct seqmap *delays = remarked(c, REMARK_DELAYED);
    const struct seqmap_entry *delayed = delays->count > 0 ? seqmap_get(delays, seq) : NULL;
    if (delayed != NULL && delayed->a != 0)
        return span(delayed->b);
    if (backoff->count == 0)
        return span(c->config.ack_wait);
    return span(backoff->items[step < backoff->count ? step : backoff->count - 1]);
}

static void schedule_ack_check(struct consumer *c, int64_t at)
{
    if (at < c->timers[TIMER_ACK_WAIT])
        set_timer(c, TIMER_ACK_WAIT, at);
}

void rebuild_ack_timeouts(struct consumer *c, int64_t at)
{
    const struct seqmap *pending = &state_of(c)->pending;
    enable_problem_scans(c); /* A rollback can restore pending messages, which a scan may report. */
    due_heap_free(&c->due);
    if (pending->count == 0 || c->config.ack_wait <= 0)
        return;
    for (const struct seqmap_entry *e = seqmap_after(pending, 0); e != NULL;
         e = seqmap_after(pending, e->key)) {
        if (!consumer_is_mark(e->b) && !seq_queue_has(&c->again, e->key))
            due_heap_must_push(&c->due, (struct due){delivered_at(c, e) + ack_wait_of(c, e->key), e->key});
    }
    schedule_ack_check(c, at);
}

void expect_ack(struct consumer *c, uint64_t seq, int64_t sent_at)
{
    if (c->config.ack_wait <= 0)
        return;
    const struct due d = {sent_at + ack_wait_of(c, seq), seq};
    /* Acks leave stale entries in the heap. It is rebuilt once they are the majority. */
    if (c->due.count > 2 * state_of(c)->pending.count + STEP_SIZE) {
        rebuild_ack_timeouts(c, d.at + SLACK);
    } else {
        due_heap_must_push(&c->due, d);
        schedule_ack_check(c, d.at + SLACK);
    }
}

void queue_redelivery(struct consumer *c, uint64_t seq)
{
    seq_queue_push(&c->again, seq);
    make_ready(c);
}

/* Pops the first entry of the heap, and returns true with its sequence if the message's ack has timed out. An
 * entry that is not due yet is pushed back with its exact time. An entry whose message awaits no ack, or is
 * queued already, is dropped. A delivery from `held_since` on is not sent yet, and so cannot time out. */
static bool take_due(struct consumer *c, int64_t now, int64_t held_since, uint64_t *seq)
{
    struct due d = *due_heap_first(&c->due);
    const struct seqmap_entry *e = awaits_ack(c, d.seq);
    due_heap_pop(&c->due);
    if (e == NULL || seq_queue_has(&c->again, d.seq))
        return false;
    *seq = d.seq;
    d.at = delivered_at(c, e) + ack_wait_of(c, d.seq);
    if (d.at <= now && e->b >= held_since)
        d.at = now + HELD_POLL;
    if (d.at <= now)
        return true;
    due_heap_must_push(&c->due, d);
    return false;
}

bool may_deliver_again(const struct consumer *c, uint64_t deliveries)
{
    return c->config.max_deliver <= 0 || deliveries < (uint64_t)c->config.max_deliver;
}

void retry(struct consumer *c, uint64_t seq, int64_t now)
{
    uint64_t deliveries = counted_deliveries(c, seq);
    if (drop_pending_message_if_removed(c, seq, now))
        return;
    if (may_deliver_again(c, deliveries))
        queue_redelivery(c, seq);
    else
        exhaust(c, seq, deliveries + 1, now);
}

void delay_redelivery(struct consumer *c, uint64_t seq, int64_t wait, int64_t now)
{
    int64_t ack_wait = ack_wait_of(c, seq), then = stamp_of(c, now) + span(wait) - ack_wait;
    const int64_t second = wall_of(c, now) / NS_PER_SECOND;
    if (then < CONSUMER_TIME_MIN)
        then = CONSUMER_TIME_MIN;
    const struct consumer_entry e = {CONSUMER_ENTRY_DELIVERED, seqmap_get(&state_of(c)->pending, seq)->a, seq,
                                     1, then};
    seq_queue_remove(&c->again, seq);
    (void)decide(c, &e, now);
    (void)remark(c, (struct remark){.kind = REMARK_QUEUED, .key = seq}, now);
    (void)remark(
        c, (struct remark){REMARK_DELAYED, seq, .a = second > 1 ? (uint64_t)second : 1, .b = ack_wait}, now);
    expect_ack(c, seq, then - c->stamp_offset);
}

bool delay_redelivery_by_backoff(struct consumer *c, uint64_t seq, int64_t now)
{
    if (c->settings.backoff.len == 0 || remark_on(c, REMARK_GONE, seq).a != 0)
        return false;
    const uint64_t deliveries = counted_deliveries(c, seq);
    /* A message gets no backoff after its last delivery, nor after one that has reached no client. */
    if (!may_deliver_again(c, deliveries) || deliveries == redeliveries_of(c, seq))
        return false;
    delay_redelivery(c, seq, consumer_settings_backoff(&c->settings, deliveries), now);
    return true;
}

void retry_early(struct consumer *c, uint64_t seq, int64_t now)
{
    retry(c, seq, now);
    if (seq_queue_has(&c->again, seq) && remark_on(c, REMARK_QUEUED, seq).a == 0)
        (void)remark(c, (struct remark){.kind = REMARK_QUEUED, .key = seq, .a = ++c->last_queued}, now);
}

void requeue_early(struct consumer *c)
{
    const struct seqmap *queued = remarked(c, REMARK_QUEUED);
    struct due_heap order = {0};
    for (const struct seqmap_entry *e = seqmap_after(queued, 0); e != NULL;
         e = seqmap_after(queued, e->key)) {
        c->last_queued = e->a > c->last_queued ? e->a : c->last_queued;
        if (awaits_ack(c, e->key) != NULL)
            due_heap_must_push(&order, (struct due){(int64_t)e->a, e->key});
    }
    for (; order.count > 0; due_heap_pop(&order))
        queue_redelivery(c, due_heap_first(&order)->seq);
    due_heap_free(&order);
}

void dequeue(struct consumer *c, uint64_t seq)
{
    seq_queue_remove(&c->again, seq);
    seq_queue_remove(&c->revived, seq);
    if (c->unsent.count > 0)
        seqmap_remove(&c->unsent, seq);
}

void apply_max_deliver(struct consumer *c, int64_t now)
{
    const struct consumer_state *s = state_of(c);
    const struct seqmap_entry *e;
    for (uint64_t seq = 0; (e = seqmap_after(&c->again.places, seq)) != NULL;) {
        seq = e->key;
        retry(c, seq, now);
    }
    seq_queue_free(&c->revived);
    /* A work queue or an interest stream keeps an exhausted message for this consumer, which is the only way
     * to get rid of it. With limits retention the consumer is done with the message, as on the Go server. */
    c->revives = may_revive(c);
    for (e = seqmap_after(&s->redelivered, 0); e != NULL && c->revives;
         e = seqmap_after(&s->redelivered, e->key)) {
        if (may_deliver_again(c, e->a) && seqmap_get(&s->pending, e->key) == NULL)
            seq_queue_push(&c->revived, e->key);
    }
}

void check_due(struct consumer *c, int64_t now)
{
    uint64_t due[STEP_SIZE];
    size_t count = 0;
    const struct due *first;
    int64_t held_since =
        c->config.max_deliver > 0 && c->sink->held_since != NULL ? c->sink->held_since(c->ctx) : INT64_MAX;
    for (unsigned looked = 0; looked < 4 * STEP_SIZE && count < STEP_SIZE; looked++) {
        first = due_heap_first(&c->due);
        if (first == NULL || first->at > now)
            break;
        count += take_due(c, now, held_since, &due[count]);
    }
    if (count > 0)
        qsort(due, count, sizeof due[0], store_compare_seqs);
    for (size_t i = 0; i < count; i++) {
        /* A message can appear several times, because each delivery adds an entry to the heap. */
        if (i > 0 && due[i] == due[i - 1])
            continue;
        const bool has_timed_out = c->settings.backoff.len > 0 && awaits_ack(c, due[i]) != NULL &&
                                   remark_on(c, REMARK_DELAYED, due[i]).a == 0;
        const bool had_worker = has_timed_out && !is_withheld_by_deny_list(c, due[i]);
        if (!has_timed_out || !delay_redelivery_by_backoff(c, due[i], now))
            retry(c, due[i], now);
        else if (had_worker)
            workers_record_ack_timeout(c, due[i]);
    }
    first = due_heap_first(&c->due);
    if (first != NULL)
        schedule_ack_check(c, first->at <= now ? CONSUMER_NOW : first->at + SLACK);
    else
        due_heap_free(&c->due);
    if (count > 0)
        make_ready(c);
}
