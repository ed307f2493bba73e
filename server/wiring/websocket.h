/* websocket.h: the port of the websocket block: its listener, and who comes out of a handshake.
 *
 * Everything but new and free happens on the first loop; connections live on all. */
#ifndef SERVER_WEBSOCKET_H
#define SERVER_WEBSOCKET_H

#include "server/wiring/settings.h"

struct websocket_server;

struct mqtt_host;
struct leaf_nodes;

/* NULL when out of memory. It looks at the host's settings for what holds; mqtt is NULL without an mqtt
 * block. */
struct websocket_server *websocket_server_new(struct client_host *h, struct mqtt_host *mqtt);
/* Listen where the block says; does nothing without a port. The port that was bound, 0 for none, or -1: it
 * could not, and has said so. */
int websocket_server_listen(struct websocket_server *s, const struct options *o);
/* Who takes leaf nodes; NULL: nobody. It lives until the loops are joined. */
void websocket_server_leafs(struct websocket_server *s, struct leaf_nodes *leafs);
void websocket_server_close(struct websocket_server *s);
/* When the loops are joined. */
void websocket_server_free(struct websocket_server *s);

/* What the door is told, made of options that outlive it; NULL: out of memory. */
struct websocket_door_config *websocket_config_new(const struct options *o, struct net_tls_context *tls);
void websocket_config_free(struct websocket_door_config *c); /* NULL is allowed */

#endif
