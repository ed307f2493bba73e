/* mqtt.h: the listener of the mqtt block, and the owner of the MQTT host (mqtt/mqtt.h). The control thread
 * calls the functions that are not marked. */
#ifndef SERVER_MQTT_H
#define SERVER_MQTT_H

#include "mqtt/mqtt.h"
#include "server/wiring/settings.h"

struct js_node;
struct mqtt_server;

/* Returns whether the options describe an edge server (mqtt/delivery/edge.h). */
bool mqtt_is_edge(const struct options *o);
/* Returns whether the server is an MQTT site: a named leaf node with MQTT's streams but no domain. */
bool mqtt_is_leaf_with_own_streams(const struct options *o);
/* Returns whether the server's cluster is an MQTT site: a leaf cluster with MQTT's streams but no domain. */
bool mqtt_is_leaf_cluster_with_own_streams(const struct options *o);
/* Returns whether the server has an mqtt block, or may have to relay the MQTT messages of other servers. */
bool mqtt_server_is_needed(const struct options *o);
/* Creates the MQTT server from the mqtt block, without listening yet. `jetstream` points to the server's
 * JetStream node pointer, which may be set later. */
struct mqtt_server *mqtt_server_new(struct client_host *h, const struct options *o,
                                    struct js_node *_Atomic const *jetstream);
/* [first loop] Starts listening. Returns the bound port, or -1 after logging a fatal error. */
int mqtt_server_listen(struct mqtt_server *s, const struct options *o);
/* [first loop] Closes the listener. Open connections stay. `s` may be NULL, here and in the next two. */
void mqtt_server_close(struct mqtt_server *s);
/* Applies reloaded options, which must stay valid until the next reload. */
void mqtt_server_reloaded(struct mqtt_server *s, const struct options *o);
/* Frees the listener and the host after the loops have ended. */
void mqtt_server_free(struct mqtt_server *s, struct epoch_reader *r);
/* [any] Returns the host, which lives as long as `s`. */
struct mqtt_host *mqtt_server_host(struct mqtt_server *s);

#endif
