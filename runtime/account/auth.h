/* auth.h: who is it? The checks of a CONNECT (docs/spec/accounts-auth.md, sections 5 to 8).
 *
 * In three steps, because a password hash takes 100 ms and must not run on a loop:
 *
 *     auth_begin   [loop, online]  verdict at once, or AUTH_WORK
 *     auth_work    [job]           bcrypt or a signature; touches only the struct auth
 *     auth_finish  [loop, online]  the verdict; AUTH_AGAIN when the table was replaced meanwhile, or when it
 * was the proxy's signature and the client's own check is to come
 *
 * The connection is parked between begin and finish. struct auth is the caller's memory (1 to 2 KiB; for
 * the time of the check only) and holds copies of what the job needs, so neither the connection's buffer nor
 * the table must stay. */
#ifndef ACCOUNT_AUTH_H
#define ACCOUNT_AUTH_H

#include "account/accounts.h"
#include "account/login.h"
#include "account/oidc/config.h"

enum {
    AUTH_HASH_MAX = 128,
    AUTH_PASSWORD_MAX = 72, /* of a candidate: bcrypt looks at no more */
    AUTH_NONCE_MAX = 32,
    AUTH_NOTE_MAX = 512,
    AUTH_OIDC_PREFIX = 16, /* bytes of the issuer's hash before an OIDC user's name */
};

struct cert_identity;   /* certmap.h */
struct oidc_key_source; /* oidc/keys.h */
struct oidc_token;      /* oidc/token.h */

/* Credentials of a listener of its own (websocket and mqtt blocks): with any of them, these count instead of
 * the server's user, password, token and no_auth_user. */
struct auth_own {
    bool on;
    slice user, password, token, no_auth_user;
};

/* What CONNECT and the transport say. */
struct auth_request {
    slice user, password, token, nkey, sig;
    slice jwt;                         /* operator mode: the user's token */
    const char *address;               /* that it comes from, of the connection */
    int64_t now;                       /* Unix seconds */
    uint64_t seed;                     /* random */
    const struct login *login;         /* it has come in by a token before, and is judged again; or NULL */
    slice nonce;                       /* that INFO carried */
    slice proxy_sig;                   /* of a proxy, over the nonce */
    char proxy[PROXY_KEY_TEXT];        /* whose signature has been verified before; empty: nobody's */
    unsigned connection_type;          /* one of ACCOUNT_CONN_* */
    bool tls_map;                      /* the listener has verify_and_map */
    const struct cert_identity *cert;  /* of the peer, when it showed one */
    const struct auth_own *own;        /* of the listener; NULL: it has none */
    struct oidc_key_source *oidc_keys; /* NULL: OIDC tokens are refused */
    bool only_oidc;  /* it has logged in with an OIDC token, so nothing else may keep it in */
    bool no_connect; /* another verb came first: only a no_auth_user with a password form helps */
};

/* Returns the name under which wrong guesses are counted. Beside a token, a client could vary it at will. */
static inline slice auth_guessed_name(const struct accounts *t, const struct auth_request *req)
{
    bool by_token =
        req->own != NULL && req->own->on ? req->own->token.len > 0 : accounts_single(t)->token.len > 0;
    return by_token ? SLICE_EMPTY : req->user;
}

enum auth_verdict {
    AUTH_OK,
    AUTH_REFUSED, /* -ERR 'Authorization Violation' */
    AUTH_WORK,    /* run auth_work in a job, then auth_finish */
    AUTH_AGAIN,   /* begin again */
    AUTH_FETCH,   /* auth.wanted is an account that the table has not: auth_finish again when it has */
};

enum auth_reason {
    AUTH_BY_CREDENTIALS,
    AUTH_PROXY_NOT_TRUSTED,
    AUTH_PROXY_REQUIRED,
    AUTH_REVOKED,
    AUTH_SIGNER, /* the key that signed its token counts no more: close without a word */
    AUTH_OIDC,   /* an OIDC token decides, so no auth callout may be asked; with AUTH_OK, too */
};

/* Why a login was refused, for the metrics. X(name, label) */
#define AUTH_REFUSALS(X)                       \
    X(AUTH_WRONG_CREDENTIALS, "credentials")   \
    X(AUTH_TOKEN_SIGNATURE, "token_signature") \
    X(AUTH_TOKEN_CLAIMS, "token_claims")       \
    X(AUTH_TOKEN_NO_RULE, "token_no_rule")     \
    X(AUTH_TOKEN_UNFIT, "token_unfit")         \
    X(AUTH_TOKEN_EXPIRED, "token_expired")     \
    X(AUTH_KEYS_UNAVAILABLE, "issuer_keys_unavailable")
#define AUTH_REFUSAL_NAME(name, label) name,
enum auth_refusal { AUTH_REFUSALS(AUTH_REFUSAL_NAME) AUTH_REFUSAL_KINDS };
#undef AUTH_REFUSAL_NAME

