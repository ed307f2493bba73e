/* peer_auth.h: authenticates the CONNECT of an inbound route or gateway, by its TLS certificate if so
 * configured, otherwise by user and password. See docs/spec/fabric.md 3.3 and 4.3.
 *
 * A background job verifies a bcrypt password while the connection is parked (reads no input). If the job
 * queue is full, the peer is refused and will reconnect. All functions run on the connection's loop. */
#ifndef FABRIC_PEER_AUTH_H
#define FABRIC_PEER_AUTH_H

#include "client/login_queue.h"
#include "fabric/link/link.h"
#include <midge/connect.h>

enum { PEER_HASH_MAX = 128 };

/* One authentication in progress. peer_authenticate allocates it, and it is freed after `on_result` returns.
 */
struct peer_check {
    struct link *link; /* NULL: the connection has closed */
    struct net_loop *loop;
    struct login_entry delay;
    /* the credentials are accepted so far */
    bool welcome;
    char hash[PEER_HASH_MAX]; /* if not empty, a bcrypt hash that the password must also match */
    void (*on_result)(struct link *l, const struct codec_route_connect *c, bool welcome);
    struct codec_route_connect connect; /* its strings follow */
    uint8_t strings[];
};

/* Compares the CONNECT with the required login `asked`, and sets `welcome` and `hash`. `asked` is used
 * only during the call. */
void peer_check_login(struct peer_check *c, const struct peer_login *asked);

/* Parses the CONNECT in `json` and authenticates it. `check_login` is called at once and must call
 * peer_check_login. `on_result` receives the result, at once or after a pool job; its CONNECT is valid only
 * during the call. On invalid JSON the link is closed and neither callback runs. */
void peer_authenticate(struct link *l, slice json, void (*check_login)(struct link *l, struct peer_check *c),
                       void (*on_result)(struct link *l, const struct codec_route_connect *c, bool welcome));
/* Cancels a pending check when the connection closes, so that `on_result` is not called. */
void peer_auth_cancel(struct link *l);

#endif
