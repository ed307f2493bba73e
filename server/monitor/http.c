#include "server/monitor/http.h"

#include "base/container_of.h"
#include "base/duration.h"
#include "base/memory_admit.h"
#include "base/must.h"
#include "base/time_text.h"
#include "base/url.h"
#include "codec/bytes.h"
#include "net/addr.h"
#include "net/listener.h"
#include "websocket/handshake.h"
#include "net/tls.h"
#include "server/monitor/query.h"
#include "server/monitor/sending.h"
#include <midge/http.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

/* The timeout for a request to arrive, and for the TLS handshake. */
#define REQUEST_NS (5 * NS_PER_SECOND)
#define IDLE_NS    (300 * NS_PER_SECOND) /* The idle timeout between two requests. */
/* The write deadline: a response must make progress within this time. */
#define WRITE_NS  (10 * NS_PER_SECOND)
#define LINGER_NS NS_PER_SECOND
/* The first interval at which a connection checks whether its response is written. It doubles up to
 * POLL_MAX_NS. */
#define POLL_NS     1000000
#define POLL_MAX_NS 64000000
#define REPLY_HEAD  1024

struct http_server {
    struct http_config config;
    struct net_listener *listener;
    _Atomic int conns;
    _Atomic int64_t serving; /* The number of responses that are being built or sent. */
    _Atomic int64_t largest; /* The size of the largest response so far. */
};

struct http_conn {
    struct net_conn conn; /* Must be the first member. */
    struct http_server *server;
    struct codec_http parser;
    struct http_request request;
    struct sending sending; /* The body of the latest response, while it is being sent. */
    /* The request timeout, the idle timeout, or the poll for the end of a write, depending on the state. */
    struct net_timer timer;
    int64_t poll;    /* The current interval, in ns, of the poll for the end of a write. */
    uint8_t *target; /* A copy of the request target. request.path and request.query point into it. */
    uint8_t *authorization, *origin, *host; /* Copies of the values of these headers. */
    uint64_t body;                          /* bytes of the request's body so far */
    /* The minor HTTP version of the request: 1 for HTTP/1.1. */
    uint8_t minor;
    bool has_host, keep_alive, on_loopback;
    /* Reading is paused, because a request is being handled or waits until the previous response is
     * written. */
    bool busy;
    bool is_serving; /* A response is in progress, and is counted in the server's `serving`. */
    bool quiet;      /* The connection is idle between two requests. */
};

static struct http_conn *conn_of(struct net_conn *c)
{
    return CONTAINER_OF(c, struct http_conn, conn);
}

static struct http_conn *conn_of_request(const struct http_request *r)
{
    return CONTAINER_OF(r, struct http_conn, request);
}

struct net_loop *http_loop(const struct http_request *r)
{
    return conn_of_request(r)->conn.loop;
}

/* ---- timers ---- */

static void on_timeout(void *ctx)
{
    struct http_conn *c = ctx;
    net_conn_close(&c->conn, 0);
}

static void arm(struct http_conn *c, int64_t ns, void (*fn)(void *ctx))
{
    net_arm(c->conn.loop, &c->timer, c->conn.loop->now + ns, fn, c);
}

/* Schedules `fn` after a growing poll interval, so that it can check again whether the output is written. The
 * write deadline closes a client that does not read. */
static void schedule_write_poll(struct http_conn *c, void (*fn)(void *ctx))
{
    c->poll = c->poll == 0 ? POLL_NS : 2 * c->poll;
    if (c->poll > POLL_MAX_NS)
        c->poll = POLL_MAX_NS;
    arm(c, c->poll, fn);
}

static void close_when_written(void *ctx)
{
    struct http_conn *c = ctx;
    if (net_conn_idle_out(&c->conn))
        net_conn_close(&c->conn, LINGER_NS);
    else
        schedule_write_poll(c, close_when_written);
}

/* ---- answers ---- */

