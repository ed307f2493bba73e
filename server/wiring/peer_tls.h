/* peer_tls.h: renews the TLS certificates of routes and gateways in a reload. Open connections stay, and new
 * ones use the new certificates. For leaf nodes see leaf_nodes_set_inbound. */
#ifndef SERVER_PEER_TLS_H
#define SERVER_PEER_TLS_H

#include "fabric/gateway/gateways.h"
#include "server/ocsp/ocsp.h"

struct peer_tls {
    struct ocsp *ocsp;
    struct log *log;
    struct fabric *fabric; /* The fabric and the gateways may each be NULL. */
    struct gateways *gateways;
};

/* [control thread] Renews the contexts whose options differ between `was` and `is`. A failure is logged and
 * keeps the old context. */
void peer_tls_renew(const struct peer_tls *p, const struct options *was, const struct options *is);

#endif
