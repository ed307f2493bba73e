/* Reads the POST requests of one HTTP client and logs it in. At a request with another method or other
 * credentials, it hands the socket back to the WebSocket listener, which handles that request. */
#include "base/duration.h"
#include "base/must.h"
#include "http/http_private.h"

#include <openssl/crypto.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

/* The idle timeout. It exceeds the 600 seconds after which load balancers drop an idle connection, so that
 * they never send a request on a connection that the server is closing. */
#define IDLE_NS  (660 * NS_PER_SECOND)
#define PROBE_NS (NS_PER_SECOND / 2)
/* A message buffer up to this size is reused for the connection's next request. */
#define KEPT_BYTES 4096

static const struct websocket_upgrade_config *config_of(const struct client *c)
{
    return client_settings(c->host)->upgrade;
}

/* ---- the end of a request ---- */

static void on_read_timeout(void *client)
{
    struct client *c = client;
    if (http_of(c)->phase == HTTP_IDLE)
        client_close(c, CLOSE_STALE);
    else
        http_refuse(c, (struct http_response){.status = 408},
                    "the request did not arrive within websocket.handshake_timeout");
}

static void arm_read_timeout(struct client *c, int64_t after)
{
    net_arm(c->conn.loop, &http_of(c)->timer, c->conn.loop->now + after, on_read_timeout, c);
}

static void begin_request(struct client *c)
{
    const int64_t timeout = config_of(c)->timeout;
    http_of(c)->phase = HTTP_HEAD;
    arm_read_timeout(c, timeout > 0 ? timeout : WEBSOCKET_UPGRADE_TIMEOUT_NS);
}

/* The connection closes after an incomplete request, because the start of the next is unknown. It also closes
 * between requests if the server is about to stop, so that the sender goes to another server. */
static bool must_close_after_response(const struct client *c)
{
    const struct http *h = http_of(c);
    return h->phase != HTTP_WAITING || !h->request.keeps_alive || client_is_retiring(c) ||
           atomic_load(&c->host->lame_duck);
}

static void end_request(struct client *c, bool closes)
{
    struct http *h = http_of(c);
    const bool is_complete = h->phase == HTTP_WAITING;
    net_disarm(c->conn.loop, &h->probe);
    h->has_unread_input = !is_complete || (closes && h->has_parked);
    h->phase = HTTP_IDLE;
    if (closes) {
        client_close(c, is_complete ? CLOSE_CLIENT : CLOSE_PROTOCOL);
        return;
    }
    if (h->message.cap > KEPT_BYTES) {
        free(h->message.ptr);
        h->message = (struct codec_out){.grow = array_grow_out};
    }
    arm_read_timeout(c, IDLE_NS);
    if (h->has_parked) {
        h->has_parked = false;
        net_conn_resume(&c->conn);
    }
}

void http_send_response(struct client *c, struct http_response r)
{
    r.closes |= must_close_after_response(c);
    http_write_response(c, &r);
    end_request(c, r.closes);
}

void http_refuse(struct client *c, struct http_response r, const char *format, ...)
{
    char cause[HTTP_CAUSE_MAX];
    va_list args;
    va_start(args, format);
    vsnprintf(cause, sizeof cause, format, args);
    va_end(args);
    r.closes |= must_close_after_response(c);
    client_log(c, LOG_DBG, "HTTP request failed with %d: %s", r.status, cause);
    http_write_error(c, r, cause);
    end_request(c, r.closes);
}

/* ---- senders that may have gone ---- */

/* While reading is paused, the server notices no TCP reset, and an EOF may mean only that the sender has shut
 * down writing. Only a write reveals a closed socket, so this timer sends the response's first bytes early.
 */
static void probe_for_closed_sender(void *client)
{
    struct client *c = client;
    if (c->conn.write_error != 0)
        client_close(c, CLOSE_WRITE);
    else if (http_probe_peer_with_next_byte(c))
        net_arm(c->conn.loop, &http_of(c)->probe, c->conn.loop->now + PROBE_NS, probe_for_closed_sender, c);
}

static void pause_until_response(struct client *c)
{
    struct http *h = http_of(c);
    if (h->has_parked)
        return;
    h->has_parked = true;
    net_conn_park(&c->conn);
    net_arm(c->conn.loop, &h->probe, c->conn.loop->now + PROBE_NS, probe_for_closed_sender, c);
}

/* Returns true if a complete request awaits its response, unless the rate limit still delays it. */
static bool stays_open_after_eof(struct client *c)
{
    struct http *h = http_of(c);
    if (h->phase != HTTP_WAITING || !h->was_charged)
        return false;
    h->request.keeps_alive = false;
    pause_until_response(c);
    return true;
}

/* ---- reading ---- */

static void hand_socket_back_to_listener(struct client *c, slice unread)
{
    http_of(c)->phase = HTTP_IDLE;
    http_of(c)->unread = unread;
    client_close(c, CLOSE_CLIENT);
}

