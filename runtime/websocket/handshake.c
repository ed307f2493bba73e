#include "websocket/handshake.h"

#include "codec/bytes.h"
#include <arpa/inet.h>
#include <midge/base64.h>
#include <midge/http.h>
#include <midge/quote.h>
#include <openssl/evp.h>
#include <stdio.h>

#define KEY_BYTES 16

/* The request line and the header values of one request, collected over all its lines. */
struct seen {
    slice method, target, host, key, origin, ws_origin, agent, forwarded;
    bool has_host, has_key, has_forwarded, has_agent;
    bool upgrade, connection, version, deflate, unmasked;
    bool has_unmasked;
    bool full_window; /* the accepted offer of compression has server_max_window_bits=15 */
    const char *mqtt; /* the MQTT sub-protocol to confirm; NULL: none */
    slice cookies[WEBSOCKET_COOKIES];
    bool has_body;
    bool keep_alive;
};

size_t websocket_head_end(slice in, size_t from)
{
    for (size_t i = from > 3 ? from - 3 : 0; i < in.len; i++) {
        if (in.ptr[i] != '\n')
            continue;
        if (i + 1 < in.len && in.ptr[i + 1] == '\n')
            return i + 2;
        if (i + 2 < in.len && in.ptr[i + 1] == '\r' && in.ptr[i + 2] == '\n')
            return i + 3;
    }
    return 0;
}

static slice trim(slice s)
{
    while (s.len > 0 && (s.ptr[0] == ' ' || s.ptr[0] == '\t'))
        s = slice_from(s, 1);
    while (s.len > 0 && (s.ptr[s.len - 1] == ' ' || s.ptr[s.len - 1] == '\t'))
        s.len--;
    return s;
}

/* Moves the text before the next separator from *rest to *part, without surrounding blanks. Returns false if
 * *rest is empty. */
static bool next_part(slice *rest, char separator, slice *part)
{
    if (rest->ptr == NULL || rest->len == 0)
        return false;
    const uint8_t *end = memchr(rest->ptr, separator, rest->len);
    size_t n = end == NULL ? rest->len : (size_t)(end - rest->ptr);
    *part = trim(slice_first(*rest, n));
    *rest = slice_from(*rest, n < rest->len ? n + 1 : n);
    return true;
}

/* Accepts the first offer that lets the server use its full window, and declines the others (RFC
 * 7692, 7.1.2.1). */
static void read_extensions(slice value, struct seen *h)
{
    const slice bits = SLICE_LIT("server_max_window_bits");
    slice extension, word;
    while (!h->deflate && next_part(&value, ',', &extension)) {
        bool offered = false, limited = false, full = false;
        while (next_part(&extension, ';', &word)) {
            offered = offered || bytes_equal_folded(word, SLICE_LIT("permessage-deflate"));
            if (bytes_equal_folded(slice_first(word, bits.len), bits)) {
                limited = true;
                full = memmem(word.ptr, word.len, "15", 2) != NULL;
            }
        }
        h->deflate = offered && (!limited || full);
        h->full_window = full;
    }
}

static void read_protocols(slice value, struct seen *h)
{
    if (codec_http_has_token(value, SLICE_LIT("mqtt")))
        h->mqtt = "mqtt";
    else if (h->mqtt == NULL && codec_http_has_token(value, SLICE_LIT("mqttv3.1")))
        h->mqtt = "mqttv3.1";
}

static void read_cookies(slice value, const struct websocket_settings *s, struct seen *h)
{
    slice pair;
    while (next_part(&value, ';', &pair)) {
        const uint8_t *eq = pair.len == 0 ? NULL : memchr(pair.ptr, '=', pair.len);
        if (eq == NULL)
            continue;
        slice name = slice_first(pair, (size_t)(eq - pair.ptr)), text = slice_from(pair, name.len + 1);
        if (text.len >= 2 && text.ptr[0] == '"' && text.ptr[text.len - 1] == '"')
            text = slice_make(text.ptr + 1, text.len - 2);
        for (int i = 0; i < WEBSOCKET_COOKIES; i++) {
            if (s->cookies[i].len > 0 && slice_eq(s->cookies[i], name)) {
                h->cookies[i] = text;
                break;
            }
        }
    }
}

