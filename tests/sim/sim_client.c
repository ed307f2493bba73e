#include "sim/sim_bytes.h"
#include "sim/sim_server_private.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>

#define PATIENCE (INT64_C(60) * 1000000000)
#define FORGET   65536

struct sim_client {
    struct sim_server *server;
    uint16_t port;
    struct env_pipe *pipe;
    struct env_listener *listener; /* until a server has connected to it */
    char *out;
    size_t out_len, out_at, out_cap;
    char *in; /* NUL-terminated */
    size_t in_len, in_at, in_cap;
    char *before; /* the last result of expect */
    bool paused, closed, want_close, fresh, accepts;
};

/* ---- the loop of all clients ---- */

static void flush_client(struct sim_client *c)
{
    while (c->out_at < c->out_len) {
        struct iovec iov = {.iov_base = c->out + c->out_at, .iov_len = c->out_len - c->out_at};
        ssize_t n = env_pipe_writev(c->pipe, &iov, 1);
        if (n == -EAGAIN)
            break;
        if (n < 0) {
            c->out_at = c->out_len; /* the read tells */
            break;
        }
        c->out_at += (size_t)n;
    }
}

static void set_want(struct sim_client *c)
{
    env_pipe_want(c->pipe, (c->paused ? 0 : ENV_WANT_READ) | (c->out_at < c->out_len ? ENV_WANT_WRITE : 0));
}

static void on_readable(void *ctx)
{
    struct sim_client *c = ctx;
    char buf[16384];
    ssize_t n = env_pipe_read(c->pipe, buf, sizeof buf);
    if (n == -EAGAIN)
        return;
    if (n <= 0) {
        c->closed = true;
        env_pipe_close(c->pipe, false);
        c->pipe = NULL;
        return;
    }
    if (c->in_at > FORGET && c->in_at > c->in_len / 2) { /* of long games, what was consumed */
        memmove(c->in, c->in + c->in_at, c->in_len - c->in_at);
        c->in_len -= c->in_at;
        c->in_at = 0;
    }
    if (c->in_len + (size_t)n + 1 > c->in_cap) {
        c->in_cap = 2 * (c->in_len + (size_t)n + 1);
        c->in = realloc(c->in, c->in_cap);
        if (c->in == NULL)
            sim_die("out of memory");
    }
    memcpy(c->in + c->in_len, buf, (size_t)n);
    c->in_len += (size_t)n;
    c->in[c->in_len] = '\0';
}

static void on_writable(void *ctx)
{
    struct sim_client *c = ctx;
    flush_client(c);
    set_want(c);
}

static const struct env_pipe_handler pipe_handler = {.readable = on_readable, .writable = on_writable};

static void stop_listening(struct sim_client *c)
{
    if (c->listener != NULL)
        env_listener_close(c->listener);
    c->listener = NULL;
}

static void on_acceptable(void *ctx)
{
    struct sim_client *c = ctx;
    if (env_accept(c->listener, &c->pipe) < 0)
        return;
    stop_listening(c);
    if (env_pipe_attach(c->pipe, c->server->deployment->loop, &pipe_handler, c) < 0)
        sim_die("cannot accept");
    set_want(c);
}

static void begin(struct sim_client *c)
{
    struct env_addr a = {.len = sizeof(struct sockaddr_in)};
    struct sockaddr_in *in = (struct sockaddr_in *)&a.sa;
    in->sin_family = AF_INET;
    in->sin_port = htons(c->port);
    c->fresh = false;
    if (c->accepts) {
        if (env_listen(c->server->deployment->loop, &a, 1, on_acceptable, c, &c->listener) < 0)
            sim_die("cannot listen on port %u", c->port);
        return;
    }
    in->sin_addr.s_addr = htonl(0x0a000001 + c->server->number);
    if (env_connect(sim_env_base(c->server->deployment->client_env), &a, &c->pipe) < 0 ||
        env_pipe_attach(c->pipe, c->server->deployment->loop, &pipe_handler, c) < 0)
        sim_die("cannot connect");
}

