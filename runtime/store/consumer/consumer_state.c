#include "store/consumer/consumer_state.h"

#include <stdio.h>
#include <stdlib.h>

void consumer_state_free(struct consumer_state *s)
{
    seqmap_free(&s->pending);
    seqmap_free(&s->redelivered);
    remarks_free(&s->remarks);
    *s = (struct consumer_state){0};
}

bool consumer_state_copy(struct consumer_state *to, const struct consumer_state *from)
{
    *to = *from;
    to->pending = to->redelivered = (struct seqmap){0};
    to->remarks = (struct remarks){0};
    if (remarks_copy(&to->remarks, &from->remarks)) {
        seqmap_copy(&to->pending, &from->pending);
        seqmap_copy(&to->redelivered, &from->redelivered);
        return true;
    }
    consumer_state_free(to);
    return false;
}

void consumer_state_recount(struct consumer_state *s)
{
    remarks_end(&s->remarks, 1, UINT64_MAX, &s->pending);
    s->waiting = s->held = 0;
    for (const struct seqmap_entry *e = seqmap_after(&s->pending, 0); e != NULL;
         e = seqmap_after(&s->pending, e->key)) {
        s->waiting += e->b == CONSUMER_WAITING;
        s->held += consumer_is_held(e->b);
    }
}

static void set_time(struct consumer_state *s, struct seqmap_entry *e, int64_t ts)
{
    s->waiting -= e->b == CONSUMER_WAITING;
    s->waiting += ts == CONSUMER_WAITING;
    s->held -= consumer_is_held(e->b);
    s->held += consumer_is_held(ts);
    e->b = ts;
}

static void remove_pending(struct consumer_state *s, uint64_t sseq)
{
    const struct seqmap_entry *e = s->waiting + s->held > 0 ? seqmap_get(&s->pending, sseq) : NULL;
    s->waiting -= e != NULL && e->b == CONSUMER_WAITING;
    s->held -= e != NULL && consumer_is_held(e->b);
    seqmap_remove(&s->pending, sseq);
    remarks_end(&s->remarks, sseq, sseq, &s->pending);
}

static void raise_to(uint64_t *value, uint64_t to)
{
    if (*value < to)
        *value = to;
}

/* Returns true if `d` is no delivery, but says that the pending message `e` has reached max_deliver.
 *
 * The limit alone cannot tell: it arrives through the meta group, so a replica that catches up or replays its
 * log may have another one than the leader had. An exhaustion raises the count without taking a consumer
 * sequence, and normally repeats the last delivery's time, which a stored state has only to the second. */
static bool is_exhaustion(const struct consumer_state *s, const struct consumer_policy *p,
                          const struct seqmap_entry *e, const struct consumer_delivery *d)
{
    const int64_t second = 1000000000;
    if (d->count <= 1 || d->dseq > s->delivered.consumer)
        return false;
    const struct seqmap_entry *r = seqmap_get(&s->redelivered, d->sseq);
    if (r != NULL && d->count - 1 <= r->a) /* a replay, or a Go leader's NAK with a delay */
        return false;
    bool repeats = d->dseq == e->a && llabs(d->ts / second - e->b / second) <= 1;
    return repeats || (p->max_deliver > 0 && d->count > p->max_deliver);
}

/* A redelivery counts up redelivered; an exhausted message is no longer pending. */
static void count_redelivery(struct consumer_state *s, const struct consumer_delivery *d, bool exhausted)
{
    struct seqmap_entry *r = seqmap_put(&s->redelivered, d->sseq);
    raise_to(&r->a, d->count - 1);
    if (exhausted)
        remove_pending(s, d->sseq);
}

/* Without acknowledgements the floor goes along with what is delivered. */
static void move_both(struct consumer_state *s, const struct consumer_delivery *d)
{
    if (d->dseq > s->delivered.consumer)
        s->delivered.consumer = s->floor.consumer = d->dseq;
    if (d->sseq > s->delivered.stream)
        s->delivered.stream = s->floor.stream = d->sseq;
}

/* An exhausted message is delivered again, because max_deliver was raised. It becomes pending, and the floor
 * steps back below it. It takes the consumer sequence of the next pending message, so that those of pending
 * messages keep rising with their stream sequences. */
static void revive(struct consumer_state *s, const struct consumer_delivery *d)
{
    const struct seqmap_entry *above = seqmap_after(&s->pending, d->sseq);
    uint64_t dseq = above != NULL ? above->a : d->dseq;
    struct seqmap_entry *e = seqmap_put(&s->pending, d->sseq);
    e->a = dseq;
    set_time(s, e, d->ts);
    if (s->floor.stream >= d->sseq)
        s->floor.stream = d->sseq - 1;
}

static bool is_revival(const struct consumer_state *s, const struct consumer_delivery *d)
{
    const struct seqmap_entry *r = d->count > 1 ? seqmap_get(&s->redelivered, d->sseq) : NULL;
    return r != NULL && d->count > r->a && d->dseq > s->delivered.consumer;
}

