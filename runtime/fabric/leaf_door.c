/* What comes before the first INFO: TLS that may begin first; towards a hub the tunnel of an HTTP proxy, and
 * the upgrade to WebSocket. docs/spec/fabric.md 5.8 to 5.10. */
#include "fabric/leaf.h"

#include "websocket/handshake.h"

#include <midge/base64.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#define HEAD_MAX 8192 /* bytes of an answer's head */
#define OFFER                                                                    \
    "Sec-Websocket-Extensions: permessage-deflate; server_no_context_takeover; " \
    "client_no_context_takeover\r\n"

/* ---- who comes in ---- */

static void on_tls_timeout(void *ctx)
{
    struct leaf *f = ctx;
    link_log(&f->link, LOG_ERR, "TLS leafnode handshake error: timeout");
    link_close(&f->link, "TLS Handshake Failure");
}

static void accept_tls(struct leaf *f, slice first)
{
    struct net_loop *l = f->link.conn.loop;
    const struct leaf_door *door = &leaf_entry_of(f)->door;
    if (door->tls_timeout > 0)
        net_arm(l, &f->hub_timer, l->now + door->tls_timeout, on_tls_timeout, f);
    link_secure(&f->link, door->tls, first);
}

/* It has said something before it heard anything: that is TLS. */
static size_t on_early(struct link *l, slice in)
{
    l->raw = NULL;
    net_disarm(l->conn.loop, &leaf_of(l)->hub_timer);
    accept_tls(leaf_of(l), in);
    return in.len;
}

static void on_quiet(void *ctx)
{
    struct leaf *f = ctx;
    f->link.raw = NULL;
    leaf_greet(f);
    accept_tls(f, SLICE_EMPTY);
}

void leaf_open(struct leaf *f)
{
    struct link *l = &f->link;
    const struct leaf_door *door = &leaf_entry_of(f)->door;
    if (l->conn.layer != NULL || door->tls == NULL) {
        leaf_greet(f);
    } else if (door->tls_first && door->tls_wait > 0) {
        l->raw = on_early;
        net_arm(l->conn.loop, &f->hub_timer, l->conn.loop->now + door->tls_wait, on_quiet, f);
    } else {
        if (!door->tls_first)
            leaf_greet(f);
        accept_tls(f, SLICE_EMPTY);
    }
}

/* ---- heads ---- */

/* The length of the head with its empty line; 0: it has not all come, or it is too long and all is over. */
static size_t head_length(struct leaf *f, slice in)
{
    const uint8_t *end = in.len == 0 ? NULL : memmem(in.ptr, in.len, "\r\n\r\n", 4);
    size_t n = end == NULL ? 0 : (size_t)(end - in.ptr) + 4;
    if (n > HEAD_MAX || (n == 0 && in.len > HEAD_MAX))
        link_give_up(&f->link, "invalid answer");
    return f->link.conn.closing ? 0 : n;
}

/* What stands behind "HTTP/1.1 ": "200 OK". */
static slice status_of(slice head)
{
    const uint8_t *start = head.ptr;
    const uint8_t *end = memchr(start, '\r', head.len);
    const uint8_t *blank = end == NULL ? NULL : memchr(start, ' ', (size_t)(end - start));
    return blank == NULL || !slice_starts(head, SLICE_LIT("HTTP/1."))
               ? SLICE_EMPTY
               : slice_make(blank + 1, (size_t)(end - blank) - 1);
}

static slice trimmed(slice s)
{
    while (s.len > 0 && s.ptr[0] == ' ')
        s = slice_from(s, 1);
    while (s.len > 0 && s.ptr[s.len - 1] == ' ')
        s.len--;
    return s;
}

static bool same_word(slice a, slice b)
{
    return a.len == b.len &&
           (a.len == 0 || strncasecmp((const char *)a.ptr, (const char *)b.ptr, a.len) == 0);
}

