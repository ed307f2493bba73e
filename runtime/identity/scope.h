/* scope.h: computes the permissions of a user issued by a scoped signing key, by expanding the key's
 * template with the names and tags of the user and account (docs/spec/accounts-auth.md, 4.7 and 6.7).
 *
 * The functions are pure and may run on any thread. Results point into the arena or into the JWTs. */
#ifndef IDENTITY_SCOPE_H
#define IDENTITY_SCOPE_H

#include "base/arena.h"
#include "identity/jwt.h"

enum { SCOPE_RESULTS_MAX = 4096, SCOPE_ERROR_MAX = 512 }; /* subjects in one list; bytes of an error */

/* Returns whether the user JWT sets no permissions or limits of its own, as a scoped user must not. */
bool scope_is_bare(const struct jwt *user);

/* Expands `template` for this user into `*out`. An allow entry that names a missing tag is left out; if
 * that empties the allow list, everything is denied. Returns false with a message in `err` if a deny entry
 * names a missing tag, an operation is unknown, there are too many results, or an allocation fails. */
bool scope_expand(const struct claim_permissions *template, const struct jwt *user, const struct jwt *account,
                  struct arena *arena, struct claim_permissions *out, char err[SCOPE_ERROR_MAX]);

#endif
