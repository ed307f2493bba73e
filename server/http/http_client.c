#include "server/http/http_client.h"

#include "delivery/delivery.h"
#include "net/http_head.h"
#include "server/http/http_socket.h"
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

enum { REDIRECTS_MAX = 10 };

/* One call of http_fetch, or the calls on one connection. */
struct fetch {
    const struct http_request *request;
    int64_t deadline;
    struct net_tls_context *system_tls; /* created when it is first needed */
    char *error;

    /* The current request. A redirect changes these. */
    struct http_url url, proxy;
    bool post;
    bool forwarded; /* The request goes to the proxy itself, not through a tunnel. */
    struct http_socket socket;
    struct http_head head;
    size_t received;
    uint8_t buffer[HTTP_HEAD_MAX];
};

static bool fail(struct fetch *f, const char *context, const char *reason)
{
    snprintf(f->error, HTTP_ERROR_MAX, "%.30s%.200s", context, reason);
    return false;
}

static slice received(const struct fetch *f)
{
    return slice_make(f->buffer, f->received);
}

static bool fail_with_status(struct fetch *f, const char *context)
{
    char status[HTTP_ERROR_MAX];
    http_head_status(&f->head, received(f), status, sizeof status);
    return fail(f, context, status);
}

/* Appends to the buffer. Returns the number of new bytes, 0 at the end of the stream, or -1. */
static ssize_t receive(struct fetch *f)
{
    if (f->received == sizeof f->buffer) {
        fail(f, "invalid response: ", "line too long");
        return -1;
    }
    ssize_t n = http_socket_read(&f->socket, f->buffer + f->received, sizeof f->buffer - f->received);
    if (n < 0)
        fail(f, "", f->socket.error);
    else
        f->received += (size_t)n;
    return n;
}

static bool is_space(uint8_t c)
{
    return c == ' ' || c == '\t';
}

static bool has_name(const uint8_t *line, size_t len, const char *name)
{
    return len > strlen(name) && strncasecmp((const char *)line, name, strlen(name)) == 0;
}

/* Rewrites in place what a client must accept in a head and the strict parser refuses (RFC 9112, 5.1, 5.2 and
 * 6.3): folded lines, blanks before a colon, and a length beside a transfer coding. */
static void repair_head(uint8_t *head, size_t len)
{
    uint8_t *length = NULL;
    bool coded = false;
    for (size_t i = 1; i + 1 < len; i++) {
        if (head[i] == '\n' && is_space(head[i + 1])) {
            head[i] = ' ';
            head[i - 1] = head[i - 1] == '\r' ? ' ' : head[i - 1];
        }
    }
    for (uint8_t *line = head, *end = head + len;
         (line = memchr(line, '\n', (size_t)(end - line))) != NULL && ++line < end;) {
        uint8_t *colon = line;
        while (colon < end && *colon != ':' && *colon != '\n')
            colon++;
        for (; colon < end && colon > line && *colon == ':' && is_space(colon[-1]); colon--)
            memcpy(colon - 1, ": ", 2); /* NOLINT(bugprone-not-null-terminated-result) */
        coded = coded || has_name(line, (size_t)(end - line), "Transfer-Encoding:");
        length = has_name(line, (size_t)(end - line), "Content-Length:") ? line : length;
    }
    if (coded && length != NULL)
        *length = 'X';
}

/* Returns the end of the first empty line that begins after `from`, or 0. */
static size_t head_end(const struct fetch *f, size_t from)
{
    for (size_t i = from; i + 1 < f->received; i++) {
        size_t next = i + 1 + (f->buffer[i + 1] == '\r');
        if (f->buffer[i] == '\n' && next < f->received && f->buffer[next] == '\n')
            return next + 1;
    }
    return 0;
}

