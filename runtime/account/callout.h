/* callout.h: a service that decides who comes in (docs/spec/accounts-auth.md, section 23).
 *
 * Configured for the whole server, or in operator mode by the token of an account. Here is what it says, whom
 * it is asked about, and what its answer is worth; client/client_callout.c does the asking. Pure. */
#ifndef ACCOUNT_CALLOUT_H
#define ACCOUNT_CALLOUT_H

#include "account/login.h"

#define CALLOUT_SUBJECT "$SYS.REQ.USER.AUTH"

struct callout_config {
    slice issuer;       /* account key that signs answers and users */
    slice account;      /* where the service is; empty: $G */
    slice xkey;         /* of the service: requests are sealed; empty: they are not */
    const slice *users; /* who are let in as they are: the service itself */
    size_t user_count;
    const slice *accounts; /* only these are asked about (configuration), or may be given (operator mode) */
    size_t account_count;
};

/* A copy in one block, to be freed; NULL when out of memory. */
struct callout_config *callout_copy(const struct callout_config *c);

/* Is the service asked about somebody who calls himself `name` (as monitoring shows him) and, as far as the
 * server itself goes, belongs to this account (NULL: he is refused)? *out says which service. */
bool callout_applies(const struct accounts *t, const struct account *bound, slice name,
                     struct callout_config *out);

/* Returns whether this user of this account is one of `auth_users`, in the service's account. */
bool callout_is_service(const struct accounts *t, const struct account *bound, slice name);

/* ---- the answer ---- */

struct callout_answer {
    struct jwt *response, *user; /* the second may be NULL */
    bool sealed;                 /* it came from who has the service's curve key */
    char reason[JWT_ERROR_MAX];  /* why it is none; empty: it is one */
    char user_fault[JWT_ERROR_MAX];
};

struct callout_asked {
    const struct callout_config *config;
    bool operator_mode;
    slice user;               /* the fresh key that the request was about */
    slice server;             /* this server's key */
    unsigned connection_type; /* one of ACCOUNT_CONN_* */
    const char *address;      /* that the connection comes from */
    struct jwt *presented;    /* the user JWT that the server has verified, or NULL */
    bool proxied;
    bool needs_proxy; /* its configured user does, whatever the service says */
    int64_t now;
    uint64_t seed; /* random */
};

/* [job] Opens and reads it. */
void callout_read(struct callout_answer *a, const struct callout_asked *asked,
                  const uint8_t own[CODEC_NKEY_KEY], slice body);

/* [online] What it is worth. LOGIN_OK: as login_judge; LOGIN_UNKNOWN: `wanted` must be fetched first; else
 * reason says why. */
enum login_verdict callout_judge(struct callout_answer *a, const struct callout_asked *asked,
                                 const struct accounts *t, struct login *out, struct account **account,
                                 struct permissions **perms, char wanted[CODEC_NKEY_PUBLIC + 1]);
void callout_answer_free(struct callout_answer *a);

#endif
