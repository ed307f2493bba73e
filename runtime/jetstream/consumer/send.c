/* Delivers messages: prepares each, passes it to the sink, and records the delivery if it was accepted. */
#include "jetstream/consumer/consumer_private.h"

#include "codec/sink.h"

/* The delay before another attempt, after an allocation failure or after a bound push consumer's delivery has
 * found no subscriber. */
#define RETRY (250 * MS)

static bool may_deliver(const struct consumer *c, int64_t now)
{
    if (consumer_paused(c, now) || awaits_reset(c))
        return false;
    return is_push(c) ? c->bound && !c->blocked && !window_is_full(c) : c->waiting.count > 0;
}

/* For headers_only, replaces the payload by a Nats-Msg-Size header. Returns false on allocation failure. */
static bool strip_payload(struct store_msg *m, struct header_room *room)
{
    uint8_t digits[20];
    slice size = sink_digits(digits, m->data.len);
    m->data = SLICE_EMPTY;
    return add_header(room, &m->hdr, SLICE_LIT("Nats-Msg-Size"), size);
}

static enum sent retry_later(struct consumer *c, int64_t now)
{
    set_timer(c, TIMER_READY, now + RETRY);
    return SENT_WAIT;
}

/* Records a delivery that was taken. A message that cannot become pending stays the next one, because nothing
 * would redeliver it. */
static enum sent record(struct consumer *c, const struct candidate *m, int64_t now)
{
    const struct consumer_entry e = {CONSUMER_ENTRY_DELIVERED, next_delivery(c), m->msg.seq, m->count,
                                     stamp_of(c, now)};
    bool kept = decide(c, &e, now);
    if (c->sink->decided == NULL && remarked(c, REMARK_UNSENT)->count > 0) /* Clear what replication left. */
        (void)remark(c, (struct remark){.kind = REMARK_UNSENT, .key = m->msg.seq}, now);
    bool is_first = m->count == 1 && m->counted;
    if (is_first && !kept)
        return retry_later(c, now);
    if (is_first && c->order != NULL)
        order_delivered(c, m, now);
    if (!is_first)
        dequeue(c, m->msg.seq);
    else if (!m->waited)
        pass(c, m->msg.seq, now);
    c->last_delivery = wall_of(c, now);
    used(c, now);
    if (!kept || c->config.ack_policy == CONSUMER_ACK_NONE)
        return SENT;
    expect_ack(c, m->msg.seq, now);
    if (c->timers[TIMER_FLOOR] == CONSUMER_IDLE)
        set_timer(c, TIMER_FLOOR, now + 60 * NS_PER_SECOND);
    return SENT;
}

/* Returns whether the stream would remove a sent message that a deny list then drops. Without explicit acks,
 * the delivery or a later ack acknowledges it. Deny lists do not apply to mirrors and sources. */
static bool would_lose_withheld_message(const struct consumer *c)
{
    return c->config.ack_policy != CONSUMER_ACK_EXPLICIT && keeps_interest(c) && !c->config.direct &&
           !c->config.sourcing;
}

/* Moves past a message that all current receivers are denied. Unless the ack policy is none, the message
 * becomes pending, so that another receiver can get it after ack_wait. */
static enum sent skip_denied_message(struct consumer *c, const struct candidate *m, const struct request *r,
                                     int64_t now)
{
    if (would_lose_withheld_message(c)) { /* Wait for a receiver that is allowed the message. */
        workers_record_denied_delivery(c, &m->msg, r);
        (void)retry_later(c, now);
        return SENT_FULL;
    }
    if (c->config.ack_policy == CONSUMER_ACK_NONE) {
        skip(c, m->msg.seq, now);
        return SENT_ELSE;
    }
    enum sent sent = record(c, m, now);
    workers_record_denied_delivery(c, &m->msg, r);
    consumer_delivery_not_sent(c, m->msg.seq, stamp_of(c, now));
    return sent == SENT ? SENT_ELSE : sent;
}