static const char *status_text(int status)
{
    switch (status) {
    case 200:
        return "OK";
    case 301:
        return "Moved Permanently";
    case 400:
        return "Bad Request";
    case 401:
        return "Unauthorized";
    case 403:
        return "Forbidden";
    case 404:
        return "Not Found";
    case 413:
        return "Request Entity Too Large";
    case 431:
        return "Request Header Fields Too Large";
    case 501:
        return "Not Implemented";
    case 503:
        return "Service Unavailable";
    case 505:
        return "HTTP Version Not Supported";
    default:
        return "Internal Server Error";
    }
}

/* Sends the status line and the headers. `more` is appended to the reason phrase. */
static void send_head(struct http_conn *c, const struct http_reply *r, const char *more, size_t length)
{
    char head[REPLY_HEAD], date[TIME_TEXT_MAX];
    time_text_http(env_wall_ns(c->conn.loop->env), date);
    int n = snprintf(head, sizeof head,
                     "HTTP/1.%d %d %s%s\r\n%sContent-Type: %s\r\nDate: %s\r\nContent-Length: %zu\r\n%s",
                     c->minor, r->status, status_text(r->status), more,
                     r->any_origin ? "Access-Control-Allow-Origin: *\r\n" : "", r->type, date, length,
                     c->keep_alive == (c->minor > 0) ? ""
                     : c->keep_alive                 ? "Connection: keep-alive\r\n"
                                                     : "Connection: close\r\n");
    net_conn_send(&c->conn, slice_make(head, (size_t)n));
    if (r->status == 401)
        net_conn_send(&c->conn, SLICE_LIT("WWW-Authenticate: Basic realm=\"midge\", charset=\"UTF-8\"\r\n"));
    if (r->location.len > 0) {
        net_conn_send(&c->conn, SLICE_LIT("Location: "));
        net_conn_send(&c->conn, r->location);
        net_conn_send(&c->conn, SLICE_LIT("\r\n"));
    }
    net_conn_send(&c->conn, SLICE_LIT("\r\n"));
}

static void send_reply(struct http_conn *c, const struct http_reply *reply, const char *more)
{
    static const struct http_reply no_memory = {.status = 500, .type = "text/plain; charset=utf-8"};
    if (reply->body == NULL)
        reply = &no_memory;
    send_head(c, reply, more, reply->body == NULL ? 0 : reply->body->len);
    if (reply->body != NULL && !c->request.head)
        sending_begin(&c->sending, &c->conn, reply->body);
}

/* Replies with an error status to a request that cannot be served, and closes the connection once the reply
 * is written. */
static void refuse(struct http_conn *c, int status, const char *more)
{
    char text[128];
    c->keep_alive = c->request.head = false;
    int n = snprintf(text, sizeof text, "%d %s%s", status, status_text(status), more);
    struct http_reply r = {
        .status = status, .type = "text/plain; charset=utf-8", .body = body_new((size_t)n)};
    if (r.body != NULL)
        memcpy(r.body->bytes, text, (size_t)n);
    send_reply(c, &r, more);
    body_drop(r.body);
    c->busy = true;
    net_conn_park(&c->conn);
    close_when_written(c);
}

static void forget_request(struct http_conn *c)
{
    free(c->target);
    free(c->authorization);
    free(c->origin);
    free(c->host);
    c->target = c->authorization = c->origin = c->host = NULL;
    c->has_host = false;
    c->body = 0;
    c->poll = 0;
}

static void set_response_in_progress(struct http_conn *c, bool on)
{
    atomic_fetch_add(&c->server->serving, on - c->is_serving);
    c->is_serving = on;
}

static void await_next_request_or_close(struct http_conn *c)
{
    set_response_in_progress(c, false);
    if (!c->keep_alive) {
        schedule_write_poll(c, close_when_written);
        return;
    }
    c->busy = false;
    c->quiet = true;
    arm(c, IDLE_NS, on_timeout);
    if (!c->conn.closing)
        net_conn_resume(&c->conn);
}

/* Sends the next part of a long response. After the last part, the connection reads its next request or
 * closes. */
static void continue_response(void *ctx)
{
    struct http_conn *c = ctx;
    size_t sent = c->sending.sent;
    if (!sending_step(&c->sending, &c->conn)) {
        await_next_request_or_close(c);
        return;
    }
    if (c->sending.sent != sent)
        c->poll = 0;
    schedule_write_poll(c, continue_response);
}

