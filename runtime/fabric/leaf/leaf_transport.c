/* The steps before the first INFO: a TLS-first handshake and, towards a hub, the HTTP proxy tunnel and the
 * WebSocket upgrade. See docs/spec/fabric.md 5.8 to 5.10. */
#include "fabric/leaf/leaf_private.h"

#include "websocket/handshake.h"
#include "codec/bytes.h"

#include <midge/base64.h>
#include <stdio.h>
#include <stdlib.h>

#define TLS_TIMEOUT INT64_C(2000000000) /* ns */

#define DEFLATE_OFFER_HEADER                                                     \
    "Sec-Websocket-Extensions: permessage-deflate; server_no_context_takeover; " \
    "client_no_context_takeover\r\n"

/* ---- accepted connections ---- */

static void on_tls_timeout(void *ctx)
{
    struct leaf *f = ctx;
    link_log(&f->link, LOG_ERR, "TLS leafnode handshake error: timeout");
    link_close(&f->link, "TLS Handshake Failure");
}

void leaf_limit_handshake(struct leaf *f, int64_t ns)
{
    struct net_loop *l = f->link.conn.loop;
    if (!f->link.conn.closing)
        net_arm(l, &f->hub_timer, l->now + (ns > 0 ? ns : TLS_TIMEOUT), on_tls_timeout, f);
}

static void accept_tls(struct leaf *f, slice first)
{
    const struct leaf_inbound *inbound = &leaf_inbound_state_of(f)->inbound;
    leaf_limit_handshake(f, inbound->tls_timeout);
    link_secure(&f->link, inbound->tls, first);
}

/* A peer that sends bytes before it has received INFO is starting a TLS handshake. */
static size_t on_bytes_before_info(struct link *l, slice in)
{
    l->raw = NULL;
    net_disarm(l->conn.loop, &leaf_of(l)->hub_timer);
    accept_tls(leaf_of(l), in);
    return in.len;
}

static void on_tls_first_timeout(void *ctx)
{
    struct leaf *f = ctx;
    f->link.raw = NULL;
    leaf_send_first_info(f);
    accept_tls(f, SLICE_EMPTY);
}

void leaf_open(struct leaf *f)
{
    struct link *l = &f->link;
    const struct leaf_inbound *inbound = &leaf_inbound_state_of(f)->inbound;
    if (inbound->tls_map && l->conn.tls != NULL) /* The WebSocket listener has done the handshake. */
        leaf_store_certificate(f);
    if (l->conn.layer != NULL || inbound->tls == NULL) {
        leaf_send_first_info(f);
    } else if (inbound->tls_first && inbound->tls_wait > 0) {
        l->raw = on_bytes_before_info;
        net_arm(l->conn.loop, &f->hub_timer, l->conn.loop->now + inbound->tls_wait, on_tls_first_timeout, f);
    } else {
        if (!inbound->tls_first)
            leaf_send_first_info(f);
        accept_tls(f, SLICE_EMPTY);
    }
}

/* ---- HTTP ---- */

/* Sends a request, frees its bytes, and passes what the peer sends next to `on_response`. */
static void send_request(struct leaf *f, struct codec_out *request,
                         size_t (*on_response)(struct link *, slice))
{
    http_head_init(&f->http);
    f->link.raw = on_response;
    net_conn_send(&f->link.conn, codec_out_slice(request));
    free(request->ptr);
}

/* Returns true when the head of the response is complete. An invalid head closes the link. */
static bool read_head(struct leaf *f, slice in)
{
    enum http_head_rc rc = http_head_read(&f->http, in);
    if (rc == HTTP_HEAD_INVALID) {
        char text[160];
        snprintf(text, sizeof text, "invalid HTTP response: %s", f->http.error);
        link_give_up(&f->link, text);
    }
    return rc == HTTP_HEAD_DONE;
}

