/* upgrade.h: a connection to the WebSocket port before its upgrade. It performs the TLS handshake and reads
 * one or more HTTP requests.
 *
 * The connection belongs to its loop and frees itself. For a valid upgrade request it calls `open`, which
 * creates a client, leaf node or MQTT connection that takes over the socket with websocket_upgrade_complete.
 * A POST goes to `open` too if the listener takes them (http/http_publish.h).
 * An invalid request is logged and gets an HTTP error. A listener with a site (site.h) also serves its files.
 * With keep-alive, another request may follow an error or a file.
 *
 * Limits: a request head has at most 64 KiB, and the upgrade must complete within the configured timeout. */
#ifndef WEBSOCKET_UPGRADE_H
#define WEBSOCKET_UPGRADE_H

#include "base/log.h"
#include "net/tls.h"
#include "websocket/handshake.h"

#define WEBSOCKET_UPGRADE_TIMEOUT_NS INT64_C(60000000000)

struct websocket_upgrade;

/* How this server is connected to other servers that may have the stream for a POST's subject. */
enum websocket_peers { WEBSOCKET_NO_PEERS, WEBSOCKET_CLUSTER_PEERS, WEBSOCKET_LEAF_PEERS };

struct websocket_upgrade_config {
    struct websocket_settings s;
    struct net_tls_context *tls; /* NULL: none */
    int64_t timeout;             /* ns from accept to upgrade; 0: WEBSOCKET_UPGRADE_TIMEOUT_NS */
    enum websocket_peers peers;
};

/* The server's callbacks and state. The struct must outlive all its connections. */
struct websocket_upgrade_host {
    struct log *log;
    /* [the connection's loop] Returns the current configuration, which must stay valid for this turn of the
     * loop. */
    const struct websocket_upgrade_config *(*config)(void *ctx);
    /* [the connection's loop] Handles a valid upgrade request. The connection is closed unless the callback
     * calls websocket_upgrade_complete successfully. `d` and `r` are valid only during the call. */
    void (*open)(void *ctx, struct websocket_upgrade *d, const struct websocket_request *r);
    /* [the connection's loop] Returns true if the error text repeats an earlier one from the same address,
     * and has been counted instead. The caller then does not log it. */
    bool (*repeats)(void *ctx, const char *address, slice text);
    void *ctx;
    struct websocket_loop **loops; /* one slot per loop index, filled on first use; the host frees them */
};

/* [loop l] Creates a connection that takes ownership of an accepted pipe. A failure is logged and closes the
 * pipe. */
void websocket_accept(const struct websocket_upgrade_host *h, struct net_loop *l, struct env_pipe *pipe);

/* Call this only from the `open` callback. */
void websocket_upgrade_format_peer_address(const struct websocket_upgrade *d, char text[INET6_ADDRSTRLEN]);

/* [from `open`] Sends the 101 response, moves the connection into the uninitialized `to` (see
 * net_conn_move) and installs the WebSocket layer. Returns false on failure; the caller then still owns
 * the memory of `to`. */
bool websocket_upgrade_complete(struct websocket_upgrade *d, const struct websocket_request *r,
                                struct net_conn *to, const struct net_conn_handler *handler,
                                size_t max_pending);

/* [from `open`] Moves a POST's connection into `to`, which then reads the request. Sends no response. */
bool websocket_hand_socket_to_http_client(struct websocket_upgrade *d, const struct websocket_request *r,
                                          struct net_conn *to, const struct net_conn_handler *handler,
                                          size_t max_pending);

/* [the connection's loop] These take the socket back from an HTTP client's connection `from`, and close
 * `from`, or leave it unchanged on failure. The first then serves the next request, which begins with
 * `unread`. The second discards input for a short time before it closes the socket, because unread input
 * would cause a TCP reset, and the peer might lose the response. */
void websocket_take_back_socket(const struct websocket_upgrade_host *h, struct net_conn *from, slice unread);
void websocket_discard_input_then_close(const struct websocket_upgrade_host *h, struct net_conn *from);

#endif
