/* tls_dial.h: TLS to a server that was dialled by IP address, and whose cluster is also known by a host name.
 *
 * Servers advertise their addresses, but their certificates often have only the name. The certificate may
 * have either. The connection's loop calls these functions, which copy their strings. */
#ifndef NET_TLS_DIAL_H
#define NET_TLS_DIAL_H

#include "net/conn.h"
#include "net/tls.h"

/* Works like net_conn_tls_dial for `name`, and also accepts a certificate for `address`. */
void net_conn_tls_dial_address(struct net_conn *c, struct net_tls_context *ctx, slice first, const char *name,
                               const char *address);

/* Makes a client session also accept a certificate for `address`. The handshake must not have begun. */
void net_tls_allow_address(struct net_tls *t, const char *address);

#endif