/* Receivers drop denied messages silently, so check deny lists before a redelivery or a possible loss. */
static inline enum consumer_verdict deliver_to_sink(const struct consumer *c, const struct request *r,
                                                    slice reply, const struct store_msg *m, bool is_again)
{
    const struct consumer_message out = {.to = r != NULL ? r->reply : c->config.deliver_subject,
                                         .subject = m->subject,
                                         .reply = reply,
                                         .hdr = m->hdr,
                                         .data = m->data,
                                         .seq = m->seq};
    const enum consumer_verdict v =
        (would_lose_withheld_message(c) || (is_again && !c->config.sourcing)) && c->sink->survey != NULL
            ? c->sink->survey(c->ctx, &out, (uint64_t)c->bound_at)
            : CONSUMER_TAKEN;
    if (v != CONSUMER_TAKEN)
        return v;
    if (r == NULL || r->denied.len == 0 || r->is_checked || find_deny_entry(r, m->subject).len == 0)
        return c->sink->deliver(c->ctx, &out);
    if (c->sink->survey != NULL) /* With an empty `to`, the sink only counts the denied message. */
        (void)c->sink->survey(c->ctx, &(struct consumer_message){.subject = m->subject, .seq = m->seq}, 0);
    return CONSUMER_FORBIDDEN;
}

static enum sent push(struct consumer *c, const struct candidate *m, const struct store_msg *msg, slice reply,
                      int64_t now)
{
    slice to = c->config.deliver_subject;
    enum consumer_verdict v =
        deliver_to_sink(c, NULL, reply, msg, m->count > 1 && !c->stream->traits.has_offline_readers);
    c->blocked = v == CONSUMER_BACKPRESSURE;
    if (v == CONSUMER_FORBIDDEN)
        return skip_denied_message(c, m, NULL, now);
    if (v == CONSUMER_NO_INTEREST)
        set_timer(c, TIMER_READY, now + RETRY);
    if (v != CONSUMER_TAKEN)
        return SENT_WAIT;
    enum sent sent = record(c, m, now);
    push_restart_heartbeat_timer(c, now);
    count_flow(c, to.len + reply.len + msg->hdr.len + msg->data.len, now);
    return sent;
}

/* Subtracts a delivered message from the pull request, and ends the request if its batch or its bytes are
 * used up. */
static void charge(struct consumer *c, struct request *r, size_t size, int64_t now)
{
    r->left--;
    r->delivered++;
    r->acks_until = 0;
    if (r->bytes_left > 0) {
        r->bytes_left -= (int64_t)size;
        if (r->bytes_left == 0)
            r->left = 0;
    }
    if (r->left > 0) {
        if (r->heartbeat > 0)
            r->heartbeat_at = now + r->heartbeat;
        waiting_requeue(c, r);
    } else if (r->bytes_left > 0) {
        waiting_refuse(c, r, "409 Batch Completed");
    } else {
        waiting_end(c, r);
    }
}

/* Delivers the message to a waiting pull request. Returns SENT_ELSE if that request has lost its subscriber
 * or meets backpressure, so that the next request is tried. */