static slice trimmed(slice s)
{
    while (s.len > 0 && s.ptr[0] == ' ')
        s = slice_from(s, 1);
    while (s.len > 0 && s.ptr[s.len - 1] == ' ')
        s.len--;
    return s;
}

/* Returns true if the head has this field. The value is compared in any letter case unless `exact` is set. */
static bool has_line(struct http_fields head, const char *name, slice value, bool exact)
{
    slice has;
    while (http_fields_next(&head, name, &has)) {
        if (exact ? slice_eq(has, value) : bytes_equal_folded(has, value))
            return true;
    }
    return false;
}

/* Returns the trimmed text before the separator, and advances `rest` past the separator. */
static slice next_list_item(slice *rest, uint8_t separator)
{
    const uint8_t *end = rest->len == 0 ? NULL : memchr(rest->ptr, separator, rest->len);
    slice part = slice_first(*rest, end == NULL ? rest->len : (size_t)(end - rest->ptr));
    *rest = slice_from(*rest, part.len + (end != NULL));
    return trimmed(part);
}

/* ---- WebSocket ---- */

bool leaf_is_websocket(const struct leaf_remote *r)
{
    const struct fabric_url *u = r->url_count > 0 ? &r->urls[0] : NULL;
    return u != NULL && (slice_eq_str(u->scheme, "ws") || slice_eq_str(u->scheme, "wss"));
}

static bool is_upgrade(const struct leaf *f, struct http_fields head)
{
    uint8_t accept[WEBSOCKET_ACCEPT_TEXT];
    return f->http.status == 101 && has_line(head, "Upgrade", SLICE_LIT("websocket"), false) &&
           has_line(head, "Connection", SLICE_LIT("upgrade"), false) &&
           websocket_accept_key(slice_make(f->ws_key, sizeof f->ws_key), accept) &&
           has_line(head, "Sec-WebSocket-Accept", slice_make(accept, sizeof accept), true);
}

enum deflate { DEFLATE_NONE, DEFLATE_FINE, DEFLATE_KEEPS_CONTEXT };

/* Returns whether the hub compresses frames, and whether it keeps the compression context between them. */
static enum deflate deflate_of(struct http_fields head)
{
    slice value;
    while (http_fields_next(&head, "Sec-WebSocket-Extensions", &value)) {
        while (value.len > 0) {
            slice extension = next_list_item(&value, ',');
            unsigned fresh = 0;
            if (!bytes_equal_folded(next_list_item(&extension, ';'), SLICE_LIT("permessage-deflate")))
                continue;
            while (extension.len > 0) {
                slice word = next_list_item(&extension, ';');
                fresh |= bytes_equal_folded(word, SLICE_LIT("server_no_context_takeover")) ? 1U : 0;
                fresh |= bytes_equal_folded(word, SLICE_LIT("client_no_context_takeover")) ? 2U : 0;
            }
            return fresh == 3 ? DEFLATE_FINE : DEFLATE_KEEPS_CONTEXT;
        }
    }
    return DEFLATE_NONE;
}

static bool begin_frames(struct leaf *f, struct http_fields head, slice rest)
{
    struct leaf_nodes *n = leaf_nodes_of(f);
    struct link *l = &f->link;
    const struct websocket_params params = {
        .dials = l->params->env,
        .compress = leaf_remote_of(f)->ws_compression && deflate_of(head) == DEFLATE_FINE,
        .unmasked =
            leaf_remote_of(f)->ws_no_masking && has_line(head, "Nats-No-Masking", SLICE_LIT("true"), true),
        .max_payload = f->highest_max_payload};
    if (n->websocket == NULL)
        n->websocket = websocket_loop_new();
    struct net_layer *layer = n->websocket == NULL ? NULL : websocket_new(n->websocket, &params);
    if (layer == NULL)
        return false;
    net_conn_layer(&l->conn, layer);
    if (params.compress)
        l->offered_compression = COMPRESSION_OFF; /* WebSocket already compresses the frames. */
    bool ok = websocket_feed(layer, rest);
    net_conn_read_buffered(&l->conn);
    return ok;
}

