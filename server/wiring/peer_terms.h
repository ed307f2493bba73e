/* peer_terms.h: the settings that routes, gateways and leaf nodes take from the server in the same way. The
 * function is pure. */
#ifndef SERVER_PEER_TERMS_H
#define SERVER_PEER_TERMS_H

#include "client/host.h"
#include "fabric/link/link.h"
#include "server/config/options.h"

/* Returns the parameters of a kind of link (PEER_ROUTES, PEER_GATEWAYS or PEER_LEAFS), without TLS or
 * compression. They point into the host. */
struct link_params peer_terms(struct client_host *h, unsigned kind);

#endif
