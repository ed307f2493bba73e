/* addr.h: resolves the host names of the configuration, and reads and formats socket addresses.
 *
 * Tests: test_net_addr */
#ifndef NET_ADDR_H
#define NET_ADDR_H

#include "base/env.h"

#define NET_ADDR_TEXT INET6_ADDRSTRLEN

/* Sets `*out` to the listen address for a host: an IPv4 or IPv6 address, perhaps with its zone, or a name.
 * For a name, the first IPv4 address is used, or else the first address. So `localhost` is 127.0.0.1 even
 * where it also means ::1. The lookup may block. Returns 0 or -errno, with -ENOENT for an unknown name. */
int net_addr_to_listen(struct env *e, const char *host, uint16_t port, struct env_addr *out);

/* Returns true if `host` is an IPv4 or IPv6 address rather than a name. */
bool net_addr_is_literal(const char *host);
uint16_t net_addr_port(const struct env_addr *a);
void net_addr_set_port(struct env_addr *a, uint16_t port);
/* Formats the address without port and zone. An IPv4-mapped IPv6 address is written as IPv4. */
void net_addr_text(const struct env_addr *a, char text[NET_ADDR_TEXT]);

#endif
