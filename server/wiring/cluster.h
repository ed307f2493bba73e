/* cluster.h: builds the fabric and its routes (fabric/fabric.h) from the options, and applies reloads to
 * them. The control thread calls the functions that are not marked.
 *
 * Tests: scenarios_cluster, scenarios_fabric */
#ifndef SERVER_CLUSTER_H
#define SERVER_CLUSTER_H

#include "fabric/fabric.h"
#include "server/process/identity.h"
#include "server/wiring/settings.h"

struct client_host;
struct js_node;

/* Returns whether a cluster port is configured. As in the Go server, routes without one do not count. */
bool server_cluster_wanted(const struct options *o);
/* Creates the fabric, which the caller starts and frees. The options must outlive it. `js`, unless NULL, is
 * notified of servers that connect and disconnect. Returns NULL on failure, with a message in `err`, or an
 * empty one if it was logged. */
struct fabric *server_cluster_open(const struct options *o, struct client_host *h,
                                   const struct server_identity *id, struct js_node *js,
                                   char err[SETTINGS_ERROR_MAX]);

/* [first loop] Applies the cluster options that a reload may change, and logs failures. `tls` is the context
 * for routes that had none until now, or NULL; its reference is taken over. `urls` is NULL after an
 * allocation failure. */
void server_cluster_reload(struct fabric *f, const struct options *o, const struct client_places *urls,
                           struct net_tls_context *tls, struct log *log);

/* [any] Returns the "host:port" addresses at which clients reach this server, which listens on these ports.
 * They live in the arena, which the calling thread must own. The list of a port that is 0 is empty. */
struct client_places server_client_urls(const struct options *o, int port, int websocket_port,
                                        struct arena *a);

/* Returns `host` or, for 0.0.0.0 and ::, this machine's first address that is neither loopback nor
 * link-local, copied to the arena. The result is empty if there is none. */
slice server_reachable_host(slice host, struct arena *a);

#endif