static void log_in(struct client *c, slice authorization)
{
    struct http *h = http_of(c);
    struct codec_connect said;
    uint8_t *room = must_malloc(authorization.len + 1);
    codec_connect_defaults(&said);
    said.verbose = said.pedantic = false;
    h->authorization = must_copy_as_string(authorization.ptr, authorization.len);
    h->authorization_len = authorization.len;
    const bool is_understood = http_credentials_read(authorization, room, &said);
    h->user = must_copy_as_string(slice_ptr(said.user), said.user.len);
    if (is_understood)
        client_login(c, &said);
    else
        http_refuse(c, (struct http_response){.status = 401},
                    "Authorization must be \"Basic\" with a user and a password, or \"Bearer\" with a token");
    free(room);
}

/* Compares in constant time, because a proxy may send an attacker's requests on this same connection. */
static bool has_same_credentials(const struct http *h, slice authorization)
{
    return h->authorization_len == authorization.len &&
           CRYPTO_memcmp(h->authorization, slice_ptr(authorization), authorization.len) == 0;
}

/* Returns whether the message can grow by `more` bytes. Otherwise it refuses the request. */
static bool accept_size_or_refuse_request(struct client *c, uint64_t more)
{
    const struct http *h = http_of(c);
    const uint64_t size = h->message.len - h->request.subject_len, most = client_max_payload(c);
    if (!codec_out_ok(&h->message))
        http_refuse(c, (struct http_response){.status = 503}, "out of memory");
    else if (more > most || size + more > most)
        http_refuse(c, (struct http_response){.status = 413},
                    "the body and the headers exceed the max_payload of %u bytes", client_max_payload(c));
    return !c->conn.closing;
}

/* Parses the request head, and consumes it unless it waits for a login, after which it is parsed again. */
static void read_head(struct client *c, slice *in)
{
    struct http *h = http_of(c);
    const size_t len = websocket_head_end(*in, h->searched);
    h->searched = len == 0 ? in->len : 0;
    if ((len == 0 ? in->len : len) > WEBSOCKET_HEAD_MAX)
        http_refuse(c, (struct http_response){.status = 431}, "the request head exceeds %d bytes",
                    WEBSOCKET_HEAD_MAX);
    if (len == 0 || c->conn.closing)
        return;
    const struct http_rules rules = {&config_of(c)->s, c->conn.tls != NULL,
                                     client_settings(c->host)->max_control_line};
    struct http_request *r = &h->request;
    h->message.len = 0;
    h->request = http_request_read(&h->parser, slice_first(*in, len), &rules, &h->message);
    if (!r->is_post || (h->authorization != NULL && !has_same_credentials(h, r->authorization)))
        hand_socket_back_to_listener(c, *in);
    else if (r->refusal != 0 && codec_out_ok(&h->message))
        http_refuse(c, (struct http_response){.status = r->refusal}, "%s", r->cause);
    else if (h->authorization == NULL && accept_size_or_refuse_request(c, 0))
        log_in(c, r->authorization);
    if (c->conn.closing || c->conn.parked > 0)
        return;
    http_headers_add_id_and_finish(&r->headers, client_account(c)->name,
                                   slice_str(c->stamp != NULL ? c->stamp : h->user), r->subject_len,
                                   &h->message);
    r->hdr_len = h->message.len - r->subject_len;
    if (!accept_size_or_refuse_request(c, r->length))
        return;
    *in = slice_from(*in, len);
    h->phase = HTTP_BODY;
    if (r->expects_continue)
        net_conn_send(&c->conn, SLICE_LIT("HTTP/1.1 100 Continue\r\n\r\n"));
}

static void read_body(struct client *c, slice *in)
{
    struct http *h = http_of(c);
    struct codec_http_event e;
    enum codec_rc rc;
    while ((rc = codec_http_next(&h->parser, in, &e)) == CODEC_EVENT && e.kind != CODEC_HTTP_DONE) {
        if (e.kind != CODEC_HTTP_DATA)
            continue;
        if (!accept_size_or_refuse_request(c, e.data.len))
            return;
        codec_out_put(&h->message, e.data);
    }
    if (rc == CODEC_ERROR) {
        http_refuse(c, (struct http_response){.status = 400}, "%s", codec_http_error_text(e.error.kind));
    } else if (rc != CODEC_EVENT && in->len > WEBSOCKET_HEAD_MAX) {
        http_refuse(c, (struct http_response){.status = 400}, "a line between the chunks is too long");
    } else if (rc == CODEC_EVENT && accept_size_or_refuse_request(c, 0)) {
        h->phase = HTTP_WAITING;
        http_begin_publishing_request(c);
    }
}

/* Some senders end a body with a spare line break, which begins no request (RFC 9112, section 2.2). */
static slice skip_line_breaks(const struct http *h, slice in)
{
    while (h->phase != HTTP_HEAD && h->phase != HTTP_BODY && in.len > 0 &&
           (in.ptr[0] == '\r' || in.ptr[0] == '\n'))
        in = slice_from(in, 1);
    return in;
}