/* Stores the value only for the first occurrence of a header. */
static void keep_first_value(slice value, slice *to, bool *has)
{
    if (!*has)
        *to = value;
    *has = true;
}

static void read_header(const struct codec_http_event *e, const struct websocket_settings *s, struct seen *h)
{
    slice v = e->header.value;
    bool ignored = false;
    switch (e->header.id) {
    case CODEC_HTTP_HOST:
        keep_first_value(v, &h->host, &h->has_host);
        break;
    case CODEC_HTTP_UPGRADE:
        h->upgrade = h->upgrade || codec_http_has_token(v, SLICE_LIT("websocket"));
        break;
    case CODEC_HTTP_CONNECTION:
        h->connection = h->connection || codec_http_has_token(v, SLICE_LIT("upgrade"));
        break;
    case CODEC_HTTP_WS_KEY:
        keep_first_value(v, &h->key, &h->has_key);
        break;
    case CODEC_HTTP_WS_VERSION:
        h->version = h->version || codec_http_has_token(v, SLICE_LIT("13"));
        break;
    case CODEC_HTTP_WS_EXTENSIONS:
        read_extensions(v, h);
        break;
    case CODEC_HTTP_WS_PROTOCOL:
        read_protocols(v, h);
        break;
    case CODEC_HTTP_ORIGIN:
        ignored = h->origin.len > 0;
        keep_first_value(v, &h->origin, &ignored);
        break;
    case CODEC_HTTP_WS_ORIGIN:
        ignored = h->ws_origin.len > 0;
        keep_first_value(v, &h->ws_origin, &ignored);
        break;
    case CODEC_HTTP_USER_AGENT:
        keep_first_value(v, &h->agent, &h->has_agent);
        break;
    case CODEC_HTTP_X_FORWARDED_FOR:
        keep_first_value(v, &h->forwarded, &h->has_forwarded);
        break;
    case CODEC_HTTP_COOKIE:
        read_cookies(v, s, h);
        break;
    case CODEC_HTTP_NO_MASKING:
        h->unmasked = h->has_unmasked ? h->unmasked : slice_eq_str(v, "true");
        h->has_unmasked = true;
        break;
    default:
        break;
    }
}

bool websocket_may_begin(slice begun)
{
    struct codec_http parser;
    struct codec_http_event e;
    enum codec_rc rc;
    codec_http_init(&parser, CODEC_HTTP_REQUESTS);
    do
        rc = codec_http_next(&parser, &begun, &e);
    while (rc == CODEC_EVENT && e.kind != CODEC_HTTP_END);
    return rc != CODEC_ERROR;
}

/* Parses the request head into `h`. Returns false if it is not a complete HTTP request. */
static bool read_head(slice head, const struct websocket_settings *s, struct seen *h)
{
    struct codec_http parser;
    struct codec_http_event e;
    codec_http_init(&parser, CODEC_HTTP_REQUESTS);
    while (codec_http_next(&parser, &head, &e) == CODEC_EVENT) {
        if (e.kind == CODEC_HTTP_REQUEST) {
            h->method = e.start.method;
            h->target = e.start.target;
        } else if (e.kind == CODEC_HTTP_HEADER) {
            read_header(&e, s, h);
        } else if (e.kind == CODEC_HTTP_END) {
            h->has_body = e.end.chunked || (e.end.has_length && e.end.length > 0);
            h->keep_alive = e.end.keep_alive;
            return true;
        }
    }
    return false;
}

/* ---- origins ---- */

static bool has_loopback_host(const struct seen *h)
{
    struct websocket_origin own;
    return websocket_origin_of_host(h->host, false, &own) == NULL && websocket_is_loopback(own.host);
}

/* Returns whether `from` is the origin of the listener's own site. Another site can point its name at this
 * server, so Host proves the origin only with a certificate, or if it is a loopback name. */
