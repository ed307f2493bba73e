/* forward.h: lets message delivery find out which forwarding queues exist (mqtt/node/forward.c).
 *
 * The $MQTT_msgs of a neighbouring domain or of an importing account reads this account's $MQTT_msgs through
 * a queue, and so must not get the stored messages directly too. The leader announces each queue with a
 * *marker*, a subscription that takes no messages, and that the other servers of the domain see as interest:
 *
 *   $MQTT.forwarded.<target>.<writer>
 *
 * <target> is a letter of enum mqtt_target and the hash of a name. For a domain, <writer> is the store ID in
 * the reply subject of a publisher's write (struct queue_order), if there is one. Otherwise it is "_".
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
/* The leader of $MQTT_msgs announces itself on MQTT_HELLO, with the hash and the name of its domain. The
 * neighbouring domain republishes that on MQTT_DOMAINS followed by its own hash. Both subjects have four
 * tokens, like the requests to the queues, so that subscribers of `*.*` and `*.*.*` do not get them. */
#define MQTT_DOMAINS "$MQTT.domains.to."

enum mqtt_target {
    MQTT_TARGET_ACCOUNT = 'a',
    MQTT_TARGET_DOMAIN = 'd',
    MQTT_TARGET_FOLLOWED = 'f', /* a domain whose forwarding queue this account's stream reads */
    MQTT_TARGET_EXPORTER = 'e', /* an account whose forwarding queue this account's stream reads */
    /* A domain whose forwarding queue has existed for KNOWN_AFTER. Until then, the sync of retained messages
     * supplies what was published before the queue existed. */
    MQTT_TARGET_KNOWN = 'k',
    MQTT_TARGET_REPLICA = 'r', /* A server has a replica of $MQTT_msgs. Its hash is MQTT_NO_HASH. */
};
#define MQTT_NO_HASH "00000000"
enum { MQTT_TARGET = 1 + MQTT_NAME_HASH, MQTT_MARKER_MAX = 40 /* bytes */ };

#define MQTT_IMPORTED "Nmqtt-Imported"

/* Writes the hash of a site's name. It never equals the hash of a domain with the same name. */
void mqtt_site_hash(slice site, char out[MQTT_NAME_HASH]);

struct mqtt_held_ack; /* defined in mqtt/delivery/edge.h */

enum { MQTT_KEEPS_ID = 1, MQTT_KEEPS_REPLY = 2 };
/* Appends the headers that a stored copy inherits from the original, without the final empty line. The bits
 * in `keeps` make it also inherit Nats-Msg-Id and Nmqtt-Reply. */
void mqtt_put_inherited_header_lines(slice hdr, unsigned keeps, struct byte_buf *out);
/* Makes the relay store a copy of a live message, with the extra header `line`, and with the reply subject as
 * its Response Topic. Without a relay, it publishes the copy to the leader of $MQTT_msgs, without retries.
 * Returns false if no leader is known either; with `tries_once` it then publishes the copy all the same. */
bool mqtt_relay_live_message(struct delivery *d, struct account *a, const struct message *m, slice line,
                             bool tries_once);

/* Stores a mapped copy of a peer's write to $MQTT_msgs, with the extra header `line`. Without a relay it is
 * sent once. Returns whether the copy was accepted. `held`, or NULL, delays the write's PubAck. */
bool mqtt_relay_stored_message(struct delivery *d, struct account *a, const struct message *m, slice line,
                               struct mqtt_held_ack *held);

/* Returns whether $MQTT_msgs has a leader on this side of the leaf links, or this server has a relay. */
bool mqtt_msgs_has_leader_or_relay(struct delivery *d, struct account *a);
/* Returns whether $MQTT_msgs has a leader on this side of the leaf links. */
bool mqtt_msgs_has_leader(struct delivery *d, struct account *a);
bool mqtt_msgs_has_local_leader(struct delivery *d, struct account *a);

/* Returns the publisher ID and message number in a write's reply subject, if any. Retries keep them. */
slice mqtt_parse_publisher_id_and_number(slice reply);
/* Writes and returns the subject of a marker subscription. `reply` is a write's reply subject, or empty. */
slice mqtt_marker_subject(enum mqtt_target, const char hash[MQTT_NAME_HASH], slice reply,
                          char out[MQTT_MARKER_MAX]);
/* Returns whether the account has a subscription on the mqtt_marker_subject of these arguments. */
bool mqtt_has_marker_subscription(struct delivery *d, struct account *a, enum mqtt_target,
                                  const char hash[MQTT_NAME_HASH], slice reply);
/* Returns whether the $MQTT_msgs of the account `to` reads a forwarding queue of the account `from`. The
 * leaders of both streams announce that, so it stays known during an election of either. */
bool mqtt_forwards_to_account(struct delivery *d, struct account *from, const struct account *to);

#endif
