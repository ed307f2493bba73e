/* leaf.h: the MQTT handling of a leaf connection, apart from its permissions (fabric/leaf/leaf_rules.c).
 * These functions implement mqtt_hooks.leaf (mqtt/hooks.h). mqtt/delivery/edge.h defines the terms.
 *
 *   domains.c   the peer's domain or site, and the interest and messages that must stay on one side
 *   messages.c  MQTT's own messages in both directions, and the stored copies of mapped messages
 *   bridge.c    the forwarding queues of a leader on another server of the cluster
 *
 * Functions run on the connection's loop, online, unless they are marked [any].
 *
 * Tests: test_mqtt_forwarding, test_mqtt_leaf_clusters, test_mqtt_hubs_sim */
#ifndef MQTT_LEAF_LEAF_H
#define MQTT_LEAF_LEAF_H

#include "mqtt/hooks.h"

/* [any] Writes the hash by which the peer knows this side's domain or site. */
void leaf_mqtt_get_own_domain_hash(const struct leaf *, char hash[MQTT_NAME_HASH]);
/* [any] Writes the hash of the peer's domain or site. Returns false if it has none that differs from ours. */
bool leaf_mqtt_get_peer_domain_hash(const struct leaf *, char hash[MQTT_NAME_HASH]);
/* [any] Like leaf_mqtt_get_peer_domain_hash. For a hub without a domain it writes the hash of the empty
 * domain, and not the alias by which this side tells such hubs apart (mqtt/delivery/bridge.h). */
bool leaf_mqtt_get_unaliased_peer_hash(const struct leaf *, char hash[MQTT_NAME_HASH]);
/* [any] Returns whether the message must not travel to the peer. */
bool leaf_mqtt_must_drop(struct leaf *, struct delivery *, const struct origin *from, const struct message *);
/* Handles the peer's leader announcements and sync messages. Returns true if the message is consumed. */
bool leaf_mqtt_consume_hello_or_sync(struct leaf *, struct delivery *, struct origin *from, struct message *);

void leaf_bridge_withdraw_offer(struct leaf *);
/* Publishes a message from the hub in this cluster, where the leader of $MQTT_msgs receives it. Returns false
 * if the message is not addressed to this bridge. */
bool leaf_bridge_handle_hub_message(struct leaf *, struct delivery *, const struct message *);
/* [any] Returns whether the bridge advertises the subject to the hub, even without a local subscription. */
bool leaf_bridge_advertises(const struct leaf *, slice subject);

/* ---- hooks ---- */

void leaf_mqtt_write_handshake_hash(const struct leaf *, struct codec_out *out);
void leaf_mqtt_parse_peer_site(struct leaf *, slice json);
void leaf_mqtt_set_domain(struct leaf *, slice domain);
bool leaf_mqtt_is_either_end_site_cluster(const struct leaf *);
void leaf_mqtt_close(struct leaf *);
uint64_t leaf_mqtt_sub_count_to_advertise(const struct leaf *, slice subject, slice queue, uint64_t count);
bool leaf_mqtt_refuses_interest(struct leaf *, slice subject);
bool leaf_bridge_on_peer_interest_change(struct leaf *, slice subject, bool gained);
bool leaf_mqtt_try_send_to_peer(struct delivery *, struct origin *from, struct account *,
                                const struct delivery_frame *to, struct message *);
bool leaf_mqtt_authorize_inbound(struct leaf *, struct delivery *, struct origin *from, struct message *,
                                 struct placeholder *room);
bool leaf_mqtt_offer_to_bridge_or_relay(struct leaf *, struct delivery *, const struct origin *from,
                                        slice sent, const struct message *, char **reply);
bool leaf_mqtt_ack_mapped_and_check_copy(struct leaf *, struct delivery *, struct origin *from, slice sent,
                                         struct message *);
void leaf_mqtt_publish(struct leaf *, struct delivery *, struct origin *from, slice sent, struct message *,
                       bool lacks_copy);

#endif
