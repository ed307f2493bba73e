/* trust.h: the operator keys that a server trusts, with its pinned accounts and default sentinel.
 *
 * A struct trust is built from the configuration and is reference-counted. It is immutable except for the
 * counter in trust_count.h, and any thread may use it. See docs/spec/accounts-auth.md, section 13. */
#ifndef IDENTITY_TRUST_H
#define IDENTITY_TRUST_H

#include "identity/jwt.h"

struct trust_config {
    struct jwt *const *operators; /* operator JWTs */
    size_t operator_count;
    const slice *keys; /* trusted public keys without a JWT */
    size_t key_count;
    const slice *pinned; /* the only accounts that may be used; NULL allows all */
    size_t pinned_count;
    slice system_account; /* is allowed even if `pinned` omits it */
    slice sentinel;       /* the user JWT for clients that present none; empty: they are refused */
    unsigned refused;     /* the bit set of algorithms (jwt.h) that no JWT may use */
};

struct trust;

/* Copies what it needs from `cfg` and returns one reference. Returns NULL with a message in `err` if the
 * sentinel is invalid or an allocation fails. */
struct trust *trust_new(const struct trust_config *cfg, char err[JWT_ERROR_MAX]);
struct trust *trust_ref(struct trust *t);
void trust_unref(struct trust *t); /* the last reference frees it; NULL is allowed */

/* Returns whether a trusted operator key has signed the JWT, even if that operator has expired. */
bool trust_operator_has_signed(const struct trust *t, const struct jwt *signed_jwt);
/* Like trust_operator_has_signed, but the key's operator must also be valid at `now`. Use it for new accounts
 * and logins, which an expired operator may not admit. Its existing ones continue. */
bool trust_valid_operator_has_signed(const struct trust *t, const struct jwt *signed_jwt, int64_t now);

/* Returns whether the key with this ID may sign users of the account. Sets *signer to its entry among the
 * signing keys, or to NULL. If the account or its operator is strict, the account's own key may not sign. */
bool trust_key_may_sign_users(const struct trust *t, const struct jwt *account, slice id,
                              const struct claim_signer **signer);
/* Returns whether a key of the account has signed the JWT `child`, and was allowed to. A scoped key may sign
 * only users. Sets *signer as trust_key_may_sign_users does. */
bool trust_account_key_has_signed(const struct trust *t, const struct jwt *account, const struct jwt *child,
                                  const struct claim_signer **signer);
/* Returns whether `account` is in the list of pinned accounts, or no such list is configured. */
bool trust_allows_account(const struct trust *t, slice account);
/* Returns the sentinel, borrowed from `t`, or NULL if there is none. */
struct jwt *trust_sentinel(const struct trust *t);
/* Returns the sentinel's text, which lives as long as `t`, or an empty slice. */
slice trust_sentinel_text(const struct trust *t);

/* Returns NULL if the account JWT has a trusted issuer, has valid claims and is valid at `now` (Unix
 * seconds). Otherwise returns a static text with the reason. */
const char *trust_account_fault(const struct trust *t, const struct jwt *account, int64_t now);

#endif