/* The value of the next line "NAME: VALUE", behind which `head` then begins; `name` in any letter case. */
static bool next_line(slice *head, const char *name, slice *value)
{
    size_t n = strlen(name);
    while (head->len > 0) {
        const uint8_t *end = memchr(head->ptr, '\n', head->len);
        slice line = slice_first(*head, end == NULL ? head->len : (size_t)(end - head->ptr));
        *head = slice_from(*head, line.len + (end != NULL));
        if (line.len > 0 && line.ptr[line.len - 1] == '\r')
            line.len--;
        if (line.len <= n || line.ptr[n] != ':' || !same_word(slice_first(line, n), slice_str(name)))
            continue;
        *value = trimmed(slice_from(line, n + 1));
        return true;
    }
    return false;
}

/* Is there such a line? The value is compared in any letter case, too, where `exact` is not set. */
static bool has_line(slice head, const char *name, slice value, bool exact)
{
    slice has;
    while (next_line(&head, name, &has)) {
        if (exact ? slice_eq(has, value) : same_word(has, value))
            return true;
    }
    return false;
}

/* What stands before the separator; `rest` goes on behind it. */
static slice cut(slice *rest, uint8_t separator)
{
    const uint8_t *end = rest->len == 0 ? NULL : memchr(rest->ptr, separator, rest->len);
    slice part = slice_first(*rest, end == NULL ? rest->len : (size_t)(end - rest->ptr));
    *rest = slice_from(*rest, part.len + (end != NULL));
    return trimmed(part);
}

static void put_host(char *to, size_t size, const struct fabric_url *u)
{
    bool v6 = memchr(u->host.ptr, ':', u->host.len) != NULL;
    snprintf(to, size, "%s%.*s%s:%u", v6 ? "[" : "", LOG_SLICE(u->host), v6 ? "]" : "", u->port);
}

/* ---- WebSocket ---- */

bool leaf_is_websocket(const struct leaf_remote *r)
{
    const struct fabric_url *u = r->url_count > 0 ? &r->urls[0] : NULL;
    return u != NULL && (slice_eq_str(u->scheme, "ws") || slice_eq_str(u->scheme, "wss"));
}

static bool is_upgrade(const struct leaf *f, slice head)
{
    uint8_t accept[WEBSOCKET_ACCEPT_TEXT];
    return slice_starts(status_of(head), SLICE_LIT("101")) &&
           has_line(head, "Upgrade", SLICE_LIT("websocket"), false) &&
           has_line(head, "Connection", SLICE_LIT("upgrade"), false) &&
           websocket_accept_key(slice_make(f->ws_key, sizeof f->ws_key), accept) &&
           has_line(head, "Sec-WebSocket-Accept", slice_make(accept, sizeof accept), true);
}

enum deflate { DEFLATE_NONE, DEFLATE_FINE, DEFLATE_KEEPS_CONTEXT };

/* Does the hub compress frames, and each by itself? */
static enum deflate deflate_of(slice head)
{
    slice value;
    while (next_line(&head, "Sec-WebSocket-Extensions", &value)) {
        while (value.len > 0) {
            slice extension = cut(&value, ',');
            unsigned fresh = 0;
            if (!same_word(cut(&extension, ';'), SLICE_LIT("permessage-deflate")))
                continue;
            while (extension.len > 0) {
                slice word = cut(&extension, ';');
                fresh |= same_word(word, SLICE_LIT("server_no_context_takeover")) ? 1U : 0;
                fresh |= same_word(word, SLICE_LIT("client_no_context_takeover")) ? 2U : 0;
            }
            return fresh == 3 ? DEFLATE_FINE : DEFLATE_KEEPS_CONTEXT;
        }
    }
    return DEFLATE_NONE;
}

static bool begin_frames(struct leaf *f, slice head, slice rest)
{
    struct leaf_nodes *n = leaf_nodes_of(f);
    struct link *l = &f->link;
    const struct websocket_terms terms = {
        .dials = l->terms->env,
        .compress = leaf_remote_of(f)->ws_compression && deflate_of(head) == DEFLATE_FINE,
        .unmasked =
            leaf_remote_of(f)->ws_no_masking && has_line(head, "Nats-No-Masking", SLICE_LIT("true"), true),
        .max_payload = l->terms->max_payload > 0 ? (uint32_t)l->terms->max_payload : UINT32_C(1) << 30};
    if (n->websocket == NULL)
        n->websocket = websocket_loop_new();
    struct net_layer *layer = n->websocket == NULL ? NULL : websocket_new(n->websocket, &terms);
    if (layer == NULL)
        return false;
    net_conn_layer(&l->conn, layer);
    if (terms.compress)
        l->packs = COMPRESSION_OFF; /* once is enough */
    bool ok = websocket_feed(layer, rest);
    net_conn_look_again(&l->conn);
    return ok;
}

