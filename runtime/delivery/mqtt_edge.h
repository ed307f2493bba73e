/* mqtt_edge.h: what MQTT and leaf connections agree on.
 *
 * An *edge server* is a single server with MQTT, a JetStream domain of its own and a hub, and without leaf
 * nodes. It does not advertise the wide subscriptions of its MQTT streams (fabric/leaf/leaf_mqtt.c). It has a
 * *want* for each filter in use instead: a subscription that only draws messages over the link.
 *
 * A table of wants belongs to one loop, whose epoch reader is `r`. */
#ifndef DELIVERY_MQTT_EDGE_H
#define DELIVERY_MQTT_EDGE_H

#include "base/table.h"
#include "delivery/delivery.h"

/* The two ends of a leaf connection compare retained messages on "$MQTT.sync.<node>.<rest>" (mqtt/sync.c). If
 * the rest is the subject of a retained message, the connection's permissions judge that subject. */
#define MQTT_SYNC "$MQTT.sync."
enum { MQTT_SYNC_PREFIX = sizeof MQTT_SYNC + 8 /* up to the rest */ };
/* These begin the headers of a write that stays in its domain, and of one part of a large reply. The second
 * goes on with the part's offset and the reply's size, in eight hex digits each. */
#define MQTT_SYNCED_HEAD "NATS/1.0\r\nNmqtt-Synced:1\r\n"
#define MQTT_PART_HEAD   "NATS/1.0\r\nNmqtt-Part:"

struct mqtt_want {
    struct table_item item; /* first; its key is the subject */
    struct sub *subs[2];
    /* These two are the owner's, and start as 0. */
    int64_t used_at;
    uint64_t serial;
    uint8_t subject[];
};

/* Returns the want for a filter below "$MQTT.", which the first call creates. NULL: allocation failure. */
struct mqtt_want *mqtt_want(struct table *wants, struct account *a, struct epoch_reader *r, slice subject);
/* Returns whether the subscription is that of a want in any table. */
bool mqtt_is_want(const struct sub *sub);
/* Ends and frees the wants that were last used before this time. */
void mqtt_wants_expire(struct table *wants, struct account *a, struct epoch_reader *r, int64_t before);

/* Takes over stored messages that arrive on leaf connections: mqtt/relay.h. */
struct mqtt_relay_hook {
    struct delivery_service service; /* first */
    /* [any loop] Returns NULL, or the message's new reply subject for the caller to free. `subject` is not
     * mapped. */
    char *(*offer)(struct mqtt_relay_hook *, const struct origin *from, slice subject,
                   const struct message *m);
};

/* Adds the hook for the lifetime of the account. Its subscription draws the stored messages from leaf nodes,
 * also while their stream has no leader, and from no other server. Returns false on allocation failure. */
bool mqtt_relay_hook_add(struct mqtt_relay_hook *, struct account *a, struct epoch_reader *r);
/* [loop] Calls `offer` if this is a stored message and the account has a hook. Otherwise returns NULL. */
char *mqtt_relay_offer(struct delivery *d, const struct origin *from, struct account *a, slice subject,
                       const struct message *m);

#endif
