/* Lets a client's progress set the pace of its stored messages.
 *
 * The session sends a stored message only while few bytes wait for the socket, so a slow client's backlog
 * stays in the store, and the write deadline does not apply to it. MQTT 3.1.1 gets a packet again if it has
 * acknowledged nothing for ack_wait, or has skipped that packet for so long. MQTT 5 forbids a repeat on the
 * same connection. */
#include "mqtt/session/queue_private.h"

enum {
    STEP = 64 << 10,       /* Bytes that are sent between two checks of the socket. */
    UNSENT_MAX = 2 * STEP, /* Unsent bytes in the outbox and the kernel together. */
};

/* ---- the socket ---- */

/* Returns the bytes that wait in the outbox, or SIZE_MAX if it accepts no stored message now. */
static size_t pending_of(struct client *c)
{
    struct outbox *o = &c->conn.out;
    outbox_lock(o);
    size_t pending = o->state != OUTBOX_OPEN || o->pending > o->max_pending / 4 ? SIZE_MAX : o->pending;
    outbox_unlock(o);
    return pending;
}

bool mqtt_socket_is_full(struct mqtt_session *s)
{
    size_t pending = pending_of(s->client);
    if (pending == SIZE_MAX || s->queue.unchecked < STEP)
        return pending == SIZE_MAX;
    if (pending > UNSENT_MAX || pending + env_pipe_unsent(s->client->conn.pipe) > UNSENT_MAX)
        return true;
    s->queue.unchecked = 0;
    return false;
}

void mqtt_pace_sent(struct mqtt_session *s, const struct mqtt_message *m)
{
    struct mqtt_queue *q = &s->queue;
    uint32_t size = (uint32_t)(m->subject.len + mqtt_message_size(m));
    q->unchecked += size;
    q->largest = size > q->largest ? size : q->largest;
    q->sent_at = s->loop->now;
}

/* Returns whether the client is exempt from the write deadline, because its own progress sets the pace of its
 * messages. A client that lets QoS 0 messages pile up and makes no progress is a slow consumer. A client with
 * a keep-alive may fall further behind, because the keep-alive detects a dead connection. */
bool mqtt_is_paced(struct client *c, bool wrote)
{
    const struct mqtt_session *s = mqtt_of(c)->session;
    if (s != NULL && mqtt_of(c)->keep_alive > 0 && pending_of(c) != SIZE_MAX)
        return true;
    if (s == NULL || s->queue.largest == 0)
        return false;
    outbox_lock(&c->conn.out);
    size_t pending = c->conn.out.pending;
    outbox_unlock(&c->conn.out);
    return pending <= (size_t)2 * UNSENT_MAX + s->queue.largest ||
           (s->queue.by_id.count > 0 &&
            (wrote || s->loop->now - s->queue.acked_at <= c->conn.write_deadline));
}

/* ---- packets that are overdue ---- */

void mqtt_pace_acked(struct mqtt_session *s, const struct mqtt_entry *e)
{
    s->queue.acked_at = s->order.progress_at = s->loop->now;
    for (struct mqtt_entry *older = e->prev; older != NULL && older->sent_at != 0 && !older->skipped;
         older = older->prev) {
        older->skipped = true;
        older->sent_at = s->loop->now;
    }
}

/* While the server has paused reading from the connection, the acknowledgement may have come and be unread.
 * While the socket has unsent bytes, the client may not have the packet yet. */
bool mqtt_entry_is_overdue(const struct mqtt_session *s, const struct mqtt_entry *e, int64_t ack_wait)
{
    const struct client *c = s->client;
    int64_t now = s->loop->now;
    return !mqtt_is_v5(c) && !s->closed && c->conn.parked == 0 && e->sent_at != 0 &&
           now - e->sent_at >=
               ack_wait - ack_wait / 8 && /* A consumer's timer has started a little earlier. */
           (e->skipped || now - s->queue.acked_at >= ack_wait) &&
           env_pipe_unsent(c->conn.pipe) == 0;
}

/* The longest time between checks, so that a reload which lowers ack_wait takes effect soon. */
#define RESEND_CHECK_MAX (10 * NS_PER_SECOND)

static int64_t queue_ack_wait(const struct mqtt_session *s)
{
    return atomic_load_explicit(&s->account->host->ack_wait, memory_order_relaxed);
}

static struct mqtt_entry *first_overdue(const struct mqtt_session *s)
{
    const struct mqtt_entries *list = &s->queue.publishes;
    for (struct mqtt_entry *e = list->first; s->reader != NULL && e != list->unsent; e = e->next) {
        if ((e->source.feed == s->reader || mqtt_entry_is_pinned(e)) && !e->is_gone &&
            mqtt_entry_is_overdue(s, e, queue_ack_wait(s)))
            return e;
    }
    return NULL;
}

static void resend_next(struct mqtt_session *s);

/* Resends the overdue PUBLISH whose message has just been loaded. After a failure the resend timer tries
 * again. */
static void on_loaded(struct mqtt_session *s, void *, struct mqtt_js_response *answer)
{
    struct mqtt_entry *e = first_overdue(s);
    bool is_same = e != NULL && e->source.seq == s->queue.resending;
    struct mqtt_message *m = is_same && answer->has_message ? mqtt_loaded_message(e, &answer->message) : NULL;
    s->queue.resending = 0;
    if (is_same && answer->outcome == MQTT_ABSENT)
        e->is_gone = true;
    else if (m != NULL)
        mqtt_entry_resend(s, e, m);
    if (m != NULL || answer->outcome == MQTT_ABSENT)
        resend_next(s);
    mqtt_message_drop(m);
}

static void resend_next(struct mqtt_session *s)
{
    const struct mqtt_entry *e =
        s->queue.resending != 0 || s->batch != NULL || s->closed || mqtt_socket_is_full(s) ? NULL
                                                                                           : first_overdue(s);
    if (e == NULL)
        return;
    s->queue.resending = e->source.seq;
    mqtt_entry_load(s, e, on_loaded);
}

static void on_resend_timer(void *ctx)
{
    struct mqtt_session *s = ctx;
    if (s->closed)
        return;
    for (struct mqtt_entry *e = s->queue.releases.first; e != s->queue.releases.unsent; e = e->next) {
        if (mqtt_entry_is_overdue(s, e, queue_ack_wait(s))) {
            mqtt_send_id(s->client, CODEC_MQTT_PUBREL, e->id, MQTT_OK);
            e->sent_at = s->loop->now;
        }
    }
    resend_next(s);
    mqtt_plan_resend(s);
}

void mqtt_plan_resend(struct mqtt_session *s)
{
    int64_t wait = queue_ack_wait(s) / 4;
    if (s->reader != NULL && s->queue.by_id.count > 0 && s->queue.resend_timer.slot == 0 &&
        !mqtt_is_v5(s->client))
        net_arm(s->loop, &s->queue.resend_timer,
                s->loop->now + (wait < RESEND_CHECK_MAX ? wait : RESEND_CHECK_MAX), on_resend_timer, s);
}
