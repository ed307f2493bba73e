/* exposure.h: keeps peers with a public address off the ports that are open by accident.
 *
 * A port is *private* if it has no login and no listen host is configured (options.private_ports). The guard
 * reads the current settings, so a reload that adds users or writes the host applies to the next peer. Call
 * the functions on a connection loop.
 *
 * Tests: test_private_ports */
#ifndef SERVER_EXPOSURE_H
#define SERVER_EXPOSURE_H

#include "client/host.h"
#include "net/listener.h"
#include "server/config/options.h"

/* The guard keeps the pointer to the client_host. */
struct net_guard exposure_listener_guard(struct client_host *, enum opt_port_kind);

/* Returns true if `address` is public, and then logs that the port refuses the peer. */
bool exposure_must_refuse_public_address(struct client_host *, enum opt_port_kind, const char *address);

#endif
