/* websocket.h: the listener of the websocket block. After the upgrade it hands each connection to the client,
 * MQTT or leaf node module, on the connection's own loop. The control thread calls the functions that are not
 * marked. */
#ifndef SERVER_WEBSOCKET_H
#define SERVER_WEBSOCKET_H

#include "server/wiring/settings.h"

struct websocket_server;

struct mqtt_host;
struct leaf_nodes;

/* Creates the server, without listening yet. Each upgrade uses the current settings of `h`. `mqtt` is NULL
 * without an mqtt block. */
struct websocket_server *websocket_server_new(struct client_host *h, struct mqtt_host *mqtt);
/* [first loop] Starts listening. Returns the bound port, 0 if none is configured, or -1 after logging a fatal
 * error. */
int websocket_server_listen(struct websocket_server *s, const struct options *o);
/* [first loop] Sets the module that accepts leaf nodes, which must outlive the loops. NULL refuses them. */
void websocket_server_leafs(struct websocket_server *s, struct leaf_nodes *leafs);
/* [first loop] Closes the listener. Open connections stay. */
void websocket_server_close(struct websocket_server *s);
/* [first loop] Like websocket_server_close, but first accepts the connections in the kernel's accept queue.
 * Closing would reset them, although they may have sent a request. */
void websocket_server_drain(struct websocket_server *s);
/* Frees the server after the loops have ended. NULL is allowed. */
void websocket_server_free(struct websocket_server *s);

/* Builds the configuration of the upgrade, which borrows strings from `o`, and takes over the reference to
 * `tls` (NULL: no TLS). Returns NULL on allocation failure; the caller then keeps that reference. */
struct websocket_upgrade_config *websocket_config_new(const struct options *o, struct net_tls_context *tls);
/* Frees the configuration and drops its TLS context. NULL is allowed. */
void websocket_config_free(struct websocket_upgrade_config *c);

#endif
