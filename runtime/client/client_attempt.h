/* client_attempt.h: one authentication of a client. client_auth.c runs the check, and client_verdict.c acts
 * on its result. No other file includes this header, and all calls are made on the client's loop. */
#ifndef CLIENT_CLIENT_ATTEMPT_H
#define CLIENT_CLIENT_ATTEMPT_H

#include "client/client_private.h"

/* An authentication in progress. A password hash or signature is checked off the loop, so the client may have
 * closed when the check ends. */
struct auth_attempt {
    struct client *client; /* NULL after the client has closed. */
    struct net_loop *loop;
    struct auth auth;
    struct auth_request request; /* slices live in the client's options and nonce */
    bool from_verb;              /* The client sent another operation before any CONNECT. */
    bool first_connect;
    bool reload; /* The client is being checked again because the account table was replaced. */
    /* A connected client logs in again (client_login_again). It must stay in its account. */
    bool again;
    /* The attempt holds one of the RELOAD_CHECKS_MAX slots that limit the concurrent checks after a
     * reload. */
    bool reserved;
    bool fetched; /* A load of the client's account has been requested. */
    bool parked;  /* The connection's input is suspended (net_conn_park) until the attempt ends. */
    /* The login has been passed to the auth callout service, so it is not passed there again. */
    bool asked;
    const char *refusal; /* The auth callout service's reason for a refusal, or NULL. */
    bool overloaded;     /* The auth callout service, or an OIDC issuer, could not be queried. */
    unsigned key_waits;  /* How often the attempt has waited for the keys of an OIDC issuer. */
    int64_t began;       /* The monotonic time at which the attempt began. */
    /* The request to load the client's account from the resolver. */
    struct account_load_request wish;
    /* The attempt's place in the loop's queue of login checks and delays. */
    struct login_entry entry;
};

/* Fills in the request from the credentials that the client has sent so far. Its texts are valid until the
 * client sends another CONNECT. */
void client_fill_request(struct client *c, struct auth_request *req);
/* If no_auth_user or the certificate has selected the user, updates the options as if the CONNECT had named
 * that user. */
void client_fill_implicit_user(const struct auth *a, struct codec_connect *o);
/* Admits or closes the client after the check has ended. The caller still has to free `t`. */
void client_apply_auth_result(struct client *c, struct auth_attempt *t);
/* Applies the account's current limits and imports to a client whose login is still valid after the accounts
 * have changed. */
void client_apply_account_changes(struct client *c);
void client_refuse(struct client *c, const struct auth_request *req, enum close_reason why);

#endif