static void on_wake(void *ctx)
{
    struct deployment *t = ctx;
    for (unsigned i = 0; i < t->client_count; i++) {
        struct sim_client *c = t->clients[i];
        if (c->fresh)
            begin(c);
        if (c->want_close)
            stop_listening(c);
        if (c->pipe == NULL)
            continue;
        if (c->want_close) {
            env_pipe_close(c->pipe, false);
            c->pipe = NULL;
            c->closed = true;
            continue;
        }
        flush_client(c);
        set_want(c);
    }
}

static void on_turn_end(void *ctx)
{
    (void)ctx;
}

static void on_stop(void *ctx)
{
    struct deployment *t = ctx;
    for (unsigned i = 0; i < t->client_count; i++) {
        stop_listening(t->clients[i]);
        if (t->clients[i]->pipe != NULL)
            env_pipe_close(t->clients[i]->pipe, false);
        t->clients[i]->pipe = NULL;
    }
}

static const struct env_loop_handler client_loop_handler = {
    .wake = on_wake, .turn_end = on_turn_end, .stop = on_stop};

void deployment_open_clients(struct deployment *t)
{
    t->client_env = sim_env_new(t->client_host, NULL);
    if (env_loop_new(sim_env_base(t->client_env), &client_loop_handler, t, &t->loop) < 0)
        sim_die("no loop");
}

void deployment_close_clients(struct deployment *t)
{
    env_loop_stop(t->loop);
    env_loop_join(t->loop);
    env_loop_free(t->loop);
}

void deployment_free_clients(struct deployment *t)
{
    for (unsigned i = 0; i < t->client_count; i++) {
        free(t->clients[i]->out);
        free(t->clients[i]->in);
        free(t->clients[i]->before);
        free(t->clients[i]);
    }
}

/* ---- clients ---- */

struct sim_client *sim_peer_new(struct sim_server *s, uint16_t port)
{
    struct sim_client *c = calloc(1, sizeof *c);
    if (c == NULL || s->deployment->client_count == DEPLOYMENT_CLIENTS)
        sim_die("too many clients");
    c->server = s;
    c->port = port;
    c->fresh = true;
    s->deployment->clients[s->deployment->client_count++] = c;
    env_loop_wake(s->deployment->loop);
    return c;
}

struct sim_client *sim_peer_accept(struct sim_server *s, uint16_t port)
{
    struct sim_client *c = sim_peer_new(s, port);
    c->accepts = true;
    return c;
}

struct sim_client *sim_client_new(struct sim_server *s, bool hello)
{
    struct sim_client *c = sim_peer_new(s, SIM_CLIENT_PORT);
    sim_client_expect(c, " \r\n");
    if (hello) {
        sim_client_send(
            c, "CONNECT {\"verbose\":false,\"pedantic\":false,\"headers\":true,\"no_responders\":true}\r\n");
        sim_client_sync(c);
    }
    return c;
}

/* Makes room for `len` more bytes of output and a NUL. */
static void reserve(struct sim_client *c, size_t len)
{
    if (c->out_len + len + 1 <= c->out_cap)
        return;
    c->out_cap = 2 * (c->out_len + len + 1);
    c->out = realloc(c->out, c->out_cap);
    if (c->out == NULL)
        sim_die("out of memory");
}

void sim_client_send(struct sim_client *c, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    int n = vsnprintf(NULL, 0, fmt, args);
    va_end(args);
    reserve(c, (size_t)n);
    va_start(args, fmt);
    vsnprintf(c->out + c->out_len, (size_t)n + 1, fmt, args);
    va_end(args);
    c->out_len += (size_t)n;
    env_loop_wake(c->server->deployment->loop);
}

void sim_client_put(struct sim_client *c, slice bytes)
{
    if (bytes.len == 0)
        return;
    reserve(c, bytes.len);
    memcpy(c->out + c->out_len, bytes.ptr, bytes.len);
    c->out_len += bytes.len;
    env_loop_wake(c->server->deployment->loop);
}