static enum sent serve(struct consumer *c, const struct candidate *m, struct store_msg *msg, slice reply,
                       struct header_room *room, int64_t now)
{
    size_t size = msg->subject.len + reply.len + msg->hdr.len + msg->data.len;
    struct request *r = choose_request(c, size, m->counted, now);
    if (r == NULL)
        return c->blocked ? SENT_WAIT : SENT_NONE;
    if (r->ticket > c->checked_ticket)
        return SENT_WAIT;
    if (c->config.priority_policy == PRIORITY_PINNED_CLIENT &&
        !add_header(room, &msg->hdr, SLICE_LIT("Nats-Pin-Id"), slice_make(c->pin, is_pinned(c) ? PIN_ID : 0)))
        return retry_later(c, now);
    enum consumer_verdict v = deliver_to_sink(c, r, reply, msg, false);
    for (int64_t others = c->waiting.count - 1; v == CONSUMER_FORBIDDEN && others > 0; others--) {
        waiting_requeue(c, r);
        if ((r = choose_request(c, size, m->counted, now)) == NULL)
            break;
        if (r->ticket > c->checked_ticket)
            return SENT_WAIT;
        v = deliver_to_sink(c, r, reply, msg, false);
    }
    if (v == CONSUMER_FORBIDDEN)
        return skip_denied_message(c, m, r, now);
    if (v == CONSUMER_BACKPRESSURE) {
        r->blocked = c->blocked = true;
        return SENT_ELSE;
    }
    if (v == CONSUMER_NO_INTEREST) {
        waiting_set_aside(c, r, now);
        return SENT_ELSE;
    }
    enum sent sent = record(c, m, now);
    workers_record_delivery(c, m->msg.seq, m->count == 1 && !m->waited, r->worker);
    members_note_delivery(c, r->reply, m->msg.seq, now);
    charge(c, r, size, now);
    return sent;
}

/* If the consumer takes no acks, reports that it no longer needs the delivered message. */
static void release(struct consumer *c, uint64_t seq)
{
    if (c->config.ack_policy == CONSUMER_ACK_NONE && keeps_interest(c))
        c->sink->settled(c->ctx, seq);
}

static enum sent send_next(struct consumer *c, struct ack_text *text, int64_t now)
{
    struct candidate m;
    if (!may_deliver(c, now) || push_force_reattach(c))
        return SENT_NONE;
    switch (find_next(c, &m, now)) {
    case FOUND:
        break;
    case FOUND_NONE:
        push_send_mirror_heartbeat_if_due(c, now);
        return SENT_NONE;
    case FOUND_FULL:
        return SENT_FULL;
    case FOUND_GONE:
        return SENT_ELSE;
    case FOUND_WAIT:
        return SENT_WAIT;
    }
    struct header_room room; /* An initializer would clear its buffer. */
    room.large = NULL;
    struct store_msg msg = m.msg;
    uint64_t pending = num_pending(c);
    slice reply = ack_subject(c, &m, pending - (m.counted && pending > 0), text);
    if ((msg.hdr.len > 0 && !restore_headers(c, &msg)) ||
        (c->config.headers_only && !strip_payload(&msg, &room)))
        return retry_later(c, now);
    size_t size = msg.subject.len + reply.len + msg.hdr.len + msg.data.len;
    enum sent sent = SENT_WAIT;
    int64_t at = pace(c, &m.msg, size, now);
    if (at > now)
        set_timer(c, TIMER_READY, at);
    else
        sent = is_push(c) ? push(c, &m, &msg, reply, now) : serve(c, &m, &msg, reply, &room, now);
    if (room.large != NULL) /* Even free(NULL) is a call into the allocator for each delivery. */
        free(room.large);
    if (sent == SENT) {
        note_pace(c, &m.msg, size, now);
        release(c, m.msg.seq);
    }
    return sent;
}

/* Returns true once the consumer has its start, its list of last messages and its count. */
static bool prepare(struct consumer *c, int64_t now)
{
    return (!c->seeking || seek_start(c, now)) && lasts_continue(c, now) && count_step(c) && count_new(c);
}

/* Returns true if `prepare` need not run again. The stream stores no message during a batch, so a count that
 * covers the next sequence is still complete. */
static bool is_still_prepared(const struct consumer *c)
{
    return !c->counting && !c->lasts.stale && !c->lasts.loading && c->next <= c->counted;
}

enum sent send_batch(struct consumer *c, unsigned *budget, int64_t now)
{
    enum sent sent = SENT_ELSE;
    struct ack_text text; /* An initializer would clear its buffer. */
    text.names = 0;
    for (; *budget > 0 && sent <= SENT_ELSE; --*budget)
        sent =
            (sent == SENT && is_still_prepared(c)) || prepare(c, now) ? send_next(c, &text, now) : SENT_WAIT;
    return sent;
}
