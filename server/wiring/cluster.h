/* cluster.h: the connections to other servers, as the options want them. */
#ifndef SERVER_CLUSTER_H
#define SERVER_CLUSTER_H

#include "fabric/fabric.h"
#include "server/process/identity.h"
#include "server/wiring/settings.h"

struct client_host;
struct js_node;

/* Is there anything to listen for or to connect to? */
bool server_cluster_wanted(const struct options *o);
/* The options must outlive it. `js`, if there is one, hears of servers that come and go. NULL: err says why.
 */
struct fabric *server_cluster_open(const struct options *o, struct client_host *h,
                                   const struct server_identity *id, struct js_node *js,
                                   char err[SETTINGS_ERROR_MAX]);

/* [first loop] What a reload may change, as options_diff.c lets it. `tls`: for routes that had none until
 * now, with a reference that is taken over; or NULL. */
void server_cluster_reload(struct fabric *f, const struct options *o, struct net_tls_context *tls,
                           struct log *log);

/* [first loop] Where clients find this server that listens on `port`: in the arena. */
struct codec_json_strings server_client_urls(const struct options *o, uint16_t port, struct arena *a);
/* The same for WebSocket; port 0: there are none. */
struct codec_json_strings server_websocket_urls(const struct options *o, uint16_t port);

/* The host itself, or of 0.0.0.0 and :: the first address of this machine that others can reach; empty: none.
 */
slice server_reachable_host(slice host, struct arena *a);

#endif
