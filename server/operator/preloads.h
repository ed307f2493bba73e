/* preloads.h: loads preloaded accounts before their first login.
 *
 * A clustered JetStream server starts loading the accounts of `resolver_preload` at once, so that monitoring
 * lists them and their first requests do not wait. */
#ifndef SERVER_PRELOADS_H
#define SERVER_PRELOADS_H

#include "client/host.h"
#include "server/config/options.h"

/* [first loop] Starts those loads, and does nothing on other servers. It keeps no pointer into `o`. */
void preloads_begin(struct client_host *h, const struct options *o);

#endif