static size_t on_bytes(struct client *c, slice all)
{
    struct http *h = http_of(c);
    slice in = skip_line_breaks(h, all);
    delivery_begin_read(client_delivery(c));
    while (in.len > 0 && h->phase != HTTP_WAITING && !c->conn.closing && c->conn.parked == 0 &&
           !delivery_yields(client_delivery(c), &c->conn, in)) {
        if (h->phase == HTTP_IDLE)
            begin_request(c);
        if (h->phase == HTTP_HEAD)
            read_head(c, &in);
        if (h->phase == HTTP_BODY)
            read_body(c, &in);
        /* If the connection is closing, `in` points to freed memory. */
        if (h->phase == HTTP_HEAD || h->phase == HTTP_BODY || c->conn.closing)
            break;
        in = skip_line_breaks(h, in);
    }
    if (h->phase == HTTP_WAITING && in.len > 0)
        pause_until_response(c);
    /* A body that is still arriving counts toward the memory budget. */
    net_conn_sink(&c->conn, NULL, h->phase == HTTP_BODY ? h->message.len : 0);
    return all.len - in.len;
}

/* ---- the client's lifecycle ---- */

static void on_login(struct client *c)
{
    if (c->first_label == NULL)
        client_extend_label(c);
}

static bool has_open_request(const struct client *c)
{
    return http_of(c)->phase != HTTP_IDLE;
}

static void on_error(struct client *c, slice text)
{
    snprintf(http_of(c)->error, sizeof http_of(c)->error, "%.*s", LOG_SLICE(text));
}

/* Returns the HTTP status for a request that this close interrupts, or 0 if the sender is gone. */
static int http_status_for_close(enum close_reason why)
{
    switch (why) {
    case CLOSE_CLIENT:
    case CLOSE_READ:
    case CLOSE_WRITE:
    case CLOSE_SLOW_PENDING:
    case CLOSE_SLOW_DEADLINE:
        return 0;
    case CLOSE_AUTH:
    case CLOSE_AUTH_EXPIRED:
    case CLOSE_REVOKED:
    case CLOSE_MISSING_ACCOUNT:
        return 401;
    case CLOSE_TLS:
    case CLOSE_PROXY_NOT_TRUSTED:
    case CLOSE_PROXY_REQUIRED:
        return 403;
    default:
        return 503;
    }
}

static void last_words(struct client *c, enum close_reason why)
{
    struct http *h = http_of(c);
    const int status = h->phase == HTTP_IDLE ? 0 : http_status_for_close(why);
    net_disarm(c->conn.loop, &h->timer);
    net_disarm(c->conn.loop, &h->probe);
    if (status != 0) {
        /* A message that still awaits its PubAck or reply may be lost, so 503 makes the sender retry. */
        const struct http_response r = {.status = h->phase == HTTP_WAITING ? 503 : status, .closes = true};
        http_write_error(c, r, h->error[0] != '\0' ? h->error : close_reason_text(why));
        h->has_unread_input = h->phase != HTTP_WAITING;
    }
    if (h->phase == HTTP_BODY) { /* A lack of memory may have caused the close, so free the body now. */
        free(h->message.ptr);
        h->message = (struct codec_out){.grow = array_grow_out};
    }
    h->phase = HTTP_IDLE;
    if (h->unread.len > 0)
        websocket_take_back_socket(h->listener, &c->conn, h->unread);
    else if (h->has_unread_input)
        websocket_discard_input_then_close(h->listener, &c->conn);
}

static void on_client_closing(struct client *c, enum close_reason)
{
    http_close_inbox(c);
}

static void on_free(struct client *c)
{
    struct http *h = http_of(c);
    free(h->message.ptr);
    free(h->authorization);
    free(h->user);
    free(h);
}

void http_accept(struct client_host *host, const struct websocket_upgrade_host *listener,
                 struct websocket_upgrade *d, const struct websocket_request *r)
{
    static const struct client_speech speech = {.bytes = on_bytes,
                                                .let_in = on_login,
                                                .error = on_error,
                                                .outlasts_input = stays_open_after_eof,
                                                .has_open_request = has_open_request,
                                                .last_words = last_words,
                                                .leaving = on_client_closing,
                                                .free = on_free};
    struct client *c = client_new();
    if (!websocket_hand_socket_to_http_client(d, r, &c->conn, &client_handler,
                                              client_settings(host)->max_pending)) {
        free(c);
        return;
    }
    struct http *h = must_malloc(sizeof *h);
    *h = (struct http){.listener = listener, .message = {.grow = array_grow_out}};
    c->own = h;
    c->speech = &speech;
    c->needs_secret = r->needs_secret;
    client_begin(c, host, CLIENT_HTTP, r->forwarded);
    /* The flag keeps mappings and imports on other servers from turning the message into an API request. */
    c->origin.unrequested = true;
    begin_request(c);
    if (r->is_late)
        arm_read_timeout(c, 0);
    client_begin_upgraded(c);
}
