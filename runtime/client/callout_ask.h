/* callout_ask.h: asking the auth callout service about who wants to come in: a client, or a leaf node.
 *
 * [loop] One call asks, one call answers, on the loop of the connection. */
#ifndef CLIENT_CALLOUT_ASK_H
#define CLIENT_CALLOUT_ASK_H

#include "account/callout.h"
#include "client/host.h"
#include <midge/connect.h>

/* Whom it is about; everything lives during the call alone. */
struct callout_guest {
    struct client_host *host;
    struct net_loop *loop;
    slice kind, type, ip, user, nonce, mqtt_id;
    uint64_t id;
    unsigned connection_type;  /* one of ACCOUNT_CONN_* */
    const struct net_tls *tls; /* NULL: none */
    struct jwt *presented;     /* the user JWT that the server has verified, or NULL */
    const struct codec_connect *said;
    bool proxied;
    bool needs_proxy; /* its configured user does */
};

struct client_callout_result {
    enum login_verdict verdict; /* LOGIN_OK, or why not */
    const char *reason;         /* for who watches; may be empty */
    struct account *account;    /* that it joins, or (refused) the service's; not a reference */
    struct login login;         /* LOGIN_OK: the taker's, as are the permissions */
    struct permissions *permissions;
    bool overloaded; /* it is refused because this server is busy, so the client should retry */
    slice name;      /* that it goes by from now on, or empty */
};
typedef void (*client_callout_done)(void *ctx, struct client_callout_result *r);

/* `done` is called on the loop, once and later. false: the service can not be asked, and `done` is not
 * called. */
bool client_callout_begin(const struct callout_guest *g, const struct callout_config *config,
                          client_callout_done done, void *ctx);

#endif
