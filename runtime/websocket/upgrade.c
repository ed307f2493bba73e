#include "websocket/upgrade.h"

#include "base/container_of.h"
#include "base/duration.h"
#include "base/must.h"
#include "base/time_text.h"
#include "net/listener.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

/* The number of bytes of an incomplete request head that are checked for valid HTTP. */
#define BEGIN_MAX    4096
#define RESPONSE_MAX 65536
#define MAX_PENDING  ((size_t)1 << 20)
#define LINGER_NS    NS_PER_SECOND
#define DRAIN_NS     (2 * NS_PER_SECOND)

struct websocket_upgrade {
    struct net_conn conn; /* Must be the first member. */
    const struct websocket_upgrade_host *host;
    struct net_timer timer;
    size_t seen; /* The number of bytes already searched for the end of the request head. */
    bool drains; /* The connection discards all input. */
};

static struct websocket_upgrade *upgrade_of(struct net_conn *c)
{
    return CONTAINER_OF(c, struct websocket_upgrade, conn);
}

static void end(struct websocket_upgrade *d, int64_t linger)
{
    net_disarm(d->conn.loop, &d->timer);
    net_conn_close(&d->conn, linger);
}

/* Logs a failed TLS or WebSocket handshake in the Go server's format. Repeated failures, as from probes and
 * scanners, are only counted. */
static void log_failure(const struct websocket_upgrade *d, bool of_tls, const char *why)
{
    struct env_addr addr;
    char ip[INET6_ADDRSTRLEN] = "", peer[80] = "", text[LOG_SHORT_LINE];
    if (d->conn.pipe != NULL && env_pipe_addrs(d->conn.pipe, NULL, &addr) >= 0) {
        net_addr_text(&addr, ip);
        bool v6 = strchr(ip, ':') != NULL;
        snprintf(peer, sizeof peer, "%s%s%s:%u", v6 ? "[" : "", ip, v6 ? "]" : "", net_addr_port(&addr));
    }
    snprintf(text, sizeof text, "websocket%s handshake error: %.900s", of_tls ? ": TLS" : "", why);
    if (d->host->repeats(d->host->ctx, ip, slice_str(text)))
        return;
    if (of_tls)
        log_err(d->host->log, "websocket: TLS handshake error from %s: %s", peer, why);
    else
        log_err(d->host->log, "%s - websocket handshake error: %s", peer, why);
}

/* ---- errors ---- */

static const char *status_text(int status)
{
    switch (status) {
    case 403:
        return "Forbidden";
    case 404:
        return "Not Found";
    case 405:
        return "Method Not Allowed";
    default:
        return "Bad Request";
    }
}

static void refuse(struct websocket_upgrade *d, const struct websocket_request *r)
{
    char text[512], date[TIME_TEXT_MAX];
    if (r->reason[0] != '\0')
        log_failure(d, false, r->reason);
    time_text_http(env_wall_ns(d->conn.loop->env), date);
    const char *status = status_text(r->status);
    int n =
        snprintf(text, sizeof text,
                 "HTTP/1.1 %d %s\r\nContent-Type: text/plain; charset=utf-8\r\n"
                 "%s\r\nX-Content-Type-Options: nosniff\r\nDate: %s\r\n"
                 "Content-Length: %zu\r\n%s\r\n%s%s",
                 r->status, status, r->path == WEBSOCKET_POST ? "Allow: POST" : "Sec-Websocket-Version: 13",
                 date, strlen(status) + 1, r->keep_alive ? "" : "Connection: close\r\n",
                 r->without_body ? "" : status, r->without_body ? "" : "\n");
    net_conn_send(&d->conn, slice_make(text, (size_t)n));
    if (!r->keep_alive)
        end(d, LINGER_NS);
}

/* Replies to a request that is not HTTP as the Go server's HTTP library does, and closes the connection. */
static void refuse_malformed_http(struct websocket_upgrade *d)
{
    log_failure(d, false, "malformed HTTP request");
    net_conn_send(&d->conn,
                  SLICE_LIT("HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\n"
                            "Connection: close\r\n\r\n400 Bad Request"));
    end(d, LINGER_NS);
}

/* ---- the request ---- */

