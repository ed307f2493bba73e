/* token.h: the check of one bearer token (a signed JWT, RFC 7519) of a configured issuer.
 *
 *     oidc_issuer_of     [loop]  Is the text meant for one of the issuers? It trusts nothing.
 *     oidc_token_new     [loop]  Copies what the job needs.
 *     oidc_token_verify  [job]   Checks the header and the signature, and only then parses the claims.
 *     oidc_token_accept  [loop]  Checks the issuer, the audience and the times, and names the user.
 *
 * rules.h then finds the user's account and permissions. One thread uses a token at a time. No reason for a
 * refusal contains the token or its signature. */
#ifndef ACCOUNT_OIDC_TOKEN_H
#define ACCOUNT_OIDC_TOKEN_H

#include "account/oidc/document.h"
#include "account/oidc/keys.h"

struct oidc_token {
    /* Owns this struct. If arena_failed is true, a refusal was caused by an allocation failure. */
    struct arena *arena;
    const struct oidc_value *claims; /* NULL unless the signature is right */
    enum oidc_proof proof;           /* OIDC_PROVEN also if the check has ended before the signature */
    int64_t keys_time;               /* oidc_keys_time of the set that was used */
    char reason[OIDC_REASON_MAX];    /* The reason for a refusal. */
    /* After oidc_token_accept: */
    slice user;
    int64_t expires;   /* Unix seconds */
    bool only_expired; /* The token was refused for its `exp` alone, and `user` is set. */

    /* private */
    slice text, type;
    struct oidc_keys *keys;
    unsigned algorithms;
};

/* Returns the configured issuer that the text names, or NULL. It is lenient on purpose: a damaged token of an
 * issuer must be refused, and not be taken for a password. A text with the shape of a token that is too
 * long to be read counts as the first issuer's. `config` may be NULL. Does not allocate. */
const struct oidc_issuer *oidc_issuer_of(const struct oidc_config *config, slice text);

/* Returns the first part of the text that has the shape of any issuer's token, or an empty slice. */
slice oidc_find_token(slice text);

/* Takes the reference to `keys`, which may be NULL. Returns NULL on allocation failure. */
struct oidc_token *oidc_token_new(slice text, const struct oidc_issuer *issuer, struct oidc_keys *keys);
void oidc_token_free(struct oidc_token *t); /* NULL is allowed */

/* Sets `claims`, or `reason`. */
void oidc_token_verify(struct oidc_token *t);
/* Returns false with `reason` set, also for a token that was not verified. `now` is in Unix seconds. */
bool oidc_token_accept(struct oidc_token *t, const struct oidc_issuer *issuer, int64_t now);

/* Returns the claim of this name, which is one of the issuer's aliases or a top-level member, or NULL. */
const struct oidc_value *oidc_token_claim(const struct oidc_token *t, const struct oidc_issuer *issuer,
                                          slice name);
/* Sets `reason`, and returns false. */
__attribute__((format(printf, 2, 3))) bool oidc_token_refuse(struct oidc_token *t, const char *format, ...);

/* Returns whether the UTF-8 text has a control character, or U+FFFD, to which all invalid bytes decode. */
bool oidc_has_control(slice text);

#endif
