/* claims.h: serves the system account's requests that update, look up, list and delete account JWTs
 * (docs/spec/accounts-auth.md, 14.4, 14.6 and 15). It also fetches unknown accounts from other servers or an
 * account server, and keeps full resolvers in sync.
 *
 * The module runs on the first loop, and uses the resolver only in tasks of jwt_accounts.h. A lookup without
 * a reply ends after the resolver's timeout. At most 4,096 requests or 64 MiB are queued.
 *
 * Tests: client_js_resolvers, test_operator_sim */
#ifndef SERVER_CLAIMS_H
#define SERVER_CLAIMS_H

#include "delivery/internal_sub.h"
#include "server/config/server_info.h"
#include "server/operator/jwt_accounts.h"

struct claims;

/* [control thread] The arguments must outlive the result. */
struct claims *claims_new(struct client_host *host, struct server_info *info,
                          struct jwt_accounts *jwt_accounts);
/* [first loop] Starts serving. It subscribes only in operator mode with a system account. */
void claims_start(struct claims *c);
/* [any thread] Applies the resolver of the current settings on the first loop. If its kind has changed, the
 * lookups in progress fail. */
void claims_reloaded(struct claims *c);
/* [first loop] Unsubscribes, and fails the pending lookups. */
void claims_stop(struct claims *c);
/* Frees `c` after the loops have ended. NULL is allowed. */
void claims_free(struct claims *c);

#endif
