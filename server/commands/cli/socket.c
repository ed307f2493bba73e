#include "server/commands/cli/socket.h"

#include "base/errtext.h"
#include "net/addr.h"
#include <errno.h>
#include <limits.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

enum { ADDRESSES_MAX = 32, NS_PER_MS = 1000000 };

static const char *describe(int err, char buf[ERRTEXT_MAX])
{
    return err == -ETIMEDOUT ? "timeout" : errtext(err, buf);
}

static bool fail(struct cli_socket *s, int err)
{
    char text[ERRTEXT_MAX];
    snprintf(s->error, sizeof s->error, "%s", describe(err, text));
    return false;
}

/* Waits until the socket is ready for `events`. Returns 0 or -errno. */
static int await(const struct cli_socket *s, short events, int64_t deadline)
{
    for (;;) {
        int64_t ms = (deadline - env_mono_ns(s->env) + NS_PER_MS - 1) / NS_PER_MS;
        if (ms <= 0)
            return -ETIMEDOUT;
        int n = poll(&(struct pollfd){.fd = s->fd, .events = events}, 1, ms < INT_MAX ? (int)ms : INT_MAX);
        if (n > 0)
            return 0;
        if (n < 0 && errno != EINTR)
            return -errno;
    }
}

/* ---- connecting ---- */

static int connect_to(struct cli_socket *s, const struct env_addr *a, int64_t deadline)
{
    int err = 0, on = 1;
    socklen_t len = sizeof err;
    s->fd = socket(a->sa.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (s->fd < 0 || setsockopt(s->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) != 0 ||
        (connect(s->fd, (const struct sockaddr *)&a->sa, a->len) != 0 && errno != EINPROGRESS))
        return -errno;
    int rc = await(s, POLLOUT, deadline);
    if (rc < 0)
        return rc;
    return getsockopt(s->fd, SOL_SOCKET, SO_ERROR, &err, &len) != 0 ? -errno : -err;
}

bool cli_socket_connect(struct cli_socket *s, struct env *env, int64_t deadline, const char *host,
                        uint16_t port)
{
    struct env_addr addresses[ADDRESSES_MAX];
    char text[ERRTEXT_MAX];
    *s = (struct cli_socket){.env = env, .deadline = deadline, .fd = -1};
    int count = env_resolve(env, host, addresses, ADDRESSES_MAX);
    if (count <= 0)
        snprintf(s->error, sizeof s->error, "lookup %s: %s", host,
                 count == 0 || count == -ENOENT ? "no such host" : errtext(count, text));
    for (int i = 0; i < count; i++) {
        char address[NET_ADDR_TEXT];
        bool ipv6 = addresses[i].sa.ss_family == AF_INET6;
        int64_t now = env_mono_ns(env);
        net_addr_set_port(&addresses[i], port);
        int rc = connect_to(s, &addresses[i], now + (deadline - now) / (count - i));
        if (rc == 0)
            return true;
        cli_socket_close(s);
        net_addr_text(&addresses[i], address);
        snprintf(s->error, sizeof s->error, "dial tcp %s%s%s:%u: %s", ipv6 ? "[" : "", address,
                 ipv6 ? "]" : "", port, describe(rc, text));
    }
    return false;
}

void cli_socket_close(struct cli_socket *s)
{
    net_tls_free(s->tls);
    s->tls = NULL;
    if (s->fd >= 0)
        close(s->fd);
    s->fd = -1;
}

/* ---- bytes ---- */

static ssize_t transferred(ssize_t n)
{
    return n < 0 ? -errno : n;
}

static ssize_t plain_read(void *ctx, void *buf, size_t len)
{
    struct cli_socket *s = ctx;
    s->blocked = POLLIN;
    if (env_mono_ns(s->env) >= s->deadline) /* A peer that never pauses must not outlast the deadline. */
        return -ETIMEDOUT;
    return transferred(recv(s->fd, buf, len, 0));
}

static ssize_t plain_write(void *ctx, const void *buf, size_t len)
{
    struct cli_socket *s = ctx;
    s->blocked = POLLOUT;
    return transferred(send(s->fd, buf, len, MSG_NOSIGNAL));
}

/* Handles the -errno of a read or write. Returns true if the caller should try again. */
static bool may_retry(struct cli_socket *s, ssize_t err)
{
    int rc = err == -EAGAIN ? await(s, s->blocked, s->deadline) : (int)err;
    return rc == 0 || fail(s, rc);
}

bool cli_socket_start_tls(struct cli_socket *s, struct net_tls_context *ctx, const char *host)
{
    const struct net_tls_transport transport = {s->env, plain_read, plain_write, s};
    struct net_tls *tls = net_tls_new_on(&transport, s->tls, ctx, host);
    if (tls == NULL)
        return fail(s, -ENOMEM);
    s->tls = tls;
    for (;;) {
        enum net_tls_step step = net_tls_handshake(tls, s->error, sizeof s->error);
        if (step == NET_TLS_DONE || step == NET_TLS_FAILED)
            return step == NET_TLS_DONE;
        if (!may_retry(s, -EAGAIN))
            return false;
    }
}

bool cli_socket_write(struct cli_socket *s, slice bytes)
{
    while (bytes.len > 0) {
        ssize_t n = s->tls != NULL ? net_tls_write(s->tls, bytes.ptr, bytes.len)
                                   : plain_write(s, bytes.ptr, bytes.len);
        if (n >= 0)
            bytes = slice_from(bytes, (size_t)n);
        else if (!may_retry(s, n))
            return false;
    }
    return true;
}

ssize_t cli_socket_read(struct cli_socket *s, void *buf, size_t size)
{
    for (;;) {
        ssize_t n = s->tls != NULL ? net_tls_read(s->tls, buf, size) : plain_read(s, buf, size);
        if (n >= 0)
            return n;
        if (!may_retry(s, n))
            return -1;
    }
}

static ssize_t without_waiting(struct cli_socket *s, ssize_t n)
{
    if (n == 0)
        snprintf(s->error, sizeof s->error, "the server has closed the connection");
    else if (n < 0 && n != -EAGAIN)
        fail(s, (int)n);
    return n > 0 ? n : n == -EAGAIN ? 0 : -1;
}

ssize_t cli_socket_try_read(struct cli_socket *s, void *buf, size_t size)
{
    s->deadline = INT64_MAX;
    return without_waiting(s, s->tls != NULL ? net_tls_read(s->tls, buf, size) : plain_read(s, buf, size));
}

ssize_t cli_socket_try_write(struct cli_socket *s, slice bytes)
{
    return without_waiting(s, s->tls != NULL ? net_tls_write(s->tls, bytes.ptr, bytes.len)
                                             : plain_write(s, bytes.ptr, bytes.len));
}