static bool read_head(struct fetch *f)
{
    http_head_init(&f->head);
    f->received = 0;
    for (size_t start = 0, searched = 0;;) { /* interim responses have heads of their own */
        size_t end = head_end(f, searched);
        searched = end > 0 ? end : f->received > start + 2 ? f->received - 2 : start;
        ssize_t n = end > 0 ? 1 : receive(f);
        if (end > 0)
            repair_head(f->buffer + start, end - start);
        /* The status line is judged at once, and a head that the peer has cut off at its end. */
        const uint8_t *line = memchr(f->buffer + start, '\n', f->received - start);
        size_t known = end > 0 ? end : n <= 0 || line == NULL ? f->received : (size_t)(line - f->buffer) + 1;
        enum http_head_rc rc = http_head_read(&f->head, slice_first(received(f), known));
        if (rc != HTTP_HEAD_MORE)
            return rc == HTTP_HEAD_DONE || fail(f, "invalid response: ", f->head.error);
        if (n <= 0)
            return n == 0 ? fail(f, "", "unexpected EOF") : false;
        start = end > 0 ? end : start;
    }
}

/* Sends a request, frees the bytes of its head, and reads the head of the response. */
static bool exchange(struct fetch *f, struct codec_out *out, slice body)
{
    bool complete = codec_out_ok(out), sent = complete && http_socket_write(&f->socket, codec_out_slice(out));
    free(out->ptr);
    if (!sent)
        return fail(f, "", complete ? f->socket.error : "out of memory");
    /* A server that refuses a request may reply and close before it has read the body. */
    sent = http_socket_write(&f->socket, body);
    return read_head(f) && (sent || f->head.status >= 300 || fail(f, "", f->socket.error));
}

/* ---- connecting ---- */

static bool start_tls(struct fetch *f, struct net_tls_context *tls, const char *host, const char *context)
{
    if (tls == NULL && f->system_tls == NULL)
        f->system_tls =
            net_tls_context_new(&(struct net_tls_config){.dials = true}, f->error, HTTP_ERROR_MAX);
    tls = tls != NULL ? tls : f->system_tls;
    return tls != NULL && (http_socket_start_tls(&f->socket, tls, host) || fail(f, context, f->socket.error));
}

static bool open_tunnel(struct fetch *f)
{
    struct codec_out out = {.grow = delivery_text_grow};
    http_put_connect(&out, slice_str(f->url.host), f->url.port, http_url_user(&f->proxy),
                     http_url_password(&f->proxy));
    if (!exchange(f, &out, SLICE_EMPTY))
        return false;
    if (f->head.status != 200)
        return fail_with_status(f, "proxy CONNECT failed: ");
    return f->received == f->head.length || fail(f, "proxy: ", "unexpected bytes before the TLS handshake");
}

/* Connects to the URL's server, or to the proxy that applies to it. */
static bool open_connection(struct fetch *f)
{
    const char *setting = http_proxy_for(&f->request->proxies, &f->url);
    const char *context = setting != NULL ? "proxy: " : "";
    const char *invalid = setting != NULL ? http_proxy_parse(setting, &f->proxy) : NULL;
    const struct http_url *peer = setting != NULL ? &f->proxy : &f->url;
    if (invalid != NULL)
        return fail(f, context, invalid);
    if (!http_socket_connect_unless(&f->socket, f->request->cancelled, f->request->env, f->deadline,
                                    peer->host, peer->port))
        return fail(f, context, f->socket.error);
    f->forwarded = setting != NULL && !f->url.tls;
    if (setting != NULL && f->proxy.tls && !start_tls(f, f->request->tls, f->proxy.host, context))
        return false;
    return !f->url.tls ||
           ((setting == NULL || open_tunnel(f)) && start_tls(f, f->request->tls, f->url.host, ""));
}

/* ---- one request ---- */

