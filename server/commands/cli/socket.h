/* socket.h: a blocking TCP connection with one deadline, optionally with TLS, for the commands.
 *
 * One thread owns a socket, and it must not be a connection loop. Every call ends at the deadline, except the
 * name lookup in cli_socket_connect, which takes as long as the system's resolver does. A call that fails
 * leaves its reason in `error`; the socket can then only be closed, except that a read may be repeated with a
 * later deadline. Writes never raise SIGPIPE. */
#ifndef SERVER_CLI_SOCKET_H
#define SERVER_CLI_SOCKET_H

#include "net/tls.h"

struct cli_socket {
    struct env *env;
    int64_t deadline; /* on the monotonic clock, in nanoseconds */
    int fd;
    short blocked;       /* POLLIN or POLLOUT: the event that the last read or write would have waited for. */
    struct net_tls *tls; /* the innermost session, or NULL */
    char error[NET_TLS_ERROR_MAX];
};

/* Initialises the socket and connects to the first address of `host` that accepts. An address that refuses is
 * skipped at once; one that stays silent gets its share of the time. The caller closes the socket in any
 * case. The socket must not be moved afterwards. */
bool cli_socket_connect(struct cli_socket *s, struct env *env, int64_t deadline, const char *host,
                        uint16_t port);

/* Completes a TLS handshake and verifies the peer as `host`. A second call starts a session inside the first.
 */
bool cli_socket_start_tls(struct cli_socket *s, struct net_tls_context *ctx, const char *host);

/* Writes all of `bytes`. */
bool cli_socket_write(struct cli_socket *s, slice bytes);

/* Returns the number of bytes read, 0 at the end of the stream, or -1. */
ssize_t cli_socket_read(struct cli_socket *s, void *buf, size_t size);

/* These never wait. They return the number of bytes, 0 if the socket is not ready, or -1 after a failure or
 * at the end of the stream. A write that returned 0 must be repeated with at least the same bytes. */
ssize_t cli_socket_try_read(struct cli_socket *s, void *buf, size_t size);
ssize_t cli_socket_try_write(struct cli_socket *s, slice bytes);

void cli_socket_close(struct cli_socket *s);

#endif