static bool is_own_site(const struct seen *h, bool tls, const struct websocket_site *site,
                        const struct websocket_origin *from)
{
    struct websocket_origin own;
    if (site != NULL && site->url.len > 0 && websocket_origin_read(site->url, &own) == NULL &&
        websocket_same_origin(from, &own))
        return true;
    return (tls || has_loopback_host(h)) && websocket_origin_of_host(h->host, tls, &own) == NULL &&
           websocket_same_origin(from, &own);
}

/* Returns NULL if the request's origin is allowed, and otherwise the reason. */
static const char *check_origin(const struct seen *h, bool tls, const struct websocket_settings *s,
                                char quoted[WEBSOCKET_REASON_MAX])
{
    slice text = h->origin.len > 0 ? h->origin : h->ws_origin;
    struct websocket_origin from, own;
    if ((!s->same_origin && s->origin_count == 0) || text.len == 0)
        return NULL;
    const char *wrong = websocket_origin_read(text, &from);
    if (wrong != NULL) {
        struct codec_out out = codec_out_on(quoted, WEBSOCKET_REASON_MAX - 64);
        codec_out_put(&out, SLICE_LIT("parse "));
        codec_quote(&out, slice_first(text, 90));
        snprintf(quoted + out.len, WEBSOCKET_REASON_MAX - out.len, ": %s", wrong);
        return quoted;
    }
    if (s->site != NULL && is_own_site(h, tls, s->site, &from))
        return NULL;
    if (s->same_origin) {
        wrong = websocket_origin_of_host(h->host, tls, &own);
        if (wrong != NULL)
            return wrong;
        if (!websocket_same_origin(&from, &own))
            return "not same origin";
    }
    for (size_t i = 0; i < s->origin_count; i++) {
        if (websocket_same_origin(&from, &s->origins[i]))
            return NULL;
    }
    return s->origin_count == 0 ? NULL : "not in the allowed list";
}

/* A browser sends its cookies and client certificate on behalf of any web page, and lets any page connect to
 * loopback. This function keeps a page of another web origin from logging in by cookie, by certificate or
 * because it connects from a local address. */
static void restrict_cross_site_login(const struct seen *h, bool tls, const struct websocket_settings *s,
                                      struct websocket_request *out)
{
    const slice text = h->origin.len > 0 ? h->origin : h->ws_origin;
    struct websocket_origin from, own;
    /* If allowed_origins is set, check_origin has already refused every untrusted origin. */
    if (s->origin_count > 0 || websocket_origin_is_local(text))
        return;
    const bool is_read = websocket_origin_read(text, &from) == NULL;
    if (is_read && s->site != NULL && is_own_site(h, tls, s->site, &from))
        return;
    const bool same_host = is_read && websocket_origin_of_host(h->host, tls, &own) == NULL &&
                           bytes_equal_folded(from.host, own.host) &&
                           (!tls || bytes_equal_folded(from.scheme, own.scheme));
    for (int i = 0; !same_host && i < WEBSOCKET_COOKIES; i++) {
        out->has_foreign_cookies |= out->cookies[i].len > 0;
        out->cookies[i] = SLICE_EMPTY;
    }
    /* A page of any site can reach loopback, and without TLS even with a matching Host (DNS rebinding). Pages
     * cannot set X-Forwarded-For, so a request with it comes from a proxy, and is exempt. */
    if ((s->verifies && !same_host) || (s->on_loopback && !h->has_forwarded && !(same_host && tls)))
        out->needs_secret = "it comes from a page of another site; list that in websocket.allowed_origins";
}

const char *websocket_check_post_origin(slice host, slice origin, bool tls,
                                        const struct websocket_settings *s)
{
    const struct seen h = {.host = host};
    struct websocket_origin from;
    if (s->local_only && !has_loopback_host(&h))
        return "the port of --http_publish accepts only a loopback Host";
    if (origin.len == 0)
        return NULL;
    bool is_allowed = websocket_origin_read(origin, &from) == NULL && from.host.len > 0;
    if (is_allowed && !is_own_site(&h, tls, s->site, &from)) {
        is_allowed = false;
        for (size_t i = 0; i < s->origin_count; i++)
            is_allowed |= websocket_same_origin(&from, &s->origins[i]);
    }
    return is_allowed ? NULL
                      : "the request comes from a page whose origin is not in websocket.allowed_origins";
}

