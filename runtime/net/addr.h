/* addr.h: the address that a host of the configuration means, and what an address says of itself. */
#ifndef NET_ADDR_H
#define NET_ADDR_H

#include "base/env.h"

#define NET_ADDR_TEXT INET6_ADDRSTRLEN

/* Where to listen for a host: an IPv4 or IPv6 address, perhaps with its zone, or a name. Of a name's
 * addresses the first IPv4 one is taken, else the first: `localhost` is 127.0.0.1 also where it means ::1,
 * too. Looks names up, so it may block. 0 or -errno: -ENOENT when nobody knows the name. */
int net_addr_to_listen(struct env *e, const char *host, uint16_t port, struct env_addr *out);

/* Is it an address, not a name? */
bool net_addr_is(const char *host);
uint16_t net_addr_port(const struct env_addr *a);
void net_addr_set_port(struct env_addr *a, uint16_t port);
/* Without port and zone; an IPv4 address that came through an IPv6 socket as IPv4. */
void net_addr_text(const struct env_addr *a, char text[NET_ADDR_TEXT]);

#endif