struct auth {
    enum auth_verdict verdict;
    enum auth_reason reason;   /* with AUTH_REFUSED */
    enum auth_refusal refusal; /* with AUTH_REFUSED */
    bool no_memory; /* with AUTH_REFUSED: an allocation has failed, so the credentials may be right */
    /* The trusted proxy that it came through, or empty. With AUTH_AGAIN, too: put it into the request. */
    char proxy[PROXY_KEY_TEXT];
    /* With AUTH_OK: */
    struct account *account; /* a reference of the caller's: account_bind it, then account_unref this one */
    struct permissions *permissions; /* a reference of the caller's; NULL: everything allowed */
    slice user; /* who it became: a configured name or nkey; empty for token and none. Until epoch_leave */
    struct rate_limit rate; /* of that configured user */
    bool no_auth;           /* became the no_auth_user */
    bool certificate;       /* is the user whom the certificate names */
    /* That user, or the no_auth_user: somebody whom CONNECT did not name. With AUTH_REFUSED, too. Until
     * epoch_leave; NULL: nobody. */
    const struct user *unnamed;
    bool has_secret;              /* The login has a password, token, JWT or signature to verify. */
    bool is_second;               /* The client has logged in with its user's second password. */
    bool sentinel;                /* it came in by the default sentinel's token */
    struct login login;           /* operator mode: the caller's, for login_drop */
    char wanted[NKEY_ID_MAX + 1]; /* with AUTH_FETCH */
    /* With AUTH_OIDC, when `debug` has the reason for a refusal: */
    struct auth_oidc {
        const struct oidc_issuer
            *stale;        /* whose newer keys might verify the token, until epoch_leave; or NULL */
        int64_t keys_time; /* of the keys that did not (oidc_keys_time) */
        bool unknown_key;  /* they lack the token's key */
        /* With AUTH_OK, `user` points here: a hash of the issuer, and the user's name. */
        char identity[AUTH_OIDC_PREFIX + OIDC_USER_MAX + 1];
    } oidc;
    /* For the log, empty when there is nothing to say; NUL-terminated. */
    char debug[AUTH_NOTE_MAX];
    char warning[AUTH_NOTE_MAX];

    /* private */
    struct proxies *proxies;
    uint64_t generation;
    const struct auth_request *request; /* of a token: must stay until the end */
    struct jwt *token;
    struct oidc_token *bearer;
    uint64_t bearer_keys; /* the fingerprint of the keys that verify it */
    size_t bearer_issuer;
    uint64_t bearer_lane;
    char *jwt_text;
    size_t token_text_len;
    const char *unproven;
    bool work_ok;
    uint8_t kind;
    char hash[2][AUTH_HASH_MAX]; /* the hashes of the first and the second password; either may be empty */
    char password[AUTH_PASSWORD_MAX + 1];
    size_t password_len;
    uint8_t *proof; /* owns the bytes of `key` and `sig` until the signature is verified */
    slice key, sig;
    bool is_leaf;
    uint8_t nonce[AUTH_NONCE_MAX];
    size_t nonce_len;
};

/* Returns the name of the user that an OIDC token has admitted, or an empty slice for any other login. */
static inline slice auth_oidc_user(const struct auth *a)
{
    return a->verdict == AUTH_OK && a->reason == AUTH_OIDC ? slice_from(a->user, AUTH_OIDC_PREFIX)
                                                           : SLICE_EMPTY;
}

/* [online] Returns whether an OIDC token decides about the request, so that no password is checked. */
bool auth_has_bearer(const struct accounts *t, const struct auth_request *req);

/* [loop, online] Begin; returns a->verdict. */
enum auth_verdict auth_begin(struct auth *a, const struct accounts *t, const struct auth_request *req,
                             struct epoch_reader *r);

/* The same where a listener has users of its own: who says to be `u` must prove it. NULL: there is no such
 * user. `u` is needed during the call only. */
enum auth_verdict auth_begin_as(struct auth *a, const struct accounts *t, const struct auth_request *req,
                                const struct user *u, struct epoch_reader *r);

/* The same where nobody has to say who it is, and everybody gets this account (NULL: nobody is let in): only
 * the proxy is looked at. */
enum auth_verdict auth_begin_open(struct auth *a, const struct accounts *t, const struct auth_request *req,
                                  struct account *account);

/* [job] The slow part. Pure: no clock, no I/O, no shared state. */
void auth_work(struct auth *a);
/* With AUTH_WORK: it is one signature, 0.06 ms, and a loop may do it itself now and then. */
bool auth_work_is_short(const struct auth *a);

enum { AUTH_DIGEST = 32 };
/* With AUTH_WORK: if the work is a password hash, stores a digest of the hash and the password, which is
 * equal for checks that must have the same result. Returns false for other work. */
bool auth_password_digest(const struct auth *a, uint8_t digest[AUTH_DIGEST]);
/* With AUTH_WORK: returns a number that is the same for the logins of one account. For a JWT it is derived
 * from the unverified issuer, so it may only decide whose turn it is. */
uint64_t auth_tenant(const struct auth *a);
/* Returns whether auth_work has found the password right. */
bool auth_work_passed(const struct auth *a);
/* Skips auth_work for credentials that were verified before. `is_second`: the second password matched. */
void auth_mark_already_verified(struct auth *a, bool is_second);

/* [loop, online] After the work. `t` is the current table. */
enum auth_verdict auth_finish(struct auth *a, const struct accounts *t, struct epoch_reader *r);

/* [loop] Drops what an AUTH_WORK, AUTH_FETCH or AUTH_OK holds when the connection is gone. */
void auth_cancel(struct auth *a, struct epoch_reader *r);

/* [job] Is it the password of that bcrypt hash? Takes 100 ms. */
bool auth_hash_matches(const char *hash, slice password);

/* Who the request says it is, for the log: `User "a"`, `Nkey "U..."`, `Token "[REDACTED]"`; `User "N/A"` (and
 * false) when it names nobody. NUL-terminated. */
bool auth_identity_text(const struct auth_request *req, char *to, size_t size);
/* "authentication error" with the identity that was sent, for the log (15.1); NUL-terminated. */
void auth_error_text(const struct auth_request *req, char *to, size_t size);

/* After AUTH_OK, returns the peer's authenticated user name. The name is never a secret: it is empty for a
 * token login and on a server without authentication. It lives as long as a->user and a->login. */
slice auth_verified_name(const struct auth *a, const struct accounts *t);

#endif