/* ---- validation ---- */

static bool ends_with(slice s, const char *end)
{
    size_t n = strlen(end);
    return s.len >= n && memcmp(s.ptr + s.len - n, end, n) == 0;
}

static slice without_query(slice target)
{
    const uint8_t *query = target.len == 0 ? NULL : memchr(target.ptr, '?', target.len);
    return query == NULL ? target : slice_first(target, (size_t)(query - target.ptr));
}

static enum websocket_path path_of(slice target)
{
    target = without_query(target);
    return ends_with(target, "/leafnode") ? WEBSOCKET_LEAF
           : ends_with(target, "/mqtt")   ? WEBSOCKET_MQTT
                                          : WEBSOCKET_CLIENT;
}

static bool is_key(slice key)
{
    uint8_t raw[64];
    size_t len = 0, at;
    return codec_base64_size(KEY_BYTES, CODEC_BASE64_STD) == key.len &&
           codec_base64_decode(key, CODEC_BASE64_STD, raw, &len, &at) && len == KEY_BYTES;
}

static const char *find_fault(const struct seen *h, const struct websocket_request *r, bool tls,
                              const struct websocket_settings *s, int *status,
                              char text[WEBSOCKET_REASON_MAX])
{
    *status = 403;
    if (s->refuses_upgrades)
        return "the port of --http_publish accepts no WebSocket connections";
    if (s->local_only && !has_loopback_host(h))
        return "the console's port accepts only a loopback 'Host'";
    if (s->local_only && r->path != WEBSOCKET_CLIENT)
        return "the console's port accepts no leaf nodes or MQTT clients";
    *status = 404;
    if (r->path == WEBSOCKET_MQTT && !s->mqtt)
        return "mqtt websocket endpoint not enabled";
    *status = 405;
    if (!slice_eq_str(h->method, "GET"))
        return "request method must be GET";
    *status = 400;
    if (h->host.len == 0)
        return "'Host' missing in request";
    if (!h->upgrade)
        return "invalid value for header 'Upgrade'";
    if (!h->connection)
        return "invalid value for header 'Connection'";
    if (h->key.len == 0)
        return "key missing";
    if (!is_key(h->key))
        return "invalid websocket key";
    if (!h->version)
        return "invalid version";
    const char *wrong = check_origin(h, tls, s, text);
    if (wrong == NULL)
        return NULL;
    *status = 403;
    char detail[WEBSOCKET_REASON_MAX];
    snprintf(detail, sizeof detail, "%s", wrong);
    snprintf(text, WEBSOCKET_REASON_MAX, "origin not allowed: %.*s", WEBSOCKET_REASON_MAX - 32, detail);
    return text;
}

static bool has_text(slice s, const char *text)
{
    return s.len > 0 && memmem(s.ptr, s.len, text, strlen(text)) != NULL;
}

static bool is_address(slice s)
{
    char text[INET6_ADDRSTRLEN];
    uint8_t address[16];
    if (s.len == 0 || s.len >= sizeof text)
        return false;
    memcpy(text, s.ptr, s.len);
    text[s.len] = '\0';
    return inet_pton(AF_INET, text, address) == 1 || inet_pton(AF_INET6, text, address) == 1;
}

static bool asks_for_file(const struct seen *h, const struct websocket_settings *s)
{
    return s->site != NULL && !h->upgrade && (!s->local_only || has_loopback_host(h)) &&
           (slice_eq_str(h->method, "GET") || slice_eq_str(h->method, "HEAD"));
}

