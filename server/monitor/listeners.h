/* listeners.h: the members of /varz about ports of their own. Facts: docs/spec/monitoring-events.md, 6.3 to
 * 6.5. */
#ifndef SERVER_MONITOR_LISTENERS_H
#define SERVER_MONITOR_LISTENERS_H

#include "client/host.h"
#include "server/config/options.h"
#include <midge/json.h>

void put_mqtt(struct codec_json_writer *w, const struct options *o, const struct client_settings *s);
/* `port`: that leaf nodes connect to now; 0: none. */
void put_leafnodes(struct codec_json_writer *w, const struct options *o, int port);
void put_websocket(struct codec_json_writer *w, const struct options *o, const struct client_settings *s);

/* [any] How long writes to other servers may take: those of the cluster, in the blocks of gateways and leaf
 * nodes, too, as the Go server has it. */
void put_cluster_deadlines(struct codec_json_writer *w, const struct options *o);

/* [any] The member tls_cert_not_after, if there is a certificate: of a listener for clients, and of one for
 * routes, gateways or leaf nodes. */
void put_expiry(struct codec_json_writer *w, const struct net_tls_context *tls);
void put_peer_expiry(struct codec_json_writer *w, const struct opt_tls *tls);

#endif
