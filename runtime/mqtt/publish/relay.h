/* relay.h: stores the QoS 1 and 2 messages of other JetStream domains for the sessions of this one.
 *
 * A publisher retries only for its own domain. So the server that receives the message over a leaf connection
 * writes it like a message of its own clients (writer.c), and the stream ignores the original. A clustered
 * leaf node does not relay for its hub, which sends to the stream's leader directly.
 *
 * The relay also stores copies of messages that a stream republishes, of mapped messages from a leaf link
 * without a forwarding queue, and of responses through a service import. A server without an MQTT listener
 * has a relay only for those, and creates it at an account's first copy.
 *
 * Owner thread: the first loop. Limits: at most 32 MiB wait in memory, and a message is retried for two
 * minutes after it has reached the head of the queue. Further messages are not relayed, and get only the
 * publisher's one attempt. Reaching either limit is logged. */
#ifndef MQTT_RELAY_H
#define MQTT_RELAY_H

#include "mqtt/delivery/edge.h"
#include "mqtt/core/core.h"

/* Sets a->relay, unless it is set. After an allocation failure it stays NULL, and the caller tries again
 * later. */
void mqtt_relay_start(struct mqtt_account *a, struct net_loop *l);
/* [any] Sets a->relay on a server that has no MQTT listener. */
void mqtt_relay_create_for_account(struct mqtt_account *a);
/* [any loop] Returns whether the account's relay will write the copy. If so, the copy's reply subject, if it
 * has one, later gets a PubAck. */
bool mqtt_relay_accept_copy(struct mqtt_account *a, struct net_loop *l, const struct mqtt_relay_copy *copy);
/* [any loop] For an account without a relay: publishes the copy with no retry, and delays the original's
 * PubAck until it is stored. Returns false and publishes nothing if this server cannot delay that PubAck. */
bool mqtt_relay_publish_without_retry(struct mqtt_account *a, struct delivery *d,
                                      const struct mqtt_relay_copy *copy);
/* Returns the number of messages that wait. `r` may be NULL. */
unsigned mqtt_relay_pending(const struct mqtt_relay *r);
/* Frees the relay after the loops have ended. `r` may be NULL. */
void mqtt_relay_free(struct mqtt_relay *r);

#endif
