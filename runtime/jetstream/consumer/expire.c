/* Makes dead letters of the messages that still wait for a delivery at midge.expire_after (docs/ordering.md).
 *
 * Messages expire in stream order: first those that wait for their keys, then those that the consumer has not
 * read yet. It needs no client, and goes on during a pause, because the stream's own max_age does too. */
#include "jetstream/consumer/consumer_private.h"

#define DYING_MAX 4096 /* Expiry waits while this many dead letters are not stored yet. */
#define RETRY     (100 * MS)

/* The margin lets a message that has just been delivered use up its ack wait, and still become a dead letter
 * before max_age removes it. */
int64_t expire_after(const struct consumer *c)
{
    bool by_default =
        c->settings.expire_after == 0 && c->settings.dead_letter.len > 0 && c->stream->expires_to_dead_letter;
    if (c->settings.expire_after != CONSUMER_EXPIRE_AUTO && !by_default)
        return c->settings.expire_after;
    int64_t age = span(c->stream->config->max_age), wait = span(c->config.ack_wait);
    for (size_t i = 0; i < c->config.backoff.count; i++)
        wait = span(c->config.backoff.items[i]) > wait ? span(c->config.backoff.items[i]) : wait;
    int64_t margin = age / 10 + wait;
    return age <= 0 ? 0 : age - (margin < age / 2 ? margin : age / 2);
}

/* Finds the oldest message that is yet to be delivered. A redriven message does not expire before its
 * delivery. */
static enum found find_oldest(struct consumer *c, struct candidate *m, int64_t now)
{
    const struct seqmap_entry *e =
        state_of(c)->waiting > 0 ? seqmap_after(&state_of(c)->pending, c->expired_through) : NULL;
    if (e == NULL) {
        c->expired_through = state_of(c)->delivered.stream;
        return find_unseen(c, m, now);
    }
    if (e->b != CONSUMER_WAITING || remark_on(c, REMARK_REDRIVEN, e->key).a != 0) {
        c->expired_through = e->key;
        return FOUND_GONE;
    }
    enum store_rc rc = load_pending(c, e->key, &m->msg, now);
    m->waited = true;
    return rc == STORE_OK ? FOUND : rc == STORE_NOT_FOUND ? FOUND_GONE : FOUND_WAIT;
}

/* Expires the messages that wait for another delivery, and returns when to look again. They get the mark of
 * an exhausted message, so that a late ack still counts. The age of a redriven message counts from its
 * redrive. */
static int64_t expire_redeliveries(struct consumer *c, int64_t now, unsigned budget)
{
    const struct seqmap_entry *e;
    int64_t next = CONSUMER_IDLE;
    for (uint64_t seq = 0; (e = seqmap_after(&c->again.places, seq)) != NULL;) {
        seq = e->key;
        const struct remark redriven = remark_on(c, REMARK_REDRIVEN, seq);
        struct store_msg m = {.ts = redriven.b};
        if (dead_letters_count(c) >= DYING_MAX || awaits_ack(c, seq) == NULL ||
            (redriven.a == 0 && load_pending(c, seq, &m, now) != STORE_OK))
            return now + RETRY;
        int64_t due = monotonic_of(c->stream, wrap_add(m.ts, expire_after(c)));
        if (due <= now && budget-- == 0)
            return CONSUMER_NOW;
        if (due <= now) {
            dead_letter(c, seq, CONSUMER_EXHAUSTED, SLICE_EMPTY, now);
            continue;
        }
        next = due < next ? due : next;
        if (redriven.a == 0)
            break;
    }
    return next;
}

void expire_undelivered(struct consumer *c, int64_t now, unsigned budget)
{
    int64_t next = now + RETRY, again = expire_redeliveries(c, now, budget);
    if (c->lasts.loading || order_building(c) || !count_new(c))
        budget = 0;
    for (; budget > 0 && dead_letters_count(c) < DYING_MAX; budget--) {
        struct candidate m = {.count = 1};
        enum found found = find_oldest(c, &m, now);
        int64_t due = found != FOUND ? 0 : monotonic_of(c->stream, wrap_add(m.msg.ts, expire_after(c)));
        next = found == FOUND_NONE ? CONSUMER_IDLE : found == FOUND_WAIT ? now + RETRY : due;
        if (next > now)
            break;
        if (found == FOUND && !dead_letter_undelivered(c, &m, now)) {
            next = now + RETRY;
            break;
        }
        next = budget == 1 ? CONSUMER_NOW : now + RETRY;
    }
    set_timer(c, TIMER_EXPIRY, again < next ? again : next);
}
