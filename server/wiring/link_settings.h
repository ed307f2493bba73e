/* link_settings.h: builds the settings of routes, gateways and leaf nodes that a reload can change
 * (struct link_settings). The control thread calls both functions. */
#ifndef SERVER_LINK_SETTINGS_H
#define SERVER_LINK_SETTINGS_H

#include "client/host.h"

/* Replaces the link settings of `h`. The old ones are freed by epoch-based reclamation through `r`. */
void link_settings_apply(struct client_host *h, const struct client_settings *server, struct epoch_reader *r);
/* Frees the host's settings after the loops have ended. */
void link_settings_free(struct client_host *h);

#endif
