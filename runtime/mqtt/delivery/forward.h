/* forward.h: what the delivery of messages must know about forwarding queues
 * (mqtt/node/forward.c).
 *
 * The $MQTT_msgs of a neighbouring domain or of an importing account follows this account's through a queue.
 * A stored message must then not reach it directly as well. The stream's leader says so with a *marker*, a
 * subscription that takes no messages, and that the other servers of the domain see as interest:
 *
 *   $MQTT.forwarded.<target>.<writer>
 *
 * A target is a letter of enum mqtt_target and the hash of a name. For a domain, <writer> is the store in the
 * reply subject of a publisher's write (struct queue_order). Otherwise, and without such a reply, it is "_".
 *
 * A *site* is a named leaf node or leaf cluster that has MQTT's streams but no domain. A hash of its name
 * stands in for that of a domain, and it tells its peers so in the handshake. A cluster is a site only for
 * its hubs.
 *
 * The functions run on the publisher's loop, online, and keep nothing.
 *
 * Tests: test_mqtt_forwarding */
#ifndef MQTT_DELIVERY_FORWARD_H
#define MQTT_DELIVERY_FORWARD_H

#include "delivery/delivery.h"
#include "mqtt/hooks.h"
#include "store/format/bytes.h"

#define MQTT_FORWARDED "$MQTT.forwarded."
/* The leader of $MQTT_msgs announces itself on MQTT_HELLO, with the hash and the name of its domain. A leaf
 * connection passes that on to the neighbouring domain as MQTT_DOMAINS and that domain's hash.
 * Both have four tokens, like the requests to the queues, so that `*.*` and `*.*.*` do not match them. */
#define MQTT_DOMAINS "$MQTT.domains.to."

enum mqtt_target {
    MQTT_TARGET_ACCOUNT = 'a',
    MQTT_TARGET_DOMAIN = 'd',
    MQTT_TARGET_FOLLOWED = 'f', /* a domain whose forwarding queue this account's stream reads */
    /* A domain whose forwarding queue is no longer new. While it is new, the exchange of retained values
     * supplies what was published before the first contact. */
    MQTT_TARGET_KNOWN = 'k',
    MQTT_TARGET_REPLICA = 'r', /* with MQTT_NO_HASH: a server of the cluster has a replica of the stream */
};
#define MQTT_NO_HASH "00000000"
enum { MQTT_TARGET = 1 + MQTT_NAME_HASH, MQTT_MARKER_MAX = 40 /* bytes */ };

#define MQTT_IMPORTED "Nmqtt-Imported"

/* Writes the hash of a site, which differs from that of a domain with the same name. */
void mqtt_site_hash(slice site, char out[MQTT_NAME_HASH]);

struct mqtt_held_ack; /* defined in mqtt/delivery/edge.h */

enum { MQTT_KEEPS_ID = 1, MQTT_KEEPS_REPLY = 2 };
/* Appends the headers that a stored copy inherits from the original, without the final empty line. */
void mqtt_put_inherited_header_lines(slice hdr, unsigned keeps, struct byte_buf *out);
/* Makes the relay (mqtt/delivery/edge.h) store a copy of a live message, with the extra header `line` and the
 * reply subject as its Response Topic. Before the relay has started, the copy is sent once to the leader of
 * $MQTT_msgs. Returns false if there is neither, but with `tries_once` publishes the copy anyway. */
bool mqtt_relay_copy_of_live_message(struct delivery *d, struct account *a, const struct message *m,
                                     slice line, bool tries_once);

/* Relays a copy of a write to $MQTT_msgs, with one try. `held->publisher` is the write's reply subject. */
bool mqtt_relay_copy_of_stored_message(struct delivery *d, struct account *a, const struct message *m,
                                       slice line, struct mqtt_held_ack *held);

/* Returns whether $MQTT_msgs has a leader on this side of the leaf links, or this server has a relay. */
bool mqtt_store_has_leader_or_relay(struct delivery *d, struct account *a);
/* Returns whether $MQTT_msgs has a leader on this side of the leaf links. */
bool mqtt_store_has_leader(struct delivery *d, struct account *a);
bool mqtt_store_leads_here(struct delivery *d, struct account *a);

/* Returns the publisher and message number in a write's reply subject, which retries repeat, or nothing. */
slice mqtt_write_id_from_reply(slice reply);
/* Writes and returns the subject of a marker subscription. `reply` is a write's reply subject, or empty. */
slice mqtt_marker_subject(enum mqtt_target, const char hash[MQTT_NAME_HASH], slice reply,
                          char out[MQTT_MARKER_MAX]);
/* Returns whether the account has a subscription on the mqtt_marker_subject of these arguments. */
bool mqtt_has_marker_subscription(struct delivery *d, struct account *a, enum mqtt_target,
                                  const char hash[MQTT_NAME_HASH], slice reply);
/* Returns whether the $MQTT_msgs of the account `to` reads a forwarding queue of the account `from`. */
bool mqtt_forwards_to_account(struct delivery *d, struct account *from, const struct account *to);

#endif
