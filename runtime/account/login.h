/* login.h: decides whether a user JWT may log in, and with which account, permissions and limits
 * (docs/spec/accounts-auth.md, 6.6 to 6.9, 16.2)
 *
 * The JWT's own signature and the nonce have been checked before, in a job (auth.h); this module makes the
 * checks that depend on the current accounts. They are repeated whenever the account's JWT changes. */
#ifndef ACCOUNT_LOGIN_H
#define ACCOUNT_LOGIN_H

#include "account/accounts.h"

enum { LOGIN_NOTE_MAX = 512 };

/* The result of a login with a JWT. It holds references; initialize it with {0}. */
struct login {
    struct jwt *user, *account;     /* The JWTs against which the login was checked. */
    int64_t subscriptions, payload; /* The connection's limits; -1 means no limit. */
    int64_t expires;                /* Unix seconds; 0: never */
    bool account_expires;           /* `expires` comes from the account's JWT, not the user's. */
    bool called_out;                /* An auth callout service issued the user JWT. */
    bool bearer; /* by its own claims or by its signing key's scope, the JWT alone is enough to log in */
    /* The JWT that a user of an account's auth callout presented, and the claims by which it was judged, or
     * NULL. The login lasts only while both JWTs are valid. */
    struct jwt *presented, *presented_account;
    /* The user name or NKey that the client sent before the configured auth callout admitted it, or NULL. It
     * is kept because a reload may require that user to connect through a proxy. */
    char *claimed;
    /* The fingerprint of the rule that admitted an OIDC token, or 0. Such a login has only this and
     * `expires`. */
    uint64_t oidc_rule;
};

struct login_ask {
    struct jwt *user;
    /* NULL if the client has signed the nonce; otherwise the reason why the signature is not accepted. */
    const char *unproven;
    unsigned connection_type;   /* one of ACCOUNT_CONN_* */
    const char *address;        /* The client's remote address. */
    bool proxied;               /* through a trusted proxy */
    int64_t now;                /* Unix seconds */
    uint64_t seed;              /* random */
    const struct login *before; /* The existing login that is being checked again, or NULL for a new login. */
    bool called_out;            /* an auth callout service issued the JWT: the user need not sign the nonce */
    struct jwt *presented;      /* with called_out: the JWT that the user has presented and proven, or NULL */
};

enum login_verdict {
    LOGIN_OK,
    LOGIN_UNKNOWN, /* the account is not loaded or has expired: fetch it and check again */
    LOGIN_REFUSED,
    LOGIN_NO_PROXY,
    LOGIN_REVOKED,
    LOGIN_SIGNER, /* The signing key of the existing login (`before`) was removed or has changed its scope. */
};

/* Returns the public key of the account that the user JWT belongs to. */
slice login_account(const struct jwt *user);
/* Returns what monitoring shows as the issuer of a login, which may be NULL. As in the Go server, that is the
 * name of the user's `account` after an auth callout without an operator. */
slice login_issuer_key(const struct login *, const struct account *account);

/* [online] Decides the login. On a refusal, `note` names the failed check and never contains a secret. On
 * LOGIN_OK, *account belongs to the table, and the caller owns *out and *perms (NULL if everything is
 * allowed). */
enum login_verdict login_judge(const struct login_ask *ask, const struct accounts *t, struct login *out,
                               struct account **account, struct permissions **perms,
                               char note[LOGIN_NOTE_MAX]);

/* Sets the limits from a JWT that an auth callout service issued. A limit that the JWT leaves out reads as 0;
 * services that never set limits rely on that meaning "none". */
void login_take_callout_limits(struct login *l, const struct claim_user_limits *limits);
void login_drop(struct login *l);

/* Returns the ACCOUNT_CONN_* bits for the names, in any letter case. An empty list gives all types. Unknown
 * names are skipped, so a list of only unknown names gives 0. */
unsigned login_connection_types(const struct codec_json_strings *names);
bool login_is_revoked(const struct claim_revocations *r, slice key, int64_t issued);

#endif
