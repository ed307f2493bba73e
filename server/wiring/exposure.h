/* exposure.h: refuses peers with a public address on ports that are probably exposed by accident.
 *
 * These are the ports without a login and without a configured host (options.private_ports). The guard reads
 * the current settings, so a reload that adds users or a host applies to the next connection. Call the
 * functions on a connection loop.
 *
 * Tests: test_private_ports */
#ifndef SERVER_EXPOSURE_H
#define SERVER_EXPOSURE_H

#include "client/host.h"
#include "net/listener.h"
#include "server/config/options.h"

/* Returns the guard for a listener of this kind. The client_host must outlive the guard. */
struct net_guard exposure_listener_guard(struct client_host *, enum opt_port_kind);

/* Returns true if `address` is public, and then logs that the port refuses the peer. */
bool exposure_must_refuse_public_address(struct client_host *, enum opt_port_kind, const char *address);

#endif
