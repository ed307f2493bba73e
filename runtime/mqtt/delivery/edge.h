/* edge.h: the definitions that the MQTT code and the leaf connections share.
 *
 * An *edge server* is a single server with MQTT, a JetStream domain of its own and a hub, and without leaf
 * nodes. It hides its MQTT streams' wildcard subscriptions from the hub (mqtt/leaf/domains.c). Instead it has
 * a *want* for each filter in use: a subscription that takes no messages itself, and only makes the hub send
 * them over the leaf connection.
 *
 * A table of wants belongs to one loop, whose epoch reader is `r`. */
#ifndef MQTT_DELIVERY_EDGE_H
#define MQTT_DELIVERY_EDGE_H

#include "delivery/delivery.h"
#include "mqtt/hooks.h"

/* The two ends of a leaf connection compare retained messages on "$MQTT.sync.<node>.<rest>"
 * (mqtt/retained/sync.c). If <rest> is the subject of a retained message, the connection's permissions are
 * checked against <rest>, and not the whole subject. */
enum { MQTT_SYNC_PREFIX = sizeof MQTT_SYNC + 8 /* the length of "$MQTT.sync.<node>." */ };
/* These begin the headers of a write that stays in its domain, and of one part of a large reply. The second
 * goes on with the part's offset and the reply's size, in eight hex digits each. */
#define MQTT_SYNCED_HEAD "NATS/1.0\r\nNmqtt-Synced:1\r\n"
#define MQTT_PART_HEAD   "NATS/1.0\r\nNmqtt-Part:"

/* Inserts a new subscription for a struct delivery_service, with these further flags. Returns it, or frees it
 * and returns NULL if its subject is invalid. `sub` may be NULL. */
struct sub *mqtt_insert_service_sub(struct account *a, struct epoch_reader *r, struct sub *sub,
                                    uint8_t flags);

struct mqtt_want {
    struct table_item item; /* first; its key is the subject */
    struct sub *subs[2];
    /* The table's owner may use these two fields. They start as 0. */
    int64_t used_at;
    uint64_t serial;
    uint8_t subject[];
};

/* Returns the want for `subject`, a filter below "$MQTT.", and creates it if necessary. Returns NULL if the
 * subject is invalid. */
struct mqtt_want *mqtt_want(struct table *wants, struct account *a, struct epoch_reader *r, slice subject);
/* Returns whether the subscription is that of a want in any table. */
bool mqtt_is_want(const struct sub *sub);
/* Ends and frees the wants that were last used before this time. */
void mqtt_wants_expire(struct table *wants, struct account *a, struct epoch_reader *r, int64_t before);

/* The PubAck for a leaf node's write to $MQTT_msgs, which is delayed until the relay has stored a copy. */
struct mqtt_held_ack {
    slice publisher; /* the write's reply subject */
    /* Outputs for the caller. If `instead` is not empty, it replaces the write's reply subject. With
     * `is_refused`, the caller must drop the write, so that its publisher retries. */
    slice instead;
    bool is_refused;
    char room[256];
};

/* A message that a relay (mqtt/publish/relay.h) is to store as a copy. */
struct mqtt_relay_copy {
    struct message message;
    struct mqtt_held_ack *held; /* may be NULL */
};

/* The callbacks by which leaf connections and republishing streams reach the relay (mqtt/publish/relay.h). */
struct mqtt_relay_hook {
    struct delivery_service service; /* first */
    /* [any loop] Returns NULL, or the message's new reply subject for the caller to free. `subject` is not
     * mapped. */
    char *(*offer)(struct mqtt_relay_hook *, const struct origin *from, slice subject,
                   const struct message *m);
    /* [any loop] Asks the relay to store a message from the relay's own domain, and returns whether it will.
     * If the message has a reply subject, the relay sends a PubAck to it. */
    bool (*write)(struct mqtt_relay_hook *, struct net_loop *, const struct mqtt_relay_copy *);
};

/* Adds the hook for the lifetime of the account. If the hook has an `offer` callback, this subscribes to
 * "$MQTT.msgs.>". That makes leaf nodes, and no other servers, send their stored copies even while $MQTT_msgs
 * has no leader. Returns false if a subject is invalid. */
bool mqtt_relay_hook_add(struct mqtt_relay_hook *, struct account *a, struct epoch_reader *r);
bool mqtt_is_relay_subscription(const struct sub *sub);
/* [loop] Returns whether the account has an mqtt_relay_hook. */
bool mqtt_relay_exists(struct delivery *d, struct account *a);
/* [loop] Calls `offer` if this is a stored message and the account has a hook. Otherwise returns NULL. */
char *mqtt_relay_offer(struct delivery *d, const struct origin *from, struct account *a, slice subject,
                       const struct message *m);
/* [loop] Asks the account's relay to store a message below "$MQTT.msgs.". If the account has no relay,
 * store_copy_without_relay (mqtt/host.c) handles the message. Returns whether the message was accepted.
 * `held` may be NULL. */
bool mqtt_relay_submit_copy(struct delivery *d, struct account *a, const struct message *m,
                            struct mqtt_held_ack *held);

#endif