void websocket_validate(slice head, bool tls, const struct websocket_settings *s,
                        struct websocket_request *out)
{
    struct seen h = {.has_host = false};
    char text[WEBSOCKET_REASON_MAX];
    *out = (struct websocket_request){.status = 0};
    if (!read_head(head, s, &h))
        return;
    /* No keep-alive if POSTs are accepted: a proxy could send one just as the idle connection closes. */
    out->keep_alive = h.keep_alive && !h.has_body && !s->takes_posts;
    if (asks_for_file(&h, s)) {
        out->file = websocket_site_find(s->site, without_query(h.target));
        out->status = out->file != NULL ? 200 : 404;
        out->without_body = slice_eq_str(h.method, "HEAD");
        return;
    }
    out->forwarded = !s->local_only && is_address(h.forwarded) ? h.forwarded : SLICE_EMPTY;
    if (s->takes_posts && (!h.upgrade || slice_eq_str(h.method, "POST"))) {
        out->path = WEBSOCKET_POST;
        out->status = slice_eq_str(h.method, "POST") ? 101 : 405;
        out->without_body = slice_eq_str(h.method, "HEAD");
        return;
    }
    out->path = path_of(h.target);
    if (out->path == WEBSOCKET_CLIENT && h.mqtt != NULL && s->mqtt)
        out->path = WEBSOCKET_MQTT;
    out->protocol = out->path != WEBSOCKET_MQTT ? NULL : h.mqtt != NULL ? h.mqtt : "mqtt";
    out->full_window = h.full_window;
    const char *wrong = find_fault(&h, out, tls, s, &out->status, text);
    if (wrong != NULL) {
        snprintf(out->reason, sizeof out->reason, "%s", wrong);
        return;
    }
    bool browser = h.agent.len >= 8 && memcmp(h.agent.ptr, "Mozilla/", 8) == 0;
    out->status = 101;
    out->key = h.key;
    out->params = (struct websocket_params){
        .compress = s->compress && h.deflate,
        .unmasked = h.unmasked,
        .browser = browser && out->path != WEBSOCKET_LEAF,
        .whole = has_text(h.agent, "Version/") && has_text(h.agent, "Safari/"),
        .max_payload = s->max_payload,
    };
    memcpy(out->cookies, h.cookies, sizeof out->cookies);
    restrict_cross_site_login(&h, tls, s, out);
}

/* ---- the response ---- */

static void put(struct codec_out *out, const char *text)
{
    codec_out_put(out, slice_str(text));
}

bool websocket_accept_key(slice key, uint8_t text[WEBSOCKET_ACCEPT_TEXT])
{
    static const char id[] = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
    uint8_t both[64], md[EVP_MAX_MD_SIZE];
    unsigned n = 0;
    if (key.len + sizeof id - 1 > sizeof both)
        return false;
    memcpy(both, key.ptr, key.len);
    memcpy(both + key.len, id, sizeof id - 1);
    if (EVP_Digest(both, key.len + sizeof id - 1, md, &n, EVP_sha1(), NULL) != 1)
        return false;
    codec_base64_encode(slice_make(md, n), CODEC_BASE64_STD, text);
    return true;
}

size_t websocket_write_response(const struct websocket_request *r, const struct websocket_settings *s,
                                uint8_t *to, size_t cap)
{
    uint8_t accept[WEBSOCKET_ACCEPT_TEXT];
    struct codec_out out = codec_out_on(to, cap);
    if (!websocket_accept_key(r->key, accept))
        return 0;
    put(&out, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
              "Sec-WebSocket-Accept: ");
    codec_out_put(&out, slice_make(accept, sizeof accept));
    put(&out, "\r\n");
    if (r->params.compress) {
        put(&out, "Sec-WebSocket-Extensions: permessage-deflate; server_no_context_takeover; "
                  "client_no_context_takeover");
        put(&out, r->full_window ? "; server_max_window_bits=15\r\n" : "\r\n");
    }
    if (r->params.unmasked)
        put(&out, "Nats-No-Masking: true\r\n");
    if (r->protocol != NULL) {
        put(&out, "Sec-Websocket-Protocol: ");
        put(&out, r->protocol);
        put(&out, "\r\n");
    }
    codec_out_put(&out, s->headers);
    put(&out, "\r\n");
    return out.len;
}