static void send_file(struct websocket_upgrade *d, const struct websocket_request *r,
                      const struct websocket_site *site)
{
    char text[512], date[TIME_TEXT_MAX];
    time_text_http(env_wall_ns(d->conn.loop->env), date);
    int n = snprintf(text, sizeof text,
                     "HTTP/1.1 200 OK\r\nContent-Type: %s\r\nContent-Length: %zu\r\nDate: %s\r\n%s",
                     r->file->type, r->file->body.len, date, r->keep_alive ? "" : "Connection: close\r\n");
    net_conn_send(&d->conn, slice_make(text, (size_t)n));
    net_conn_send(&d->conn, site->headers);
    net_conn_send(&d->conn, SLICE_LIT("\r\n"));
    if (!r->without_body)
        net_conn_send(&d->conn, r->file->body);
    if (!r->keep_alive)
        end(d, LINGER_NS);
}

static void call_open_callback(struct websocket_upgrade *d, const struct websocket_request *r)
{
    d->host->open(d->host->ctx, d, r);
    if (!d->conn.closing)
        end(d, 0);
}

/* Also returns true for a malformed POST, so that the POST handler reports all errors in the same form. */
static bool is_start_of_post_request(const struct websocket_upgrade *d, slice in)
{
    const size_t blank = slice_starts(in, SLICE_LIT("\r\n")) ? 2 : slice_starts(in, SLICE_LIT("\n"));
    return d->host->config(d->host->ctx)->s.takes_posts &&
           slice_starts(slice_from(in, blank), SLICE_LIT("POST "));
}

void websocket_upgrade_format_peer_address(const struct websocket_upgrade *d, char text[INET6_ADDRSTRLEN])
{
    net_format_peer_address(d->conn.pipe, text);
}

/* Validates the request. A peer on loopback may be a local web page, so it gets the loopback checks. */
static void validate_request(const struct websocket_upgrade *d, slice head,
                             struct websocket_settings settings, struct websocket_request *r)
{
    char peer[NET_ADDR_TEXT];
    websocket_upgrade_format_peer_address(d, peer);
    settings.on_loopback |= websocket_is_loopback(slice_str(peer));
    websocket_validate(head, d->conn.tls != NULL, &settings, r);
}

static size_t on_bytes(struct net_conn *c, slice in)
{
    struct websocket_upgrade *d = upgrade_of(c);
    if (d->drains)
        return in.len;
    const struct websocket_upgrade_config *config = d->host->config(d->host->ctx);
    size_t len = websocket_head_end(in, d->seen);
    struct websocket_request r;
    const bool is_post = is_start_of_post_request(d, in);
    d->seen = in.len;
    if (len == 0 && !is_post && !websocket_may_begin(slice_first(in, BEGIN_MAX))) {
        refuse_malformed_http(d);
        return in.len;
    }
    if (len == 0 && in.len <= WEBSOCKET_HEAD_MAX)
        return 0;
    d->seen = 0;
    if (len == 0 || len > WEBSOCKET_HEAD_MAX) {
        r = (struct websocket_request){.status = 400, .reason = "HTTP request is too long"};
        len = in.len;
    } else {
        validate_request(d, slice_first(in, len), config->s, &r);
    }
    if (is_post && r.status != 101)
        r = (struct websocket_request){.status = 101, .path = WEBSOCKET_POST};
    if (r.status == 0) {
        refuse_malformed_http(d);
        return in.len;
    }
    if (r.status == 200) {
        send_file(d, &r, config->s.site);
        return len;
    }
    if (r.status != 101) {
        refuse(d, &r);
        return len;
    }
    r.unread = in;
    if (in.len > len && r.path != WEBSOCKET_POST) {
        log_failure(d, false, "client sent data before handshake is complete");
        end(d, 0);
        return in.len;
    }
    call_open_callback(d, &r);
    return in.len;
}

bool websocket_upgrade_complete(struct websocket_upgrade *d, const struct websocket_request *r,
                                struct net_conn *to, const struct net_conn_handler *handler,
                                size_t max_pending)
{
    const struct websocket_upgrade_config *config = d->host->config(d->host->ctx);
    struct websocket_loop **shared = &d->host->loops[d->conn.loop->index];
    uint8_t *answer = must_malloc(RESPONSE_MAX);
    size_t n = websocket_write_response(r, &config->s, answer, RESPONSE_MAX);
    if (*shared == NULL)
        *shared = websocket_loop_new();
    struct websocket_params params = r->params;
    params.mqtt = r->path == WEBSOCKET_MQTT;
    struct net_layer *layer = *shared == NULL ? NULL : websocket_new(*shared, &params);
    bool ok = n > 0 && n <= RESPONSE_MAX && layer != NULL;
    if (ok) {
        net_disarm(d->conn.loop, &d->timer);
        net_conn_send(&d->conn, slice_make(answer, n));
        ok = net_conn_move(to, &d->conn, handler, max_pending);
    }
    if (ok)
        net_conn_layer(to, layer);
    else if (layer != NULL)
        layer->ops->free(layer);
    free(answer);
    return ok;
}

