/* client.h: a client connection of the NATS protocol, from accept to close.
 *
 * A client belongs to the loop of its connection; all calls are made there. Other threads meet it only as the
 * target of subscriptions, through its outbox. Facts: docs/spec/client-protocol.md. */
#ifndef CLIENT_CLIENT_H
#define CLIENT_CLIENT_H

#include "client/host.h"

struct client;

/* Why a connection ended; the numbers and texts are Go's (section 21). */
enum close_reason {
    CLOSE_CLIENT = 1,
    CLOSE_AUTH_TIMEOUT,
    CLOSE_AUTH,
    CLOSE_TLS,
    CLOSE_SLOW_PENDING,
    CLOSE_SLOW_DEADLINE,
    CLOSE_WRITE,
    CLOSE_READ,
    CLOSE_PARSE,
    CLOSE_STALE,
    CLOSE_PROTOCOL,
    CLOSE_BAD_VERSION,
    CLOSE_WRONG_PORT,
    CLOSE_MAX_ACCOUNT_CONNS,
    CLOSE_MAX_CONNS,
    CLOSE_MAX_PAYLOAD,
    CLOSE_MAX_CONTROL_LINE,
    CLOSE_MAX_SUBS,
    CLOSE_DUPLICATE_ROUTE,
    CLOSE_ROUTE_REMOVED,
    CLOSE_SHUTDOWN,
    CLOSE_AUTH_EXPIRED,
    CLOSE_WRONG_GATEWAY,
    CLOSE_MISSING_ACCOUNT,
    CLOSE_REVOKED,
    CLOSE_INTERNAL,
    CLOSE_MSG_HEADER,
    CLOSE_NO_RESPONDERS_HEADERS,
    CLOSE_CLUSTER_NAME,
    CLOSE_DUPLICATE_LEAF,
    CLOSE_DUPLICATE_CLIENT_ID,
    CLOSE_DUPLICATE_SERVER_NAME,
    CLOSE_MIN_VERSION,
    CLOSE_CLUSTER_NAMES_IDENTICAL,
    CLOSE_KICKED,
    CLOSE_PROXY_NOT_TRUSTED,
    CLOSE_PROXY_REQUIRED,
};

/* "nats", "websocket", "mqtt" or "http". */
slice client_kind_text(enum client_kind kind);

/* "Client Closed" ...; "Unknown State" for other numbers. */
const char *close_reason_text(enum close_reason why);

/* [the loop that is to own it] Take over an accepted pipe. It answers to nobody: what can go wrong is logged.
 */
void client_accept(struct client_host *h, struct net_loop *l, struct env_pipe *pipe);
/* The same for a client in the server's own process. It has no address, and skips TLS and the PROXY header.
 */
void client_accept_in_process(struct client_host *h, struct net_loop *l, struct env_pipe *pipe);

struct websocket_upgrade;
struct websocket_request;
/* [from websocket_upgrade_host.open] A client of the NATS protocol over WebSocket. */
void client_accept_websocket(struct client_host *h, struct websocket_upgrade *d,
                             const struct websocket_request *r);

/* Close it: -ERR texts that lie in the outbox are still written where the reason allows. Idempotent. */
void client_close(struct client *c, enum close_reason why);

/* [loop] Call fn for each client of the loop that is not closing, until it returns false. It may close that
 * client. Connections of other kinds are passed over. */
void client_each(struct net_loop *l, bool (*fn)(struct client *c, void *ctx), void *ctx);

/* Tell a client that the server is in lame duck mode; false: it can not understand that. */
bool client_send_lame_duck(struct client *c);
uint64_t client_cid(const struct client *c);

/* After host->settings and host->accounts were replaced: apply the new limits, and authorise the client anew,
 * unless that has happened already: a loop may hear of the reload behind who came after it.
 * Who is no longer let in is closed; subscriptions that are no longer allowed are removed, and the client is
 * told. */
void client_reloaded(struct client *c);
/* Authenticates the client again if it has logged in with an OIDC token. */
void client_check_oidc_token(struct client *c);
/* Is its certificate (if it came with one) still pinned? */
bool client_check_pin(struct client *c);
/* Closes the client and returns false if a reload has removed the CA that signed its certificate. */
bool client_keep_open_if_ca_trusted(struct client *c);
/* Close it if there are more clients than max_connections, which was lowered. false: there are not. */
bool client_shed(struct client *c);
/* Its number (they grow) when it is logged in to the account of that id; 0: it is not. */
uint64_t client_number_in(const struct client *c, uint64_t account);
/* Close it when it is, for that account has too many. */
bool client_shed_by(struct client *c, uint64_t account);

/* For a client that the server is about to close. If its rate limit has held it within the last second, lifts
 * that limit and returns true: the caller then asks again later. */
bool client_flush_backlog(struct client *c);
/* For a client that the server is about to close: closes the connection after the reply to one of its next
 * requests. Returns true while the client may still wait for a reply, which takes less than a second.
 * The caller then asks again later. */
bool client_retire(struct client *c);
bool client_is_retiring(const struct client *c);
bool client_has_open_request(const struct client *c);

#endif
