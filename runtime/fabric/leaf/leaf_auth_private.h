/* leaf_auth_private.h: authenticates the CONNECT of an inbound leaf node. See docs/spec/fabric.md 5.4.
 * Private to this directory.
 *
 * A background job verifies a password hash or a signature while the connection is parked (reads no
 * input). All functions run on the connection's loop. */
#ifndef FABRIC_LEAF_AUTH_PRIVATE_H
#define FABRIC_LEAF_AUTH_PRIVATE_H

#include "account/auth.h"
#include "client/host.h"
#include "client/login_queue.h"
#include <midge/connect.h>

struct client_callout_result;
struct leaf;

/* The state of one authentication. It is kept after success, for reauthentication. */
struct leaf_check {
    struct leaf *leaf; /* NULL: the connection has closed */
    struct net_loop *loop;
    struct auth auth;
    struct auth_request request;
    struct account_load_request wish;
    struct login_entry entry;
    /* The auth callout service's result while it is being applied, or NULL. */
    const struct client_callout_result *answer;
    /* Whether an account load, and an auth callout, have been started. */
    bool fetched, asked;
    bool overloaded;                   /* the server was too busy to check the credentials */
    bool again;                        /* a reauthentication, which only keeps or closes the connection */
    struct codec_leaf_connect connect; /* Its strings are stored in `strings`. */
    uint8_t strings[];
};

/* [loop] Authenticates the peer, and takes ownership of `c`, whose `connect` the caller has parsed. At
 * once or later, it calls leaf_admit or refuses the connection. */
void leaf_authenticate(struct leaf *f, struct leaf_check *c);
/* [loop] Checks, after the accounts have changed, that the peer is still authorized for the same account.
 * Closes the connection if it is not. */
void leaf_reauthenticate(struct leaf *f);
/* [loop] Stores the identity in the peer's TLS certificate, if it sent one, for authentication. */
void leaf_store_certificate(struct leaf *f);
/* [loop] Cancels a pending check and frees the kept one. Call it when the connection closes. */
void leaf_auth_cancel(struct leaf *f);

#endif
