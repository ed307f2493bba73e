/* claimed.h: converts the accounts and permissions of JWTs to the structs that the configuration uses.
 *
 * So one table of accounts (accounts.h) serves both. The functions are pure.
 * Results point into the arena or into the JWTs, which must outlive them.
 * Facts: docs/spec/accounts-auth.md, 4.2 to 4.6, 16.1 and 17.4. */
#ifndef ACCOUNT_CLAIMED_H
#define ACCOUNT_CLAIMED_H

#include "account/callout.h"
#include "base/arena.h"
#include "identity/jwt.h"

struct claimed_world {
    /* Returns the JWT of an account, or NULL. The JWT stays valid as long as the arena. */
    const struct jwt *(*find)(void *ctx, slice account);
    void *ctx;
    const struct trust *trust;
    int64_t now; /* Unix seconds */
    /* Output: the next Unix second at which an activation or an account changes its validity, or 0 for
     * never. */
    int64_t next;
    struct arena *arena;
};

/* Converts an account JWT to *out. Returns false on allocation failure. An import that is not permitted is
 * kept here; the table of accounts gives it no effect. */
bool claimed_account(struct claimed_world *w, struct jwt *t, struct account_config *out);

/* Returns whether all mappings of the account JWT are valid. If not, `err` receives the reason. */
bool claimed_mappings_check(const struct jwt *t, char err[MAPPING_ERROR_MAX]);

/* Compiles the permissions of a JWT or a scope template. Returns NULL and sets *none if there are no rules,
 * so that everything is allowed. NULL without *none means an invalid rule. `seed` is random. */
struct permissions *claimed_permissions(const struct claim_permissions *p, enum callout_role role,
                                        uint64_t seed, bool *none);
/* Returns the relation of the user with the public key `user` to the account's auth callout service. Pass an
 * empty key for a user that the service has admitted. */
enum callout_role claimed_callout_role(const struct account_claims *a, slice user);
/* Marks new permissions, which may be NULL, if the user JWT has GRANTS_TAG. */
void claimed_mark_grants(struct permissions *p, const struct jwt *user);
bool claimed_has_rules(const struct claim_permissions *p);

#endif