static void put_request(const struct fetch *f, struct codec_out *out)
{
    const struct http_url *url = &f->url;
    uint16_t port = url->port_given ? url->port : 0;
    const char *method = f->request->method;
    codec_out_put(out, slice_str(method != NULL ? method : f->post ? "POST" : "GET"));
    codec_out_byte(out, ' ');
    if (f->forwarded) {
        codec_out_put(out, SLICE_LIT("http://"));
        http_put_authority(out, slice_str(url->host), port);
    }
    codec_out_put(out, slice_str(url->target));
    codec_out_put(out, SLICE_LIT(" HTTP/1.1\r\nHost: "));
    http_put_authority(out, slice_str(url->host), port);
    codec_out_put(out, SLICE_LIT("\r\n"));
    codec_out_put(out,
                  method != NULL
                      ? f->request->headers
                      : SLICE_LIT("User-Agent: midge\r\nAccept-Encoding: identity\r\nConnection: close\r\n"));
    if (url->has_login)
        http_put_basic(out, "Authorization", http_url_user(url), http_url_password(url));
    if (f->forwarded && f->proxy.has_login)
        http_put_basic(out, "Proxy-Authorization", http_url_user(&f->proxy), http_url_password(&f->proxy));
    if (f->post) {
        char length[sizeof "\r\nContent-Length: 18446744073709551615\r\n"];
        snprintf(length, sizeof length, "\r\nContent-Length: %zu\r\n", f->request->body.len);
        codec_out_put(out, SLICE_LIT("Content-Type: "));
        codec_out_put(out, slice_str(f->request->content_type));
        codec_out_put(out, slice_str(length));
    }
    codec_out_put(out, SLICE_LIT("\r\n"));
}

static bool read_body(struct fetch *f, struct codec_out *body)
{
    slice in = slice_from(received(f), f->head.length);
    for (;;) {
        struct codec_http_event e;
        enum codec_rc rc = codec_http_next(&f->head.parser, &in, &e);
        if (rc == CODEC_MORE) {
            memmove(f->buffer, slice_ptr(in), in.len);
            f->received = in.len;
            ssize_t n = receive(f);
            if (n <= 0)
                return n == 0 && (codec_http_may_close(&f->head.parser) || fail(f, "", "unexpected EOF"));
            in = received(f);
        } else if (rc != CODEC_EVENT) {
            return fail(f, "invalid response: ", codec_http_error_text(e.error.kind));
        } else if (e.kind == CODEC_HTTP_DATA) {
            if (e.data.len > f->request->max_body - body->len)
                return fail(f, "", "response too long");
            codec_out_put(body, e.data);
            if (!codec_out_ok(body))
                return fail(f, "", "out of memory");
        } else if (e.kind == CODEC_HTTP_DONE) {
            return true;
        }
    }
}

/* Turns the current request into the one that a redirect asks for. Fails if the response is no redirect. */
static bool follow_redirect(struct fetch *f)
{
    unsigned status = f->head.status;
    bool same_method = status == 307 || status == 308, was_tls = f->url.tls;
    struct http_fields fields = http_head_fields(&f->head, received(f));
    slice location;
    if ((!same_method && (status < 301 || status > 303)) || !http_fields_next(&fields, "Location", &location))
        return fail_with_status(f, "");
    const char *invalid = http_url_resolve(&f->url, location);
    if (invalid != NULL)
        return fail(f, "invalid redirect: ", invalid);
    f->post = f->post && same_method;
    return f->url.tls || !was_tls || fail(f, "invalid redirect: ", "from https to http");
}

static bool run(struct fetch *f, struct codec_out *body)
{
    const char *invalid = http_url_parse(slice_str(f->request->url), &f->url);
    if (invalid != NULL)
        return fail(f, "", invalid);
    for (int redirects = 0; redirects <= REDIRECTS_MAX; redirects++) {
        struct codec_out out = {.grow = delivery_text_grow};
        if (!open_connection(f))
            return false;
        put_request(f, &out);
        if (f->post)
            codec_out_put(&out, f->request->body);
        if (!exchange(f, &out, SLICE_EMPTY))
            return false;
        if (f->head.status == 200)
            return read_body(f, body);
        if (!follow_redirect(f))
            return false;
        http_socket_close(&f->socket);
    }
    return fail(f, "", "stopped after 10 redirects");
}

