/* peer_terms.h: the settings that routes, gateways and leaf nodes take from the server in the same way. The
 * functions are pure. */
#ifndef SERVER_PEER_TERMS_H
#define SERVER_PEER_TERMS_H

#include "client/host.h"
#include "fabric/link/link.h"
#include "server/config/options.h"

/* Returns the time in ns in which a peer must authenticate: `seconds` if that is positive, otherwise one
 * second more than the timeout of `tls`, or two seconds if `tls` is NULL. */
int64_t peer_auth_timeout(double seconds, const struct opt_tls *tls);

/* Returns the terms of a kind of link (PEER_ROUTES, PEER_GATEWAYS or PEER_LEAFS), without TLS, compression or
 * a payload limit. They point into the host. */
struct link_params peer_terms(struct client_host *h, unsigned kind, int64_t auth_timeout);

#endif