static size_t on_upgrade(struct link *l, slice in)
{
    struct leaf *f = leaf_of(l);
    if (!read_head(f, in))
        return 0;
    l->raw = NULL;
    struct http_fields head = http_head_fields(&f->http, in);
    const char *wrong = NULL;
    if (!is_upgrade(f, head))
        wrong = "invalid websocket connection";
    else if (leaf_remote_of(f)->ws_compression && deflate_of(head) == DEFLATE_KEEPS_CONTEXT)
        wrong = "compression negotiation error";
    else if (!begin_frames(f, head, slice_from(in, f->http.length)))
        wrong = "out of memory";
    f->upgrade_error = wrong;
    if (wrong != NULL)
        link_close(l, "Read Error");
    return in.len;
}

void leaf_upgrade(struct leaf *f)
{
    struct link *l = &f->link;
    const struct fabric_url *u = dial_url(l->dial);
    slice path = u->path;
    struct codec_out out = MUST_OUT;
    uint8_t random[16];
    env_random(l->params->env, random, sizeof random);
    codec_base64_encode(slice_make(random, sizeof random), CODEC_BASE64_STD, f->ws_key);
    while (path.len > 0 && path.ptr[path.len - 1] == '/')
        path.len--;
    codec_out_put(&out, SLICE_LIT("GET "));
    codec_out_put(&out, path);
    codec_out_put(&out, SLICE_LIT("/leafnode HTTP/1.1\r\nHost: "));
    http_put_authority(&out, u->host, u->port);
    codec_out_put(&out, SLICE_LIT("\r\nUser-Agent: Go-http-client/1.1\r\nConnection: Upgrade\r\n"));
    codec_out_put(&out, slice_str(leaf_remote_of(f)->ws_no_masking ? "Nats-No-Masking: true\r\n" : ""));
    codec_out_put(&out, SLICE_LIT("Sec-WebSocket-Key: "));
    codec_out_put(&out, slice_make(f->ws_key, sizeof f->ws_key));
    codec_out_put(&out, SLICE_LIT("\r\nSec-WebSocket-Version: 13\r\n"));
    codec_out_put(&out, slice_str(leaf_remote_of(f)->ws_compression ? DEFLATE_OFFER_HEADER : ""));
    codec_out_put(&out, SLICE_LIT("Upgrade: websocket\r\n\r\n"));
    send_request(f, &out, on_upgrade);
}

/* ---- a proxy ---- */

static size_t on_tunnel(struct link *l, slice in)
{
    struct leaf *f = leaf_of(l);
    if (!read_head(f, in))
        return 0;
    if (f->http.status != 200) {
        char status[200], text[300];
        http_head_status(&f->http, in, status, sizeof status);
        snprintf(text, sizeof text, "proxy CONNECT failed: %s", status);
        link_give_up(l, text);
        return 0;
    }
    size_t used = f->http.length; /* leaf_on_reachable may start the next request */
    l->raw = NULL;
    leaf_on_reachable(f);
    return used;
}

void leaf_tunnel(struct leaf *f)
{
    struct link *l = &f->link;
    const struct leaf_remote *r = leaf_remote_of(f);
    if (r->proxy_tls != NULL && l->conn.tls == NULL) {
        char name[256];
        snprintf(name, sizeof name, "%.*s", LOG_SLICE(r->proxy.host));
        l->to_proxy = true; /* leaf_secured calls this function again after the handshake. */
        leaf_limit_handshake(f, r->proxy_tls_timeout);
        net_conn_tls_dial(&l->conn, r->proxy_tls, SLICE_EMPTY, name);
        return;
    }
    struct codec_out out = MUST_OUT;
    http_put_connect(&out, dial_url(l->dial)->host, dial_url(l->dial)->port, r->proxy_user,
                     r->proxy_password);
    send_request(f, &out, on_tunnel);
}
