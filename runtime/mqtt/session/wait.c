/* Orders a PUBLISH after a SUBSCRIBE that the server has read before it, and one of QoS 0 after the stored
 * messages of its publisher.
 *
 * A filter of QoS 1 or 2 misses stored messages until its queue or consumer has it. The standard allows that
 * before SUBACK, but programs that subscribe on one connection and publish on another rely on the order. A
 * publisher on the same server therefore waits for that: for a second at most, and for a fifth of its time at
 * most.
 *
 * The wait of QoS 0 stops the reading for a round trip to the store. A publisher that mixes QoS 0 and 1
 * faster than that would fall behind without end, so beyond a second it waits for half of its time at most.
 */
#include "mqtt/session/session.h"

#include "base/must.h"

#include <stdlib.h>

#define WAIT_MAX  NS_PER_SECOND
#define WAIT_POLL (NS_PER_SECOND / 500)

void mqtt_set_subscribing(struct client *c, bool subscribing)
{
    struct mqtt *m = mqtt_of(c);
    if (atomic_exchange(&m->subscribing, subscribing) == subscribing)
        return;
    if (subscribing)
        atomic_fetch_add(&m->account->subscribing, 1);
    else
        atomic_fetch_sub(&m->account->subscribing, 1);
}

static bool is_subscribing(const struct mqtt_host *, const struct sub *sub)
{
    return delivery_kind(sub) == DELIVERY_MQTT &&
           atomic_load(&mqtt_of((const struct client *)sub->target)->subscribing);
}

/* Returns true if the subscriber may receive its messages through a stored queue. That is assumed of any
 * subscriber that is not a local MQTT client, unless this server runs alone. */
static bool may_have_queue(const struct mqtt_host *h, const struct sub *sub)
{
    return delivery_kind(sub) == DELIVERY_MQTT ? (sub->flags & MQTT_SUB_STORED) != 0 : !h->alone;
}

static bool has_subscriber(struct client *c, slice topic,
                           bool (*is_one)(const struct mqtt_host *, const struct sub *))
{
    if (topic.len == 0)
        return false;
    uint8_t *subject = must_malloc(MQTT_SUBJECT_ROOM(topic.len));
    bool found = false;
    const struct sublist_result *r = delivery_match(
        client_delivery(c), client_account(c), slice_make(subject, mqtt_subject_of(topic, false, subject)));
    for (uint32_t i = 0; i < r->plain_count && !found; i++)
        found = is_one(mqtt_of(c)->host, r->plain[i]);
    free(subject);
    return found;
}

bool mqtt_wait_for_subscribers(struct client *c, const struct codec_mqtt_publish *p)
{
    struct mqtt *m = mqtt_of(c);
    int64_t now = c->conn.loop->now;
    if (p->qos == 0 && p->retain && m->greeted && mqtt_writes_are_many(m->session)) {
        /* QoS 0 has no acknowledgement that would slow this publisher down. */
        net_conn_pause(&c->conn, now + 10 * WAIT_POLL);
        return true;
    }
    if (p->qos == 0 || !m->greeted || now < m->may_wait_at)
        return false;
    int64_t waited = m->waits_since == 0 ? 0 : now - m->waits_since;
    if (atomic_load_explicit(&m->account->subscribing, memory_order_relaxed) > 0 && waited < WAIT_MAX &&
        has_subscriber(c, p->topic, is_subscribing)) {
        net_conn_pause(&c->conn, now + WAIT_POLL);
        m->waits_since = now - waited;
        return true;
    }
    m->waits_since = 0;
    m->may_wait_at = now + 4 * waited;
    return false;
}

/* ---- QoS 0 after QoS 1 or 2 ---- */

static void end_wait(struct client *c)
{
    bool parked = mqtt_of(c)->flushing;
    mqtt_of(c)->flushing = false;
    if (parked && !c->conn.closing)
        net_conn_resume(&c->conn);
}

/* Returns for how long the client's stored messages have waited for a retry. Returns 0 if they are not
 * waiting, or have waited so long that QoS 0 should no longer be held back. */
static int64_t retry_wait(const struct mqtt *m)
{
    int64_t stall = m->session != NULL ? mqtt_writes_stall(m->session) : 0;
    return stall < MQTT_SHORT_RETRY_TIMEOUT ? stall : 0;
}

/* Ends a publisher's wait for its stored messages. The wait is charged to a budget (flushes_repaid_at), which
 * the publisher regains by running equally long without waiting. A retry or a very long wait indicates a
 * fault rather than a fast publisher. So a retry is not charged, and a long wait only in part. */
static void on_waited(void *ctx, const struct mqtt_reply *)
{
    struct client *c = ctx;
    struct mqtt *m = mqtt_of(c);
    int64_t now = c->conn.loop->now, waited = now - m->flush_began;
    if (retry_wait(m) == 0) {
        waited = waited < WAIT_MAX / 2 ? waited : WAIT_MAX / 2;
        m->flushes_repaid_at =
            (m->flushes_repaid_at > now - waited ? m->flushes_repaid_at : now - waited) + 2 * waited;
    }
    end_wait(c);
    net_conn_unhold(&c->conn);
}

/* The QoS 0 message is published even after a failed flush, because it does not depend on the store. */
static void on_flushed(void *ctx, const struct mqtt_reply *reply)
{
    if (retry_wait(mqtt_of(ctx)) == 0)
        mqtt_of(ctx)->stored_at = 0;
    on_waited(ctx, reply);
}

static bool has_pending_pubcomp(const struct mqtt *m)
{
    const struct mqtt_ack *a = m->acks;
    while (a != NULL && a->type != CODEC_MQTT_PUBCOMP)
        a = a->next;
    return a != NULL;
}

void mqtt_end_wait_for_stored(struct client *c)
{
    mqtt_of(c)->hurried = true;
    end_wait(c);
}

/* Sends a flush request to the store and stops reading until the reply. That reply arrives after the
 * deliveries of all earlier stored messages, so the QoS 0 message cannot overtake them (see also order.c). */
bool mqtt_wait_for_stored(struct client *c, const struct codec_mqtt_publish *p)
{
    struct mqtt *m = mqtt_of(c);
    struct net_loop *l = c->conn.loop;
    char subject[MQTT_NAME];
    bool recent = m->stored_at != 0 && (m->acks != NULL || l->now - m->stored_at < WAIT_MAX);
    if (p->qos > 0 || m->hurried || (!recent && m->acks == NULL) || !mqtt_uses_queues(m->account) ||
        m->flushes_repaid_at - l->now > WAIT_MAX ||
        (p->topic.len > 0 && !has_subscriber(c, p->topic, may_have_queue)))
        return false;
    const struct mqtt_request flush = {.kind = "QF",
                                       .retry_timeout = MQTT_SHORT_RETRY_TIMEOUT,
                                       .subject = mqtt_link_subject(m->account, "flush", subject)};
    /* A released QoS 2 message is loaded before it is stored, so a flush would come too early. */
    m->flushing =
        has_pending_pubcomp(m) || retry_wait(m) > 0
            ? mqtt_pause(m->account, l, mqtt_backoff(retry_wait(m)) + WAIT_POLL / 2, on_waited, c, NULL)
            : recent && mqtt_send_request(m->account, l, &flush, on_flushed, c);
    if (!m->flushing)
        return false;
    m->flush_began = l->now;
    net_conn_hold(&c->conn);
    net_conn_park(&c->conn);
    return true;
}
