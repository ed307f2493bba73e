/* gateways.h: the connections to other clusters, as the options want them. */
#ifndef SERVER_GATEWAYS_H
#define SERVER_GATEWAYS_H

#include "fabric/gateway/gateways.h"
#include "server/process/identity.h"
#include "server/wiring/settings.h"

struct client_host;

static inline bool server_gateways_wanted(const struct options *o)
{
    return o->gateway.name.len > 0;
}
/* The options must outlive it. NULL with a sentence in err. */
struct gateways *server_gateways_open(const struct options *o, struct client_host *h,
                                      const struct server_identity *id, struct fabric *fabric,
                                      char err[SETTINGS_ERROR_MAX]);

#endif
