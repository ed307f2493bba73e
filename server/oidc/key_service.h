/* key_service.h: keeps the keys of the configured OIDC issuers current.
 *
 * The first loop starts one job at a time for each issuer:
 *
 *     at the start, at a reload, and after each `refresh` interval;
 *     after a failure, with a pause that grows from 1 s to 30 s;
 *     for a token that the keys do not verify, at most every 10 s, or every second for a file.
 *
 * While fetches fail, the last keys stay in use. A reload keeps them too, unless it changes where they come
 * from. Fetched keys are also saved (saved_keys.h). A server without keys loads the saved ones when a fetch
 * fails, and drops them a day after they were fetched. Without issuers there is no timer and no job. The
 * control thread calls the functions that are not marked.
 *
 * Tests: client_js_oidc */
#ifndef SERVER_OIDC_KEY_SERVICE_H
#define SERVER_OIDC_KEY_SERVICE_H

#include "account/oidc/keys.h"
#include "base/log.h"
#include "net/loop.h"

/* Creates the service. After a reload it fetches the keys again, and if they have changed, the first loop
 * calls `keys_changed`. */
struct oidc_key_source *oidc_service_new(struct env *env, struct log *log, void (*keys_changed)(void *ctx),
                                         void *ctx);
/* Frees the service after the loops have ended. NULL is allowed. */
void oidc_service_free(struct oidc_key_source *service);

/* Follows a new configuration, which may be NULL and is not kept. `store_dir` may be empty. Call it before
 * the accounts table of that configuration is published. On allocation failure it logs an error, and the
 * issuer has no keys. */
void oidc_service_configure(struct oidc_key_source *service, const struct oidc_config *config,
                            slice store_dir);

/* [first loop] */
void oidc_service_start(struct oidc_key_source *service, struct net_loop *loop);
void oidc_service_stop(struct oidc_key_source *service);

struct oidc_issuer_status {
    slice issuer;
    size_t keys;
    uint64_t fetches; /* The number of completed fetches. */
    /* Why the last fetch has brought no usable keys. NULL if it has succeeded, or before the first fetch
     * completes. */
    const char *problem;
};

/* [any] Calls `visit` for each issuer, under the service's lock. The status lives during the call. */
void oidc_service_each(struct oidc_key_source *service,
                       void (*visit)(void *ctx, const struct oidc_issuer_status *status), void *ctx);

#endif
