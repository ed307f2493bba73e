/* claimed.h: accounts and permissions as tokens describe them, in the form that configuration has.
 *
 * So one table of accounts (accounts.h) serves both. The functions are pure.
 * Results lie in the arena or in the tokens, which must stay as long.
 * Facts: docs/spec/accounts-auth.md, 4.2 to 4.6, 16.1 and 17.4. */
#ifndef ACCOUNT_CLAIMED_H
#define ACCOUNT_CLAIMED_H

#include "account/accounts.h"
#include "base/arena.h"
#include "identity/jwt.h"

struct claimed_world {
    /* The token of an account, or NULL; good as long as the arena. */
    const struct jwt *(*find)(void *ctx, slice account);
    void *ctx;
    int64_t now;  /* Unix seconds */
    int64_t next; /* out: the second after which an activation has run out; 0: none will */
    struct arena *arena;
};

/* false when out of memory. What an import lacks to be permitted is left to the table: it has no effect. */
bool claimed_account(struct claimed_world *w, struct jwt *t, struct account_config *out);

/* Do its mappings make sense? Else the reason, in err. */
bool claimed_mappings_check(const struct jwt *t, char err[MAPPING_ERROR_MAX]);

/* The rules of a token or template, compiled; *none: there are none, everything is allowed. NULL and !*none:
 * one of them makes no sense, or there is no memory. `seed` is random. With the auth callout service in the
 * same account nobody may ask that one. */
struct permissions *claimed_permissions(const struct claim_permissions *p, bool with_service, uint64_t seed,
                                        bool *none);
/* Marks new permissions, which may be NULL, if the user JWT has GRANTS_TAG. */
void claimed_mark_grants(struct permissions *p, const struct jwt *user);
bool claimed_has_rules(const struct claim_permissions *p);

#endif
