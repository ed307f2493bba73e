/* tenant_demands.h: accounts that peers and JetStream assignments have named and that are not loaded.
 *
 * The set makes sure that one background request at a time is under way for an account, however many callers
 * name it, and that a failed request is repeated only after a pause (1 s, doubling up to 16 s). It retries
 * nothing by itself: an account that nobody names any more costs no further requests.
 *
 * Threads: any; a mutex guards the set. Limit: TENANT_DEMANDS_MAX names. A name that finds no room is
 * ignored, and its caller names it again later. Private to tenants.c and its neighbours. */
#ifndef SERVER_TENANT_DEMANDS_H
#define SERVER_TENANT_DEMANDS_H

#include "account/loader.h"

enum { TENANT_DEMANDS_MAX = 16384 };

struct tenant_demands;

/* `loader` gets the requests. Returns NULL on allocation failure. */
struct tenant_demands *tenant_demands_new(struct env *env, struct account_loader *loader);
/* Requests are made only while there is a loop for their outcomes; NULL stops them. */
void tenant_demands_run_on(struct tenant_demands *d, struct net_loop *loop);
void tenant_demands_free(struct tenant_demands *d); /* after the loops have ended; NULL is allowed */

/* Requests the account (a public key) unless a request is under way or has just failed. */
void tenant_demands_add(struct tenant_demands *d, slice account);
/* Returns whether the account was named recently, so that a JWT that arrives for it should be loaded. */
bool tenant_demands_has(struct tenant_demands *d, slice account);

#endif
