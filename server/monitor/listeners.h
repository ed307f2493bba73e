/* listeners.h: writes the members of /varz that describe the MQTT, leaf node and WebSocket listeners. Each
 * function appends to an open object, keeps no state, and may run on any thread. See
 * docs/spec/monitoring-events.md, 6.3 to 6.5. */
#ifndef SERVER_MONITOR_LISTENERS_H
#define SERVER_MONITOR_LISTENERS_H

#include "client/host.h"
#include "server/config/options.h"
#include <midge/json.h>

/* Writes the member `mqtt`. */
void put_mqtt(struct codec_json_writer *w, const struct options *o, const struct client_settings *s);
/* Writes the member `leaf`. `port` is the bound leaf node port, or 0 if there is none. */
void put_leafnodes(struct codec_json_writer *w, const struct options *o, int port);
/* Writes the member `websocket`. */
void put_websocket(struct codec_json_writer *w, const struct options *o, const struct client_settings *s);

/* Writes the cluster's write_deadline and write_timeout, if they are set. The Go server shows these for
 * gateways and leaf nodes too. */
void put_cluster_deadlines(struct codec_json_writer *w, const struct options *o);

/* Writes midge_tls_cert_not_after, if the configuration has certificates. */
void put_earliest_expiry(struct codec_json_writer *w, const struct options *o);
/* These write tls_cert_not_after, from the context of a client listener or from the options of routes,
 * gateways or leaf nodes. They write nothing without a certificate; `tls` may be NULL. */
void put_expiry(struct codec_json_writer *w, const struct net_tls_context *tls);
void put_peer_expiry(struct codec_json_writer *w, const struct opt_tls *tls);

#endif
