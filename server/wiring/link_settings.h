/* link_settings.h: builds the keepalive, write deadline and certificate pins (struct link_settings) of
 * routes, gateways and leaf nodes from the options. The control thread calls both functions. */
#ifndef SERVER_LINK_SETTINGS_H
#define SERVER_LINK_SETTINGS_H

#include "client/host.h"
#include "server/config/options.h"

/* Replaces the host's settings, and retires the old ones through `r`. Ping settings apply to open connections
 * too, and write deadlines to new ones. Returns false on allocation failure, with nothing changed. */
bool link_settings_apply(struct client_host *h, const struct options *o, struct epoch_reader *r);
/* Frees the host's settings after the loops have ended. */
void link_settings_free(struct client_host *h);

#endif