/* ---- the connection ---- */

static void on_secured(struct net_conn *c, const char *error)
{
    struct websocket_upgrade *d = upgrade_of(c);
    if (error == NULL) {
        net_conn_start(c);
        return;
    }
    log_failure(d, true, error);
    if (strstr(error, "does not look like a TLS handshake") != NULL && c->pipe != NULL) {
        static char text[] = "HTTP/1.0 400 Bad Request\r\n\r\nThis port requires TLS: use wss://.\n";
        const struct iovec iov = {.iov_base = text, .iov_len = sizeof text - 1};
        /* The result is ignored, because the connection is closed in any case. */
        (void)env_pipe_writev(c->pipe, &iov, 1);
    }
    end(d, 0);
}

static void on_timeout(void *ctx)
{
    struct websocket_upgrade *d = ctx;
    if (d->conn.tls != NULL && !net_tls_ready(d->conn.tls))
        log_failure(d, true, "i/o timeout");
    const slice begun = slice_make(d->conn.spill, d->conn.spill_len);
    if (is_start_of_post_request(d, begun))
        call_open_callback(
            d, &(struct websocket_request){.path = WEBSOCKET_POST, .unread = begun, .is_late = true});
    else
        end(d, 0);
}

static void on_down(struct net_conn *c, enum net_down, int)
{
    end(upgrade_of(c), 0);
}

static void on_late(struct net_conn *c, size_t, size_t, bool)
{
    end(upgrade_of(c), 0);
}

static void on_closed(struct net_conn *c)
{
    net_disarm(c->loop, &upgrade_of(c)->timer);
}

static void on_free(struct net_conn *c)
{
    free(c);
}

static const struct net_conn_handler conn_handler = {.bytes = on_bytes,
                                                     .secured = on_secured,
                                                     .down = on_down,
                                                     .late = on_late,
                                                     .closed = on_closed,
                                                     .free = on_free};

static struct websocket_upgrade *new_upgrade(const struct websocket_upgrade_host *h)
{
    size_t size = (sizeof(struct websocket_upgrade) + OUTBOX_ALIGN - 1) / OUTBOX_ALIGN * OUTBOX_ALIGN;
    struct websocket_upgrade *d = must_aligned_alloc(OUTBOX_ALIGN, size);
    memset(d, 0, size);
    d->host = h;
    return d;
}

static void arm_handshake_timeout(struct websocket_upgrade *d)
{
    const int64_t configured = d->host->config(d->host->ctx)->timeout;
    const int64_t timeout = d->drains ? DRAIN_NS : configured > 0 ? configured : WEBSOCKET_UPGRADE_TIMEOUT_NS;
    net_arm(d->conn.loop, &d->timer, d->conn.loop->now + timeout, on_timeout, d);
}

void websocket_accept(const struct websocket_upgrade_host *h, struct net_loop *l, struct env_pipe *pipe)
{
    struct net_tls_context *tls = h->config(h->ctx)->tls;
    struct websocket_upgrade *d = new_upgrade(h);
    int rc = net_conn_init(&d->conn, l, pipe, &conn_handler, MAX_PENDING);
    if (rc < 0) {
        log_err(h->log, "websocket connection: %s", strerror(-rc));
        free(d);
        return;
    }
    arm_handshake_timeout(d);
    if (tls != NULL)
        net_conn_tls(&d->conn, tls, SLICE_EMPTY);
    else
        net_conn_start(&d->conn);
}

bool websocket_hand_socket_to_http_client(struct websocket_upgrade *d, const struct websocket_request *r,
                                          struct net_conn *to, const struct net_conn_handler *handler,
                                          size_t max_pending)
{
    return net_conn_move_with_unread_input(to, &d->conn, handler, max_pending, r->unread);
}

void websocket_take_back_socket(const struct websocket_upgrade_host *h, struct net_conn *from, slice unread)
{
    struct websocket_upgrade *d = new_upgrade(h);
    const size_t max_pending = from->out.max_pending;
    d->drains = unread.len == 0;
    if (from->gone || from->loop->stopping ||
        !(d->drains ? net_conn_move(&d->conn, from, &conn_handler, max_pending)
                    : net_conn_move_with_unread_input(&d->conn, from, &conn_handler, max_pending, unread))) {
        free(d);
        return;
    }
    arm_handshake_timeout(d);
    net_conn_start(&d->conn);
}

void websocket_discard_input_then_close(const struct websocket_upgrade_host *h, struct net_conn *from)
{
    websocket_take_back_socket(h, from, SLICE_EMPTY);
}
