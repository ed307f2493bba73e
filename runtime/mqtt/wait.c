/* Orders a PUBLISH after a SUBSCRIBE that the server has read before it.
 *
 * A filter of QoS 1 or 2 misses stored messages until its consumer exists. The standard allows that before
 * SUBACK, but programs that subscribe on one connection and publish on another rely on the order. A publisher
 * on the same server therefore waits for the consumer: for a second at most, and for a fifth of its time at
 * most. */
#include "mqtt/mqtt_private.h"

#include <stdlib.h>

#define WAIT_MAX  MQTT_SECOND
#define WAIT_POLL (MQTT_SECOND / 500)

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

static bool has_unready_subscriber(struct client *c, slice topic)
{
    uint8_t *subject = topic.len == 0 ? NULL : malloc(MQTT_SUBJECT_ROOM(topic.len));
    bool found = false;
    if (subject == NULL)
        return false;
    const struct sublist_result *r = delivery_match(
        client_delivery(c), client_account(c), slice_make(subject, mqtt_subject_of(topic, false, subject)));
    for (uint32_t i = 0; i < r->plain_count && !found; i++) {
        const struct sub *sub = r->plain[i];
        found = delivery_kind(sub) == DELIVERY_MQTT &&
                atomic_load(&mqtt_of((const struct client *)sub->target)->subscribing);
    }
    free(subject);
    return found;
}

bool mqtt_wait_for_subscribers(struct client *c, const struct codec_mqtt_publish *p)
{
    struct mqtt *m = mqtt_of(c);
    int64_t now = c->conn.loop->now;
    if (p->qos == 0 && p->retain && m->greeted && mqtt_writes_wait(m->account, c->conn.loop))
        return net_conn_pause(&c->conn,
                              now + 10 * WAIT_POLL); /* no acknowledgement holds this publisher back */
    if (p->qos == 0 || !m->greeted || now < m->may_wait_at)
        return false;
    int64_t waited = m->waits_since == 0 ? 0 : now - m->waits_since;
    if (atomic_load_explicit(&m->account->subscribing, memory_order_relaxed) > 0 && waited < WAIT_MAX &&
        has_unready_subscriber(c, p->topic) && net_conn_pause(&c->conn, now + WAIT_POLL)) {
        m->waits_since = now - waited;
        return true;
    }
    m->waits_since = 0;
    m->may_wait_at = now + 4 * waited;
    return false;
}
