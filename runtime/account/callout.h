/* callout.h: auth callout, in which an external service authorizes logins (docs/spec/accounts-auth.md,
 * section 23).
 *
 * The service is configured for the whole server, or in operator mode by an account's JWT. This module holds
 * the configuration, decides which logins go to the service, and validates its response.
 * client/client_callout.c sends the requests. The functions are pure. */
#ifndef ACCOUNT_CALLOUT_H
#define ACCOUNT_CALLOUT_H

#include "account/login.h"

#define CALLOUT_SUBJECT "$SYS.REQ.USER.AUTH"
#define CALLOUT_INBOX   "$SYS._INBOX." /* The service's responses go to subjects with this prefix. */

/* The relation of a user to the auth callout service of its account. */
enum callout_role {
    CALLOUT_ELSEWHERE, /* The account has no auth callout service. */
    CALLOUT_SERVICE,   /* The user runs the service: it may receive and answer requests, but not send them. */
    CALLOUT_GUEST,     /* Any other user. It may not send or receive callout requests and responses. */
};

struct callout_config {
    slice issuer;  /* account key that signs answers and users */
    slice account; /* The account in which the service runs. Empty means $G. */
    /* The service's curve key, for which requests are encrypted. Empty means no encryption. */
    slice xkey;
    const slice *users; /* The users that bypass the callout: those of the service itself. */
    size_t user_count;
    /* In a configuration, the only accounts whose users go to the service. In operator mode, the accounts
     * that the service may assign. */
    const slice *accounts;
    size_t account_count;
};

/* Returns a deep copy in one allocation, which the caller frees. */
struct callout_config *callout_copy(const struct callout_config *c);

/* Returns whether a login must go to a callout service, and stores that service's configuration in *out.
 * `name` is the user's name as monitoring shows it. `bound` is the account that the server's own
 * authentication gave the user, or NULL if that refused the user. */
bool callout_applies(const struct accounts *t, const struct account *bound, slice name,
                     struct callout_config *out);

/* Returns whether this user of this account is one of `auth_users`, in the service's account. */
bool callout_is_service(const struct accounts *t, const struct account *bound, slice name);

/* Adds the deny entries of the role to *config. Returns the memory that the lists then point into, which the
 * caller frees. */
void *callout_add_deny_entries(struct permissions_config *config, enum callout_role role);

/* Returns the algorithm with which the server signs its requests to this service. That is Ed25519 if it is
 * allowed and the service's keys are not ML-DSA keys, and otherwise the lowest allowed level of ML-DSA. */
enum nkey_alg callout_signing_algorithm(const struct accounts *t, const struct callout_config *c);

/* ---- the response ---- */

struct callout_answer {
    struct jwt *response, *user; /* `user` may be NULL. */
    char reason[JWT_ERROR_MAX];  /* The reason why the response was rejected, or empty. */
    /* Why the user JWT inside the response could not be read. */
    char user_fault[JWT_ERROR_MAX];
};

struct callout_asked {
    const struct callout_config *config;
    bool operator_mode;
    slice user;               /* The one-time user nkey that was generated for the request. */
    slice server;             /* this server's key */
    unsigned connection_type; /* one of ACCOUNT_CONN_* */
    const char *address;      /* The connection's remote address. */
    const char *claimed;      /* The name or nkey under which the connection has asked to log in. */
    struct jwt *presented;    /* the user JWT that the server has verified, or NULL */
    bool proxied;
    bool needs_proxy; /* The configured user requires a proxy, whatever the service replies. */
    int64_t now;
    uint64_t seed; /* random */
};

/* [job] Decrypts and parses the response. A failure is recorded in a->reason. */
void callout_read(struct callout_answer *a, const struct callout_asked *asked,
                  const uint8_t own[CODEC_NKEY_KEY], slice body);

/* [online] Validates the response and decides the login. LOGIN_OK sets the outputs as login_judge does.
 * LOGIN_UNKNOWN means that the account named in `wanted` must be fetched first. For other results, a->reason
 * has the cause. */
enum login_verdict callout_judge(struct callout_answer *a, const struct callout_asked *asked,
                                 const struct accounts *t, struct login *out, struct account **account,
                                 struct permissions **perms, char wanted[NKEY_ID_MAX + 1]);
void callout_answer_free(struct callout_answer *a);

#endif