uint8_t *http_fetch(const struct http_request *request, size_t *len, char error[HTTP_ERROR_MAX])
{
    struct codec_out body = {.grow = delivery_text_grow};
    struct fetch *f = calloc(1, sizeof *f);
    snprintf(error, HTTP_ERROR_MAX, "out of memory");
    if (f == NULL)
        return NULL;
    f->request = request;
    f->deadline = env_mono_ns(request->env) + request->timeout_ns;
    f->error = error;
    f->post = request->content_type != NULL;
    f->socket.fd = -1;
    bool ok = run(f, &body);
    http_socket_close(&f->socket);
    net_tls_context_drop(f->system_tls);
    free(f);
    *len = body.len;
    codec_out_byte(&body, '\0');
    if (ok && codec_out_ok(&body))
        return body.ptr;
    free(body.ptr);
    return NULL;
}

/* ---- connections that stay open ---- */

#define IDLE_MAX INT64_C(10000000000) /* A router may have forgotten an older connection without a reset. */

struct http_connection {
    struct fetch fetch;
    int64_t used_at;
};

struct http_connection *http_connection_new(void)
{
    struct http_connection *c = calloc(1, sizeof *c);
    if (c != NULL)
        c->fetch.socket.fd = -1;
    return c;
}

void http_connection_free(struct http_connection *c)
{
    if (c == NULL)
        return;
    http_socket_close(&c->fetch.socket);
    net_tls_context_drop(c->fetch.system_tls);
    free(c);
}

static void copy_field(const struct fetch *f, const char *name, char *to, size_t size)
{
    struct http_fields fields = http_head_fields(&f->head, received(f));
    slice value;
    if (http_fields_next(&fields, name, &value))
        snprintf(to, size, "%.*s", (int)value.len, (const char *)slice_ptr(value));
}

/* Gives an empty body its announced size, because growing it would copy it. read_body reports any failure. */
static void reserve_body(const struct fetch *f, struct codec_out *body)
{
    char text[24] = "";
    copy_field(f, "Content-Length", text, sizeof text);
    unsigned long long len = strtoull(text, NULL, 10);
    body->ptr = len > 0 && len <= f->request->max_body ? malloc((size_t)len) : NULL;
    body->cap = body->ptr != NULL ? (size_t)len : 0;
}

/* Sends the request and reads the head of the response. Closes the connection after a failure. */
static bool send_request(struct fetch *f)
{
    struct codec_out out = {.grow = delivery_text_grow};
    f->socket.deadline = f->deadline;
    bool open = f->socket.fd >= 0 || open_connection(f);
    f->socket.renewal = f->request->stall_ns;
    if (open)
        put_request(f, &out);
    if (open && exchange(f, &out, f->request->body))
        return true;
    http_socket_close(&f->socket);
    return false;
}

bool http_call(struct http_connection *c, const struct http_request *request, struct http_response *response,
               char error[HTTP_ERROR_MAX])
{
    struct fetch *f = &c->fetch;
    int64_t now = env_mono_ns(request->env);
    *response = (struct http_response){.body.grow = delivery_text_grow};
    f->request = request;
    f->deadline = now + request->timeout_ns;
    f->error = error;
    f->post = request->content_type != NULL;
    const char *invalid = http_url_parse(slice_str(request->url), &f->url);
    if (invalid != NULL)
        return fail(f, "", invalid);
    if (now - c->used_at > IDLE_MAX)
        http_socket_close(&f->socket);
    bool reused = f->socket.fd >= 0;
    if (!send_request(f) && (!reused || env_mono_ns(request->env) >= f->deadline || !send_request(f)))
        return false;
    response->status = f->head.status;
    copy_field(f, "Date", response->date, sizeof response->date);
    copy_field(f, "x-amz-bucket-region", response->bucket_region, sizeof response->bucket_region);
    copy_field(f, "Location", response->location, sizeof response->location);
    reserve_body(f, &response->body);
    bool closes = f->head.parser.close || response->status >= 300, ok = read_body(f, &response->body);
    if (closes || !ok)
        http_socket_close(&f->socket);
    c->used_at = env_mono_ns(request->env);
    return ok;
}