static size_t on_upgrade(struct link *l, slice in)
{
    struct leaf *f = leaf_of(l);
    size_t n = head_length(f, in);
    if (n == 0)
        return 0;
    l->raw = NULL;
    slice head = slice_first(in, n);
    const char *wrong = NULL;
    if (!is_upgrade(f, head))
        wrong = "invalid websocket connection";
    else if (leaf_remote_of(f)->ws_compression && deflate_of(head) == DEFLATE_KEEPS_CONTEXT)
        wrong = "compression negotiation error";
    else if (!begin_frames(f, head, slice_from(in, n)))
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
    char host[300], text[1024];
    uint8_t random[16];
    env_random(l->terms->env, random, sizeof random);
    codec_base64_encode(slice_make(random, sizeof random), CODEC_BASE64_STD, f->ws_key);
    while (path.len > 0 && path.ptr[path.len - 1] == '/')
        path.len--;
    put_host(host, sizeof host, u);
    snprintf(text, sizeof text,
             "GET %.*s/leafnode HTTP/1.1\r\nHost: %s\r\nUser-Agent: Go-http-client/1.1\r\nConnection: "
             "Upgrade\r\n%s"
             "Sec-WebSocket-Key: %.*s\r\nSec-WebSocket-Version: 13\r\n%sUpgrade: websocket\r\n\r\n",
             LOG_SLICE(path), host, leaf_remote_of(f)->ws_no_masking ? "Nats-No-Masking: true\r\n" : "",
             (int)sizeof f->ws_key, (const char *)f->ws_key, leaf_remote_of(f)->ws_compression ? OFFER : "");
    l->raw = on_upgrade;
    net_conn_send(&l->conn, slice_str(text));
}

/* ---- a proxy ---- */

static size_t on_tunnel(struct link *l, slice in)
{
    struct leaf *f = leaf_of(l);
    size_t n = head_length(f, in);
    if (n == 0)
        return 0;
    slice status = status_of(slice_first(in, n));
    if (!slice_starts(status, SLICE_LIT("200"))) {
        char text[300];
        snprintf(text, sizeof text, "proxy CONNECT failed: %.*s", LOG_SLICE(status));
        link_give_up(l, text);
        return 0;
    }
    l->raw = NULL;
    leaf_enter(f);
    return n;
}

void leaf_tunnel(struct leaf *f)
{
    struct link *l = &f->link;
    const struct leaf_remote *r = leaf_remote_of(f);
    if (r->proxy_tls != NULL && l->conn.tls == NULL) {
        char name[256];
        snprintf(name, sizeof name, "%.*s", LOG_SLICE(r->proxy.host));
        l->to_proxy = true; /* leaf_secured comes back */
        net_conn_tls_dial(&l->conn, r->proxy_tls, SLICE_EMPTY, name);
        return;
    }
    char host[300], text[2048], both[600];
    uint8_t basic[900];
    size_t n = 0;
    put_host(host, sizeof host, dial_url(l->dial));
    if (r->proxy_user.len > 0) {
        snprintf(both, sizeof both, "%.*s:%.*s", LOG_SLICE(r->proxy_user), LOG_SLICE(r->proxy_password));
        n = codec_base64_size(strlen(both), CODEC_BASE64_STD);
        codec_base64_encode(slice_str(both), CODEC_BASE64_STD, basic);
    }
    snprintf(text, sizeof text,
             "CONNECT %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: Go-http-client/1.1\r\n%s%.*s%s\r\n", host, host,
             n > 0 ? "Proxy-Authorization: Basic " : "", (int)n, (const char *)basic, n > 0 ? "\r\n" : "");
    l->raw = on_tunnel;
    net_conn_send(&l->conn, slice_str(text));
}
