/* leaf.h: what a leaf connection does for MQTT, apart from its permissions (fabric/leaf/leaf_rules.c). These
 * functions implement mqtt_hooks.leaf (mqtt/hooks.h). mqtt/delivery/edge.h defines the terms.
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
/* [any] Writes the hash of the peer's domain or site. Returns false unless the peer is in another one. */
bool leaf_mqtt_get_peer_domain_hash(const struct leaf *, char hash[MQTT_NAME_HASH]);
/* [any] Works like leaf_mqtt_get_peer_domain_hash, but writes the hub's real hash and never its alias. */
bool leaf_mqtt_get_peer_queue_address(const struct leaf *, char hash[MQTT_NAME_HASH]);
/* [any] Returns whether the message must not travel to the peer. */
bool leaf_mqtt_stops(struct leaf *, struct delivery *, const struct origin *from, const struct message *);
/* Learns the peer's domain from its authorized message. Returns true if the message is consumed. */
bool leaf_mqtt_take(struct leaf *, struct delivery *, struct origin *from, struct message *);

void leaf_bridge_withdraw(struct leaf *);
/* Publishes the peer's message for the cluster's leader. Returns false if it is not for the bridge. */
bool leaf_bridge_handle_hub_message(struct leaf *, struct delivery *, const struct message *);
/* [any] Returns whether the bridge has advertised the subject, which then needs no subscription. */
bool leaf_bridge_advertises(const struct leaf *, slice subject);

/* ---- hooks ---- */

void leaf_mqtt_put_site(const struct leaf *, struct codec_out *out);
void leaf_mqtt_parse_peer_site(struct leaf *, slice json);
void leaf_mqtt_set_domain(struct leaf *, slice domain);
bool leaf_mqtt_has_cluster_site(const struct leaf *);
void leaf_mqtt_close(struct leaf *);
uint64_t leaf_mqtt_interest_to_peer(const struct leaf *, slice subject, slice queue, uint64_t count);
bool leaf_mqtt_refuses_interest(struct leaf *, slice subject);
bool leaf_bridge_on_peer_interest_change(struct leaf *, slice subject, bool gained);
bool leaf_mqtt_send(struct delivery *, struct origin *from, struct account *, const struct delivery_frame *to,
                    struct message *);
bool leaf_mqtt_admit(struct leaf *, struct delivery *, struct origin *from, struct message *,
                     struct placeholder *room);
bool leaf_mqtt_offer_to_bridge_or_relay(struct leaf *, struct delivery *, const struct origin *from,
                                        slice sent, const struct message *, char **reply);
bool leaf_mqtt_after_subject_mapping(struct leaf *, struct delivery *, struct origin *from, slice sent,
                                     struct message *);
void leaf_mqtt_publish(struct leaf *, struct delivery *, struct origin *from, slice sent, struct message *,
                       bool lacks_copy);

#endif