slice sim_client_received(const struct sim_client *c)
{
    return c->in == NULL ? SLICE_EMPTY : slice_make(c->in + c->in_at, c->in_len - c->in_at);
}

bool sim_client_is_open(const struct sim_client *c)
{
    return c->pipe != NULL;
}

bool sim_client_is_closed(const struct sim_client *c)
{
    return c->closed;
}

struct wait {
    struct sim_client *client;
    const char *text;
};

static bool arrived(void *ctx)
{
    struct wait *w = ctx;
    return w->client->closed ||
           (w->client->in != NULL && strstr(w->client->in + w->client->in_at, w->text) != NULL);
}

/* The next `len` bytes are consumed. */
static const char *consume(struct sim_client *c, size_t len)
{
    free(c->before);
    c->before = strndup(c->in == NULL ? "" : c->in + c->in_at, len);
    c->in_at += len;
    return c->before;
}

const char *sim_client_expect(struct sim_client *c, const char *text)
{
    struct wait w = {c, text};
    bool ok = sim_run_until(c->server->deployment->world, arrived, &w, PATIENCE);
    const char *from = c->in == NULL ? "" : c->in + c->in_at, *hit = strstr(from, text);
    if (!ok || hit == NULL)
        sim_die("seed %llu: expected \"%s\"%s; received: %s",
                (unsigned long long)sched_seed(c->server->deployment->sched), text,
                c->closed ? " (the server has closed)" : "", from);
    consume(c, (size_t)(hit - from));
    c->in_at += strlen(text);
    return c->before;
}

const char *sim_client_sync(struct sim_client *c)
{
    sim_client_send(c, "PING\r\n");
    return sim_client_expect(c, "PONG\r\n");
}

bool sim_client_settle(struct sim_client *c, const char **text)
{
    struct wait w = {c, "PONG\r\n"};
    if (!c->closed) {
        sim_client_send(c, "PING\r\n");
        sim_run_until(c->server->deployment->world, arrived, &w, PATIENCE);
    }
    if (!c->closed) {
        *text = sim_client_expect(c, w.text);
        return true;
    }
    *text = consume(c, c->in_len - c->in_at);
    return false;
}

const char *sim_client_text(const struct sim_client *c)
{
    return c->in == NULL ? "" : c->in + c->in_at;
}

void sim_client_consume(struct sim_client *c, size_t len)
{
    c->in_at += len;
}

double sim_client_ask(struct sim_client *c, const char *subject, const char *body, const char *wanted,
                      double patience, int64_t step)
{
    const struct sched *s = sim_server_sched(c->server);
    int64_t from = sched_now(s);
    while ((double)(sched_now(s) - from) / 1e9 <= patience) {
        sim_client_send(c, "PUB %s _A.1 %zu\r\n%s\r\n", subject, strlen(body), body);
        sim_server_run(c->server, step);
        const char *text = sim_client_text(c);
        bool found = strstr(text, wanted) != NULL, pinged = strstr(text, "PING\r\n") != NULL;
        sim_client_consume(c, strlen(text));
        if (pinged)
            sim_client_send(c, "PONG\r\n");
        if (found)
            return (double)(sched_now(s) - from) / 1e9;
    }
    return -1;
}

unsigned sim_client_count(struct sim_client *c, const char *text)
{
    unsigned n = 0;
    for (const char *p = sim_client_sync(c); (p = strstr(p, text)) != NULL; p += strlen(text))
        n++;
    return n;
}

void sim_client_pause(struct sim_client *c, bool paused)
{
    c->paused = paused;
    env_loop_wake(c->server->deployment->loop);
}

void sim_client_close(struct sim_client *c)
{
    c->want_close = true;
    env_loop_wake(c->server->deployment->loop);
}

static bool is_closed(void *ctx)
{
    return ((struct sim_client *)ctx)->closed;
}

bool sim_client_closed(struct sim_client *c)
{
    return sim_run_until(c->server->deployment->world, is_closed, c, PATIENCE);
}
