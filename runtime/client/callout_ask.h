/* callout_ask.h: sends the login of a client or a leaf node to the auth callout service.
 *
 * [loop] The request is made, and the result is delivered, on the connection's loop. */
#ifndef CLIENT_CALLOUT_ASK_H
#define CLIENT_CALLOUT_ASK_H

#include "account/callout.h"
#include "client/host.h"
#include <midge/connect.h>

/* The connection that wants to log in. All pointers need to be valid only during the call. */
struct callout_guest {
    struct client_host *host;
    struct net_loop *loop;
    slice kind, type, ip, user, nonce, mqtt_id;
    uint64_t id;
    unsigned connection_type;  /* one of ACCOUNT_CONN_* */
    const struct net_tls *tls; /* NULL: none */
    struct jwt *presented;     /* the user JWT that the server has verified, or NULL */
    /* The options of the connection's CONNECT. */
    const struct codec_connect *said;
    /* The connection came through a trusted proxy. */
    bool proxied;
    bool needs_proxy; /* The configured user requires a proxy. */
};

struct client_callout_result {
    enum login_verdict verdict; /* LOGIN_OK, or why not */
    const char *reason;         /* The reason for a refusal, for logs and events; may be empty. */
    /* The account that the connection joins, or the service's account after a refusal. It holds no
     * reference. */
    struct account *account;
    struct login login; /* With LOGIN_OK, the callback takes over the login and the permissions. */
    struct permissions *permissions;
    bool overloaded; /* it is refused because this server is busy, so the client should retry */
    slice name;      /* The user name that the connection has from now on, or empty. */
};
typedef void (*client_callout_done)(void *ctx, struct client_callout_result *r);

/* Sends the request. `done` is called exactly once, later, on the loop. Returns false, and never calls
 * `done`, if the request cannot be sent. */
bool client_callout_begin(const struct callout_guest *g, const struct callout_config *config,
                          client_callout_done done, void *ctx);

#endif