enum store_rc consumer_state_delivered(struct consumer_state *s, const struct consumer_policy *p,
                                       const struct consumer_delivery *d)
{
    if (p->ack == CONSUMER_ACK_NONE) {
        if (d->count != 1)
            return STORE_ACK_NONE;
        if (d->dseq > s->floor.consumer)
            move_both(s, d);
        return STORE_OK;
    }
    if (d->ts == CONSUMER_DROPPED) {
        if (p->work_queue)
            raise_to(&s->skipped_through, d->sseq);
        consumer_state_forget(s, d->sseq);
        return STORE_OK;
    }
    struct seqmap_entry *e = seqmap_get(&s->pending, d->sseq);
    if (e == NULL && d->dseq <= s->floor.consumer)
        return STORE_OK;
    bool exhausted = e != NULL && is_exhaustion(s, p, e, d);
    if (d->sseq <= s->delivered.stream) {
        /* A redelivery keeps the consumer sequence of the first delivery. */
        if (e != NULL)
            set_time(s, e, d->ts);
        else if (is_revival(s, d) || d->ts == CONSUMER_REDRIVING)
            revive(s, d);
        if (d->ts == CONSUMER_REDRIVING) /* its deliveries count from 1 again */
            seqmap_remove(&s->redelivered, d->sseq);
    } else {
        e = seqmap_put(&s->pending, d->sseq);
        e->a = d->dseq;
        set_time(s, e, d->ts);
    }
    /* A marked message at most borrows the next consumer sequence, which keeps the floor below its delivery.
     */
    if (!consumer_is_mark(d->ts))
        raise_to(&s->delivered.consumer, d->dseq);
    raise_to(&s->delivered.stream, d->sseq);
    if (d->count > 1)
        count_redelivery(s, d, exhausted);
    return STORE_OK;
}

/* An entry of a version 1 file has no consumer sequence: it holds the floor where it is. */
void consumer_state_raise_floor(struct consumer_state *s)
{
    const struct seqmap_entry *lowest = seqmap_after(&s->pending, 0);
    if (lowest == NULL) {
        s->floor = s->delivered;
    } else if (lowest->a > 0) {
        raise_to(&s->floor.consumer, lowest->a - 1);
        raise_to(&s->floor.stream, lowest->key - 1);
    }
}

static void forget(struct consumer_state *s, uint64_t sseq, bool holds_floor)
{
    seqmap_remove(&s->redelivered, sseq);
    remove_pending(s, sseq);
    if (holds_floor)
        consumer_state_raise_floor(s);
}

void consumer_state_forget(struct consumer_state *s, uint64_t sseq)
{
    const struct seqmap_entry *lowest = seqmap_after(&s->pending, 0);
    forget(s, sseq, lowest != NULL && lowest->key == sseq);
}

struct consumer_tracked consumer_state_tracked(const struct consumer_state *s, uint64_t sseq)
{
    const struct seqmap_entry *e = seqmap_get(&s->pending, sseq), *again = seqmap_get(&s->redelivered, sseq);
    struct consumer_position floor = s->floor;
    if (e != NULL && (e != seqmap_after(&s->pending, 0) || floor.stream >= sseq || floor.consumer >= e->a))
        floor = (struct consumer_position){e->a > 0 ? e->a - 1 : UINT64_MAX, sseq - 1};
    return (struct consumer_tracked){sseq, e != NULL ? *e : (struct seqmap_entry){0},
                                     again != NULL ? again->a : 0, floor};
}

void consumer_state_track_again(struct consumer_state *s, const struct consumer_tracked *m)
{
    struct seqmap_entry *e;
    if (m->pending.key != 0) {
        e = seqmap_put(&s->pending, m->sseq);
        e->a = m->pending.a;
        set_time(s, e, m->pending.b);
        if (s->floor.stream > m->floor.stream)
            s->floor.stream = m->floor.stream;
        if (s->floor.consumer > m->floor.consumer)
            s->floor.consumer = m->floor.consumer;
    }
    if (m->redeliveries > 0) {
        e = seqmap_put(&s->redelivered, m->sseq);
        e->a = m->redeliveries;
    }
}

/* If the message is not pending, `dseq` distinguishes a repeated ack from an invalid one. A message below the
 * ack floor may still be pending, because with AckAll older servers raised the floor too far. */
