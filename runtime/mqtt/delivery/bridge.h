/* bridge.h: routes the traffic of forwarding queues (forward.h) between a leaf cluster and its hub.
 *
 * A member of a leaf cluster passes nothing between its hub and its routes, and the leader of $MQTT_msgs may
 * have no connection to that hub. So each member offers its connection as a *bridge* while the hub's
 * $MQTT_msgs has a leader (mqtt/leaf/bridge.c). The cluster's leader chooses one bridge for each hub, and
 * both directions use it (mqtt/node/forward.c).
 *
 * A bridge's name is the hash of the hub's domain, and eight letters that identify its connection. The *site*
 * is the hash by which the hub knows this side. It differs between the clusters of a super-cluster that has
 * no domain, so the leader takes it from the bridge.
 *
 *   subject                            meaning
 *   $MQTT.bridges.<domain's hash>      The queue group <name><site><cluster> on it offers a bridge.
 *   $MQTT.<kind>._out.<name>.<rest>    The bridge sends it to the hub as $MQTT.<kind>.<rest>.
 *   $MQTT.sub._in.<name>.<rest>        The bridge gets it from the hub, and publishes it as $MQTT.sub.<rest>.
 *
 * Each hub without a domain, except the account's first, gets an *alias*: the hash of its cluster's or
 * server's name. The hub does not know its alias, so even a single server reaches it through a bridge. The
 * bridge rewrites the requests to the hub, and its name tells the leader which hub a request came from.
 *
 * Offers and `_out` subjects also cross a connection that extends a hub's JetStream, so the leader may run in
 * that hub (fabric/leaf/leaf_extension.c).
 *
 * A bridge also publishes the hub's queue requests in the cluster, with an `_out` reply subject.
 *
 * The functions that take a delivery run on its loop, online. The others are pure.
 *
 * Tests: test_mqtt_leaf_clusters */
#ifndef MQTT_DELIVERY_BRIDGE_H
#define MQTT_DELIVERY_BRIDGE_H

#include "mqtt/delivery/forward.h"

#define MQTT_BRIDGES "$MQTT.bridges."

enum {
    MQTT_BRIDGE_CLUSTER = 48,
    MQTT_BRIDGE_SUBJECT_MAX = 96 /* bytes */
};
enum mqtt_bridge_way { MQTT_BRIDGE_OUT, MQTT_BRIDGE_IN };

struct mqtt_bridge {
    char name[MQTT_BRIDGE_NAME]; /* The name begins with a zero byte if there is no bridge. */
    char site[MQTT_NAME_HASH];
    char cluster[MQTT_BRIDGE_CLUSTER]; /* the bridge's cluster name, truncated, for the queue's label */
    bool is_local;                     /* The bridge is a leaf connection of this server. */
};

/* Returns the bridge to use for the hub with this hash. It prefers the lowest `site` hash, then a connection
 * of this server, then the lowest `name`. `own` is the hash of this side's domain. */
struct mqtt_bridge mqtt_choose_bridge_to_hub(struct delivery *d, struct account *a,
                                             const char own[MQTT_NAME_HASH], const char hub[MQTT_NAME_HASH]);
/* Iterates over the hubs that have a bridge: sets `hub` to the next higher hash. Returns false at the end. */
bool mqtt_bridge_iterate_hubs(struct delivery *d, struct account *a, const char own[MQTT_NAME_HASH],
                              char hub[MQTT_NAME_HASH]);

/* Writes the subject under which a bridge forwards `subject`, and returns it. Returns an empty slice if the
 * subject is too long, or does not have the form $MQTT.<kind>.<rest>. */
slice mqtt_bridge_put_name_in_subject(slice subject, enum mqtt_bridge_way, const char name[MQTT_BRIDGE_NAME],
                                      char out[MQTT_BRIDGE_SUBJECT_MAX]);
/* Returns the name of the bridge that forwards the subject in this direction, or an empty slice. */
slice mqtt_bridge_name_in_subject(slice subject, enum mqtt_bridge_way);
/* Reverses mqtt_bridge_put_name_in_subject. Returns an empty slice if no bridge forwards the subject in this
 * direction. */
slice mqtt_bridge_unwrap(slice subject, enum mqtt_bridge_way, char out[MQTT_BRIDGE_SUBJECT_MAX]);

/* Returns the hash of the domain whose forwarding queue this request addresses, or else an empty slice. */
slice mqtt_domain_of_queue_request(slice subject, slice reply);

#endif
