/* peer_watch.h: how the connections to other servers are watched, as the options want it. Control thread. */
#ifndef SERVER_PEER_WATCH_H
#define SERVER_PEER_WATCH_H

#include "client/host.h"
#include "server/config/options.h"

/* Routes, gateways and leaf nodes follow these options: PINGs at once, deadlines of writes when they connect.
 * false without memory: all is as before. */
bool peer_watch_take(struct client_host *h, const struct options *o, struct epoch_reader *r);
/* When the loops are gone. */
void peer_watch_free(struct client_host *h);

#endif
