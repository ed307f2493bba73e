/* claims.h: tokens of accounts over the system account: brought, asked for, listed, deleted, and kept alike
 * on all servers (docs/spec/accounts-auth.md, 14.4, 14.6 and 15).
 *
 * Everything here runs on the first loop; what touches the resolver is a task of tenants.h. A lookup that
 * nobody answers ends after the resolver's timeout. Limits: the letterbox's. */
#ifndef SERVER_CLAIMS_H
#define SERVER_CLAIMS_H

#include "delivery/letters.h"
#include "server/system/server_info.h"
#include "server/operator/tenants.h"

struct claims;

/* NULL when out of memory. */
struct claims *claims_new(struct client_host *host, struct server_info *info, struct tenants *tenants);
/* [first loop] Subscribes, in operator mode with a system account. */
void claims_start(struct claims *c);
/* [any thread] Applies the resolver of the current settings on the first loop. If its kind has changed, the
 * lookups in progress fail. */
void claims_reloaded(struct claims *c);
void claims_stop(struct claims *c);
void claims_free(struct claims *c); /* when the loops have ended; NULL is fine */

#endif