enum store_rc consumer_state_acked(struct consumer_state *s, const struct consumer_policy *p, uint64_t dseq,
                                   uint64_t sseq)
{
    if (p->ack == CONSUMER_ACK_NONE)
        return STORE_ACK_NONE;
    const struct seqmap_entry *lowest = seqmap_after(&s->pending, 0);
    bool is_lowest = lowest != NULL && lowest->key == sseq;
    if (!is_lowest && seqmap_get(&s->pending, sseq) == NULL) {
        bool exhausted = seqmap_remove(&s->redelivered, sseq);
        return exhausted || dseq <= s->floor.consumer ? STORE_OK : STORE_NOT_FOUND;
    }
    if (p->ack == CONSUMER_ACK_EXPLICIT) {
        if (is_lowest && lowest->a == 0 && dseq == s->floor.consumer + 1) /* from a version 1 file */
            s->floor = (struct consumer_position){dseq, sseq};
        forget(s, sseq, is_lowest);
        return STORE_OK;
    }
    const uint64_t first_delivery = seqmap_get(&s->pending, sseq)->a; /* 0 in a version 1 file */
    dseq = first_delivery > 0 ? first_delivery : dseq;
    raise_to(&s->floor.consumer, dseq < s->delivered.consumer ? dseq : s->delivered.consumer);
    s->floor.stream = sseq;
    seqmap_remove_upto(&s->pending, sseq);
    seqmap_remove_upto(&s->redelivered, sseq);
    remarks_end(&s->remarks, 1, sseq, &s->pending);
    if (s->waiting + s->held > 0)
        consumer_state_recount(s);
    if (s->pending.count == 0)
        s->floor = s->delivered;
    return STORE_OK;
}

const char *consumer_state_check(const struct consumer_state *now, const struct consumer_state *update,
                                 bool age, char *text, size_t cap)
{
    if (update->floor.consumer > update->delivered.consumer)
        return "bad ack floor for consumer";
    if (update->floor.stream > update->delivered.stream)
        return "bad ack floor for stream";
    const struct seqmap_entry *bad = seqmap_after(&update->pending, 0);
    if (bad != NULL && bad->key > update->floor.stream)
        bad = seqmap_after(&update->pending, update->delivered.stream);
    if (bad != NULL) {
        snprintf(text, cap, "bad pending entry, sequence [%llu] out of range", (unsigned long long)bad->key);
        return text;
    }
    if (age &&
        (update->delivered.consumer < now->delivered.consumer || update->floor.stream < now->floor.stream))
        return store_rc_text(STORE_OLD_UPDATE);
    return NULL;
}

static bool has_key_through(const struct seqmap *map, uint64_t seq)
{
    const struct seqmap_entry *first = seqmap_after(map, 0);
    return first != NULL && first->key <= seq;
}

void consumer_state_note_reset(struct consumer_state *s, const struct consumer_policy *p, uint64_t start)
{
    bool skips = start > s->delivered.stream || has_key_through(&s->pending, start) ||
                 has_key_through(&s->redelivered, start);
    if ((p->work_queue && skips) || s->skipped_through > start)
        s->skipped_through = start;
}

void consumer_state_reset(struct consumer_state *s, uint64_t start)
{
    seqmap_free(&s->pending);
    seqmap_free(&s->redelivered);
    s->floor = s->delivered = (struct consumer_position){0, start};
    s->delivered_at = s->acked_at = 0;
    consumer_state_recount(s);
    (void)remarks_set(&s->remarks, &(struct remark){.kind = REMARK_PASSED, .key = REMARK_ONLY});
    (void)remarks_set(&s->remarks, &(struct remark){.kind = REMARK_RESET, .key = REMARK_ONLY});
}

void consumer_state_raise(struct consumer_state *s, const struct consumer_policy *p, uint64_t start)
{
    raise_to(&s->delivered.stream, start);
    if (p->work_queue)
        raise_to(&s->skipped_through, start);
    if (p->ack == CONSUMER_ACK_NONE)
        raise_to(&s->floor.stream, start);
}

bool consumer_state_reconcile(struct consumer_state *s, uint64_t last)
{
    bool bound_moved = s->lasts_through > last;
    if (bound_moved)
        s->lasts_through = last;
    struct seqmap_entry *passed = seqmap_get(remarks_of(&s->remarks, REMARK_PASSED), REMARK_ONLY);
    if (passed != NULL && passed->a - 1 > last) {
        passed->a = last + 1;
        bound_moved = true;
    }
    /* The stream has lost the messages after `last`, so unlink them from their dead letters. A new message
     * may reuse such a sequence, and its ack must not delete the old dead letter. */
    for (const struct seqmap_entry *e;
         (e = seqmap_after(remarks_of(&s->remarks, REMARK_KEPT), last)) != NULL;)
        (void)remarks_set(&s->remarks, &(struct remark){.kind = REMARK_KEPT, .key = e->key});
    if (s->delivered.stream <= last)
        return bound_moved;
    if (s->floor.stream > last) {
        struct consumer_position at = {s->delivered.consumer, last};
        seqmap_free(&s->pending);
        seqmap_remove_above(&s->redelivered, last);
        s->floor = s->delivered = at;
        consumer_state_recount(s);
        return true;
    }
    seqmap_remove_above(&s->pending, last);
    seqmap_remove_above(&s->redelivered, last);
    consumer_state_recount(s);
    uint64_t delivered = s->floor.stream;
    for (const struct seqmap_entry *e = seqmap_after(&s->pending, 0); e != NULL;
         e = seqmap_after(&s->pending, e->key))
        raise_to(&delivered, e->key);
    s->delivered.stream = delivered;
    return true;
}
