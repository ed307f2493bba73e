/* Makes dead letters of the messages that are still undelivered at the age midge.expire_after
 * (docs/workers.md). Messages expire in stream order: first those that wait for their ordering keys, then
 * unread ones. Expiry needs no client, and continues during a pause, as the stream's max_age does. */
#include "jetstream/consumer/consumer_private.h"

#define DYING_MAX 8192 /* Expiry waits while this many dead letters are not stored yet. */
#define RETRY     (100 * MS)
#define LETTER_NS (MS / 4) /* Time to send one dead letter. Expiry begins that much earlier per message. */

/* Returns the age by which a message must become a dead letter, a little before max_age removes it, or 0
 * without max_age. For a work queue or interest stream it is max_age itself, because there the removal waits
 * for the dead letter (stream/jobs.h). */
static int64_t max_age_less_dead_letter_margin(const struct consumer *c)
{
    int64_t age = span(c->stream->config->max_age);
    return stream_max_age_awaits_dead_letters(c->stream->config)
               ? age
               : age - least(age / 10 + NS_PER_SECOND, age / 4);
}

/* Returns the age at which an undelivered message becomes a dead letter, or 0 for never. If max_age would
 * remove a message that has no dead letter yet, the result is below max_age. The margin leaves time to send
 * all dead letters, and for the ack of a message that is delivered at the last moment. */
int64_t expire_after(const struct consumer *c)
{
    const struct stream_config *s = c->stream->config;
    int64_t given = c->settings.expire_after, age = span(s->max_age);
    if (c->settings.dead_letter.len == 0 || given == CONSUMER_EXPIRE_NEVER || awaits_reset(c) ||
        (given == 0 && stream_is_kv_or_object_store(s)))
        return 0;
    if (age <= 0)
        return given > 0 ? given : 0;
    if (stream_max_age_awaits_dead_letters(s))
        return given > 0 ? least(given, age) : age;
    int64_t backlog =
        num_pending(c) < (uint64_t)(age / LETTER_NS) ? (int64_t)num_pending(c) * LETTER_NS : age;
    int64_t latest = max_age_less_dead_letter_margin(c) - backlog -
                     (given > 0 ? 0 : least(span(c->config.ack_wait), age / 10));
    latest = latest > age - age / 2 ? latest : age - age / 2;
    return given > 0 ? least(given, latest) : latest;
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

/* Makes dead letters of the delivered, unacked messages that max_age is about to remove, except redriven
 * ones, which have one already. A late ack is still accepted. Returns the time of the next check. */
static int64_t expire_unacked_messages(struct consumer *c, int64_t now, unsigned budget)
{
    const struct seqmap_entry *e;
    if (c->stream->config->max_age <= 0 || stream_max_age_awaits_dead_letters(c->stream->config))
        return CONSUMER_IDLE;
    while ((e = seqmap_after(&state_of(c)->pending, c->called_through)) != NULL) {
        uint64_t seq = e->key;
        struct store_msg m;
        if (budget-- == 0)
            return CONSUMER_NOW;
        enum store_rc rc = load_pending(c, seq, &m, now);
        if (rc != STORE_OK && rc != STORE_NOT_FOUND)
            return now + RETRY;
        int64_t due =
            rc == STORE_OK ? monotonic_of(c->stream, wrap_add(m.ts, max_age_less_dead_letter_margin(c))) : 0;
        if (due > now)
            return due;
        if (rc == STORE_OK && awaits_ack(c, seq) != NULL && remark_on(c, REMARK_KEPT, seq).a == 0)
            dead_letter(c, seq, CONSUMER_EXHAUSTED, SLICE_EMPTY, now);
        c->called_through = seq;
    }
    return CONSUMER_IDLE;
}

void expire_undelivered(struct consumer *c, int64_t now, unsigned budget)
{
    int64_t next = now + RETRY, again = expire_redeliveries(c, now, budget);
    again = least(again, expire_unacked_messages(c, now, budget));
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
    set_timer(c, TIMER_EXPIRY, least(again, next));
}
