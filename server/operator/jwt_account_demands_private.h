/* jwt_account_demands_private.h: the accounts that peers or JetStream assignments refer to, but that are not
 * loaded. Private to this directory.
 *
 * The set keeps at most one background load in flight for an account, however many callers demand it, and
 * repeats a failed load only after a backoff (1 s, doubling up to 16 s). It retries nothing by itself, so an
 * account that is no longer demanded costs no further requests.
 *
 * Any thread may call the functions; a mutex guards the set. It holds at most JWT_ACCOUNT_DEMANDS_MAX
 * accounts. A further one is ignored, and its caller must demand it again later. */
#ifndef SERVER_JWT_ACCOUNT_DEMANDS_PRIVATE_H
#define SERVER_JWT_ACCOUNT_DEMANDS_PRIVATE_H

#include "account/loader.h"

enum { JWT_ACCOUNT_DEMANDS_MAX = 16384 };

struct jwt_account_demands;

/* Creates an empty set of accounts to load, which sends its requests to `loader`. */
struct jwt_account_demands *jwt_account_demands_new(struct env *env, struct account_loader *loader);
/* Sets the loop on which loads complete. While that is NULL, demands are ignored. */
void jwt_account_demands_run_on(struct jwt_account_demands *d, struct net_loop *loop);
/* Frees the set after the loops have ended. NULL is allowed. */
void jwt_account_demands_free(struct jwt_account_demands *d);

/* Starts loading the account (a public key), unless a load is in flight or has just failed. */
void jwt_account_demands_add(struct jwt_account_demands *d, slice account);
/* Returns whether the account was demanded recently, so that a JWT that arrives for it should be loaded. */
bool jwt_account_demands_has(struct jwt_account_demands *d, slice account);
/* Returns whether the account is demanded, and its last completed load found no usable JWT. */
bool jwt_account_demands_is_missing(struct jwt_account_demands *d, slice account);

#endif