void http_respond(struct http_request *r, const struct http_reply *reply)
{
    struct http_conn *c = conn_of_request(r);
    if (reply->body != NULL && (int64_t)reply->body->len > c->server->largest)
        c->server->largest = (int64_t)reply->body->len;
    if (!c->conn.closing) {
        send_reply(c, reply, "");
        forget_request(c);
        continue_response(c);
    }
    if (c->conn.closing)
        set_response_in_progress(c, false);
    body_drop(reply->body);
    net_conn_unhold(&c->conn);
}

/* ---- requests ---- */

/* Splits the request target into path and query. The target is "/path?query", or an absolute URL. */
static void split_target(struct http_conn *c, size_t len)
{
    bool absolute = len > 0 && c->target[0] != '/';
    const struct url url = url_read(slice_make(c->target, len), absolute ? URL_SERVER : URL_TARGET);
    size_t decoded;
    if (absolute && !url.has_scheme)
        return;
    c->request.query = url.query;
    if (url_unescape(url.path, false, c->target, &decoded))
        /* If the path has an invalid escape, it stays empty and matches no route. */
        c->request.path = slice_make(c->target, decoded);
}

static void on_request_line(struct http_conn *c, const struct codec_http_event *e)
{
    c->minor = e->start.minor;
    c->request = (struct http_request){.head = slice_eq_str(e->start.method, "HEAD"),
                                       .on_loopback = c->on_loopback,
                                       .is_secure = c->conn.tls != NULL};
    c->target = must_malloc(e->start.target.len + 1);
    memcpy(c->target, e->start.target.ptr, e->start.target.len);
    split_target(c, e->start.target.len);
}

/* Returns whether there is memory for another response. Each is assumed to need four times the size of the
 * largest so far. The check is skipped for /healthz, and while fewer than two requests are being served. */
static bool has_memory_for_response(const struct http_conn *c)
{
    const struct http_server *s = c->server;
    const int64_t each = 4 * s->largest + (512 << 10);
    const slice path = c->request.path, probe = SLICE_LIT("/healthz");
    return s->serving < 2 ||
           (path.len >= probe.len && slice_eq(slice_from(path, path.len - probe.len), probe)) ||
           memory_admits(c->conn.loop->env->memory, MEMORY_FOR_WORK, each, s->serving * each);
}

/* Passes the request to the handler, as soon as the previous response is completely written. */
static void dispatch_request(void *ctx)
{
    struct http_conn *c = ctx;
    if (!net_conn_idle_out(&c->conn)) {
        schedule_write_poll(c, dispatch_request);
        return;
    }
    net_disarm(c->conn.loop, &c->timer);
    if (!has_memory_for_response(c)) {
        refuse(c, 503, ": the server is near its memory limit");
        return;
    }
    set_response_in_progress(c, true);
    net_conn_hold(&c->conn);
    c->server->config.answer(&c->request, c->server->config.ctx);
}

/* Keeps the first value of a header in *copy, and points *field at it. */
static void copy_first_header_value(slice value, uint8_t **copy, slice *field)
{
    value = slice_first(value, HTTP_AUTHORIZATION_MAX);
    if (*copy != NULL || value.len == 0)
        return;
    *copy = must_malloc(value.len);
    *field = slice_make(memcpy(*copy, value.ptr, value.len), value.len);
}

/* Returns whether an Accept header names OpenMetrics with a weight above 0. */
static bool accepts_openmetrics(slice value)
{
    static const char type[] = "application/openmetrics-text";
    const uint8_t *end = value.ptr + value.len, *at = value.ptr;
    while ((at = memmem(at, (size_t)(end - at), type, sizeof type - 1)) != NULL) {
        const uint8_t *comma = memchr(at, ',', (size_t)(end - at)), *stop = comma != NULL ? comma : end;
        const uint8_t *weight = memmem(at, (size_t)(stop - at), "q=", 2);
        if (weight == NULL)
            return true;
        for (weight += 2; weight < stop && *weight != ';'; weight++) {
            if (*weight >= '1' && *weight <= '9')
                return true;
        }
        at = stop;
    }
    return false;
}

