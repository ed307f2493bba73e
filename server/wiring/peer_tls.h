/* peer_tls.h: a reload renews the certificates by which servers know each other.
 *
 * What is connected stays as it is; who connects from then on sees the new ones. Leaf nodes have
 * leaf_nodes_set_door. */
#ifndef SERVER_PEER_TLS_H
#define SERVER_PEER_TLS_H

#include "fabric/gateway/gateways.h"
#include "server/ocsp/ocsp.h"

struct peer_tls {
    struct ocsp *ocsp;
    struct log *log;
    struct fabric *fabric; /* either may be NULL */
    struct gateways *gateways;
};

/* [the control thread] Where the options differ. What cannot be made is logged, and the old one stays. */
void peer_tls_renew(const struct peer_tls *p, const struct options *was, const struct options *is);

#endif
