/* gateways.h: builds the gateways (fabric/gateway/gateways.h) from the options, on the control thread. */
#ifndef SERVER_GATEWAYS_H
#define SERVER_GATEWAYS_H

#include "fabric/gateway/gateways.h"
#include "server/process/identity.h"
#include "server/wiring/settings.h"

struct client_host;

/* Returns whether a gateway is configured. */
static inline bool server_gateways_wanted(const struct options *o)
{
    return o->gateway.name.len > 0;
}
/* Creates the gateways and attaches them to the fabric. The caller starts and frees them, and the options
 * must outlive them. Returns NULL on failure, with a message in `err`, or an empty one if it was logged. */
struct gateways *server_gateways_open(const struct options *o, struct client_host *h,
                                      const struct server_identity *id, struct fabric *fabric,
                                      char err[SETTINGS_ERROR_MAX]);

#endif