static void on_header(struct http_conn *c, slice name, slice value)
{
    struct http_request *r = &c->request;
    if (bytes_equal_folded(name, SLICE_LIT("authorization")))
        copy_first_header_value(value, &c->authorization, &r->authorization);
    else if (bytes_equal_folded(name, SLICE_LIT("origin")))
        copy_first_header_value(value, &c->origin, &r->origin);
    else if (bytes_equal_folded(name, SLICE_LIT("host")))
        copy_first_header_value(value, &c->host, &r->host);
    else if (bytes_equal_folded(name, SLICE_LIT("accept")) && value.len > 0)
        r->openmetrics = accepts_openmetrics(value);
    r->by_browser |=
        bytes_equal_folded(name, SLICE_LIT("accept-language")) ||
        bytes_equal_folded(name, SLICE_LIT("sec-fetch-site")) ||
        (bytes_equal_folded(name, SLICE_LIT("user-agent")) && slice_starts(value, SLICE_LIT("Mozilla/")));
    r->forwarded |= bytes_equal_folded(name, SLICE_LIT("x-forwarded-for")) ||
                    bytes_equal_folded(name, SLICE_LIT("forwarded")) ||
                    bytes_equal_folded(name, SLICE_LIT("x-real-ip"));
}

static void on_event(struct http_conn *c, const struct codec_http_event *e)
{
    switch (e->kind) {
    case CODEC_HTTP_REQUEST:
        on_request_line(c, e);
        break;
    case CODEC_HTTP_HEADER:
        on_header(c, e->header.name, e->header.value);
        c->has_host = c->has_host || e->header.id == CODEC_HTTP_HOST;
        break;
    case CODEC_HTTP_END:
        c->keep_alive = e->end.keep_alive;
        if (c->minor > 0 && !c->has_host)
            refuse(c, 400, ": missing required Host header");
        break;
    case CODEC_HTTP_DATA:
        c->body += e->data.len;
        if (c->body > HTTP_BODY_MAX)
            refuse(c, 413, "");
        break;
    case CODEC_HTTP_DONE:
        c->busy = true;
        net_conn_park(&c->conn);
        dispatch_request(c);
        break;
    default: /* the end of a chunked body */
        break;
    }
}

static void on_error(struct http_conn *c, const struct codec_http_event *e)
{
    if (e->error.kind == CODEC_HTTP_HEAD_TOO_LONG)
        refuse(c, 431, "");
    else if (e->error.kind == CODEC_HTTP_BAD_VERSION)
        refuse(c, 505, ": unsupported protocol version");
    else
        refuse(c, 400, "");
}

static size_t on_bytes(struct net_conn *conn, slice in)
{
    struct http_conn *c = conn_of(conn);
    slice rest = in;
    if (c->quiet) {
        c->quiet = false;
        arm(c, REQUEST_NS, on_timeout);
    }
    while (!c->busy && !c->conn.closing) {
        struct codec_http_event e;
        enum codec_rc rc = codec_http_next(&c->parser, &rest, &e);
        if (rc == CODEC_MORE)
            break;
        if (rc == CODEC_ERROR) {
            on_error(c, &e);
            return in.len;
        }
        on_event(c, &e);
    }
    return in.len - rest.len;
}

/* ---- the connection ---- */

static void on_sunk(struct net_conn *)
{
    /* HTTP connections never ask the network layer to read a payload directly into a buffer, so this callback
     * has nothing to do. */
}

static void on_tls_handshake_done(struct net_conn *conn, const char *error)
{
    struct http_conn *c = conn_of(conn);
    if (error == NULL) {
        net_conn_start(conn);
        return;
    }
    log_limited_key(c->server->config.log, LOG_ERR, SLICE_LIT("monitoring"),
                    "monitoring: http: TLS handshake error: %s", error);
    net_conn_close(conn, 0);
}

static void on_down(struct net_conn *conn, enum net_down why, int)
{
    struct http_conn *c = conn_of(conn);
    /* At shutdown, a response that is being sent is still completed. */
    if (why == NET_DOWN_SHUTDOWN) {
        net_disarm(conn->loop, &c->timer);
        sending_finish(&c->sending, conn);
    }
    net_conn_close(conn, why == NET_DOWN_SHUTDOWN && !net_conn_idle_out(&c->conn) ? LINGER_NS : 0);
}

/* Handles a missed write deadline: closes the connection if nothing was written in that time. */
static void on_late(struct net_conn *conn, size_t, size_t, bool wrote)
{
    if (!wrote)
        net_conn_close(conn, 0);
}

static void on_caught_up(struct net_conn *, int64_t, size_t, size_t)
{
}

static void on_attention(struct net_conn *)
{
}

static void on_closed(struct net_conn *conn)
{
    struct http_conn *c = conn_of(conn);
    net_disarm(conn->loop, &c->timer);
    atomic_fetch_sub(&c->server->conns, 1);
    if (conn->holds == 0) /* Otherwise a handler holds the connection, and is building the response. */
        set_response_in_progress(c, false);
}

static void on_free(struct net_conn *conn)
{
    free(conn_of(conn)->target);
    free(conn_of(conn)->authorization);
    free(conn_of(conn)->origin);
    free(conn_of(conn)->host);
    sending_drop(&conn_of(conn)->sending);
    free(conn);
}

static const struct net_conn_handler handler = {
    .bytes = on_bytes,
    .sunk = on_sunk,
    .secured = on_tls_handshake_done,
    .down = on_down,
    .late = on_late,
    .caught_up = on_caught_up,
    .attention = on_attention,
    .closed = on_closed,
    .free = on_free,
};

static void on_accepted(struct net_loop *l, struct env_pipe *pipe, void *ctx)
{
    struct http_server *s = ctx;
    size_t size = (sizeof(struct http_conn) + OUTBOX_ALIGN - 1) / OUTBOX_ALIGN * OUTBOX_ALIGN;
    struct http_conn *c = must_aligned_alloc(OUTBOX_ALIGN, size);
    memset(c, 0, size);
    if (net_conn_init(&c->conn, l, pipe, &handler, SIZE_MAX / 4) < 0) {
        free(c);
        return;
    }
    c->server = s;
    char peer[NET_ADDR_TEXT];
    net_format_peer_address(pipe, peer);
    c->on_loopback = websocket_is_loopback(slice_str(peer));
    c->minor = 1;
    c->conn.write_deadline = WRITE_NS;
    codec_http_init(&c->parser, CODEC_HTTP_REQUESTS);
    c->parser.max_head = HTTP_HEAD_MAX;
    bool full = atomic_fetch_add(&s->conns, 1) >= HTTP_CONNS_MAX;
    struct net_tls_context *tls = s->config.tls == NULL ? NULL : s->config.tls(s->config.ctx);
    arm(c, REQUEST_NS, on_timeout);
    if (full && tls != NULL) {
        net_tls_context_drop(tls);
        net_conn_close(&c->conn, 0);
    } else if (full) {
        net_conn_start(&c->conn);
        refuse(c, 503, ": too many connections");
    } else if (tls != NULL) {
        net_conn_tls(&c->conn, tls, SLICE_EMPTY);
        net_tls_context_drop(tls);
    } else {
        net_conn_start(&c->conn);
    }
}

/* ---- the server ---- */

static void on_accept_error(int err, int, void *ctx)
{
    struct http_server *s = ctx;
    log_limited_key(s->config.log, LOG_ERR, SLICE_LIT("monitoring"), "monitoring: http: Accept error: %s",
                    strerror(-err));
}

struct http_server *http_server_new(const struct http_config *config)
{
    static const struct net_listener_handler listener = {
        .accepted = on_accepted, .trouble = on_accept_error, .vital = true};
    struct http_server *s = must_calloc(1, sizeof *s);
    s->config = *config;
    s->listener = net_listener_new(config->loops, &listener, s);
    net_listener_set_accept_guard(s->listener, config->guard);
    return s;
}

int http_server_listen(struct http_server *s, const struct env_addr *addr, struct env_addr *bound)
{
    return net_listener_open(s->listener, addr, bound);
}

void http_server_close(struct http_server *s)
{
    net_listener_close(s->listener);
}

void http_server_free(struct http_server *s)
{
    if (s == NULL)
        return;
    net_listener_free(s->listener);
    free(s);
}
