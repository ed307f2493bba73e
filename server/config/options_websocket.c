/* Reads and checks the `websocket` block of the configuration. */
#include "server/config/options_listener_private.h"

#include "base/duration.h"
#include "codec/bytes.h"
#include "http/headers.h"
#include "websocket/handshake.h"

static struct opt_websocket *of(void *into)
{
    return into;
}

/* Reads `allowed_origins`, which is a string or a list of strings. */
static bool set_origins(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    static const char wrong[] = "error parsing allowed origins: unsupported type";
    struct opt_list *to = &of(into)->origins;
    const struct cfg_value *v = e->value;
    size_t count = opt_value_count(v);
    *to = (struct opt_list){.items = arena_array(r->arena, count, sizeof *to->items)};
    if (v->type != CFG_LIST && v->type != CFG_STRING)
        opt_error(r, v, "%s %s", wrong, cfg_type_name(v->type));
    for (size_t i = 0; i < count && to->items != NULL; i++) {
        const struct cfg_value *item = v->type == CFG_LIST ? v->list->items[i] : v;
        if (item->type == CFG_STRING)
            to->items[to->count++] = arena_copy(r->arena, item->string);
        else if (v->type == CFG_LIST)
            opt_error(r, item, "%s in array %s", wrong, cfg_type_name(item->type));
    }
    return true;
}

static bool set_handshake_timeout(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    int64_t *to = &of(into)->handshake_timeout_ns;
    const struct cfg_value *v = e->value;
    const char *wrong = NULL;
    if (v->type == CFG_INTEGER)
        *to = duration_times(NS_PER_SECOND, v->integer);
    else if (v->type == CFG_STRING)
        wrong = opt_duration_error(r, v->string, to);
    else
        opt_error(r, v, "error parsing handshake timeout: unsupported type %s", cfg_type_name(v->type));
    if (wrong != NULL)
        opt_error(r, v, "%s", wrong);
    return true;
}

static bool set_ping_interval(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return opt_duration(r, e->value, "ping_interval", &of(into)->ping_interval_ns);
}

static bool set_headers(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct opt_pairs *to = &of(into)->headers;
    const struct cfg_value *v = e->value;
    if (v->type != CFG_MAP) {
        opt_error(r, v, "error parsing headers: unsupported type %s", cfg_type_name(v->type));
        return true;
    }
    *to = (struct opt_pairs){.items = arena_array(r->arena, v->map->count, sizeof *to->items)};
    for (const struct cfg_entry *h = v->map->first; h != NULL && to->items != NULL; h = h->next) {
        if (h->value->type == CFG_STRING)
            to->items[to->count++] = (struct opt_pair){.key = arena_copy(r->arena, h->key),
                                                       .value = arena_copy(r->arena, h->value->string)};
        else
            opt_error(r, h->value, "error parsing header key %.*s: unsupported type %s", OPT_S(h->key),
                      cfg_type_name(h->value->type));
    }
    return true;
}

static bool read_header_names(struct opt_reader *r, const struct cfg_entry *e, const char *key,
                              const char *(*objection_to)(slice name), struct opt_list *out)
{
    const struct cfg_list *list;
    if (!opt_list(r, e->value, &list))
        return false;
    slice *names = arena_array(r->arena, list->count + 1, sizeof *names);
    for (size_t i = 0; names != NULL && i < list->count; i++) {
        if (!opt_string(r, list->items[i], &names[i]))
            return false;
        const char *objection = objection_to(names[i]);
        if (objection != NULL)
            opt_error(r, list->items[i], "%s: %s %s", key, opt_quote(r, names[i]), objection);
    }
    *out = (struct opt_list){names, names != NULL ? list->count : 0};
    return names != NULL;
}

static bool set_http_publish_headers(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return read_header_names(r, e, "http_publish_headers", http_headers_check_allow_entry,
                             &of(into)->http_publish_headers);
}

static bool set_http_publish_id_headers(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return read_header_names(r, e, "http_publish_id_headers", http_headers_validate_id_header_name,
                             &of(into)->http_publish_id_headers);
}

#define OPT_OWNER struct opt_websocket
static const struct opt_key keys[] = {
    OPT_KEY("listen", OPT_SET("address", opt_set_listen), OPT_UNSET("off"), OPT_RESTART_CUSTOM,
            "Address for WebSocket clients. Sets `host` and `port`."),
    OPT_KEY("host net", OPT_FIELD(OPT_STRING, l.host), OPT_UNSET("`0.0.0.0`"), OPT_RESTART("Websocket"),
            "Interface for WebSocket clients."),
    OPT_KEY("port", OPT_FIELD(OPT_INT, l.port), OPT_UNSET("off"), OPT_RESTART_CUSTOM,
            "Port for WebSocket clients. -1 picks a free port."),
    OPT_KEY("tls", OPT_BLOCK("block", opt_set_tls, opt_tls_block), OPT_NONE,
            OPT_REACH(OPT_PARTLY, OPT_MAY_CLOSE),
            "TLS for this listener, required unless `no_tls` is set. A reload reads the certificates again, "
            "but cannot turn TLS on or off."),
    OPT_KEY("no_tls", OPT_FIELD(OPT_BOOL, no_tls), OPT_NONE, OPT_RESTART("Websocket"),
            "Serve plain `ws://`, for example behind a proxy that terminates TLS."),
    OPT_KEY("authorization authentication", OPT_BLOCK("block", opt_set_login, opt_login_block),
            OPT_UNSET("that of clients"), OPT_RESTART_CUSTOM, "Credentials for this listener."),
    OPT_KEY("no_auth_user", OPT_FIELD(OPT_STRING, l.no_auth_user), OPT_UNSET("the server's"),
            OPT_RESTART("Websocket"), "User as which WebSocket clients without credentials log in."),
    OPT_KEY("advertise", OPT_FIELD(OPT_STRING, advertise), OPT_NONE, OPT_RESTART("Websocket"),
            "`host[:port]` that WebSocket clients are told to use."),
    OPT_KEY("same_origin", OPT_FIELD(OPT_BOOL, same_origin), OPT_NONE, OPT_RESTART("Websocket"),
            "Require the `Origin` header to match the request's host."),
    OPT_KEY("allowed_origins allowed_origin allow_origins allow_origin origins origin",
            OPT_SET("string or list", set_origins), OPT_UNSET("all"), OPT_RESTART_CUSTOM,
            "Origins from which browsers may connect. Without it, [pages of other "
            "sites](security.md#pages-of-other-sites) must send a password."),
    OPT_KEY("handshake_timeout", OPT_FIELD_SET(OPT_DURATION, handshake_timeout_ns, set_handshake_timeout),
            OPT_UNSET("1m"), OPT_RESTART("Websocket"),
            "Time in which the upgrade request, or a whole POST, must arrive."),
    OPT_KEY("compression compress", OPT_FIELD(OPT_BOOL, compress), OPT_NONE, OPT_RESTART("Websocket"),
            "Offer permessage-deflate."),
    OPT_KEY("jwt_cookie", OPT_FIELD(OPT_STRING, jwt_cookie), OPT_NONE, OPT_RESTART("Websocket"),
            "Cookie that holds a bearer user JWT. Needs operator mode."),
    OPT_KEY("user_cookie", OPT_FIELD(OPT_STRING, user_cookie), OPT_NONE, OPT_RESTART("Websocket"),
            "Cookie that holds the user name."),
    OPT_KEY("pass_cookie", OPT_FIELD(OPT_STRING, pass_cookie), OPT_NONE, OPT_RESTART("Websocket"),
            "Cookie that holds the password."),
    OPT_KEY("token_cookie", OPT_FIELD(OPT_STRING, token_cookie), OPT_NONE, OPT_RESTART("Websocket"),
            "Cookie that holds the token."),
    OPT_KEY("headers", OPT_SET("map of strings", set_headers), OPT_NONE, OPT_RESTART_CUSTOM,
            "Headers that are added to the upgrade response."),
    OPT_KEY("ping_interval", OPT_FIELD_SET(OPT_DURATION, ping_interval_ns, set_ping_interval),
            OPT_UNSET("the server's"), OPT_RESTART("Websocket"), "Time between PINGs to a WebSocket client."),
    OPT_KEY("console", OPT_FIELD(OPT_BOOL, console), OPT_NONE, OPT_RESTART("Websocket"),
            "midge only. Serve [the console](operations.md#the-console) on this listener. Needs `tls`, a "
            "loopback `host`, or "
            "`console_url`."),
    OPT_KEY("console_url", OPT_FIELD(OPT_STRING, console_url), OPT_NONE, OPT_RESTART("Websocket"),
            "midge only. The URL at which browsers reach the console, such as that of a proxy that "
            "terminates TLS."),
    OPT_KEY("http_publish", OPT_FIELD(OPT_BOOL, http_publish), OPT_NONE, OPT_RESTART("Websocket"),
            "midge only. [Publish the body of each POST](http.md) on the subject in its path."),
    OPT_KEY("http_publish_headers", OPT_SET("list", set_http_publish_headers), OPT_NONE, OPT_LIVE,
            "midge only. The headers of a POST that its message keeps, beside `Content-Type` and a "
            "CloudEvent's attributes. "
            "An entry such as `\"X-GitHub-*\"` is a prefix."),
    OPT_KEY(
        "http_publish_id_headers", OPT_SET("list", set_http_publish_id_headers), OPT_NONE, OPT_LIVE,
        "midge only. The headers that [identify an event](http.md#repeats), such as `X-GitHub-Delivery`."),
};
#undef OPT_OWNER
const struct opt_block opt_websocket_block = {OPT_KEYS("websocket", keys), OPT_IN_OPTIONS(websocket),
                                              .unknown_before = "unknown field ", .unknown_after = ""};

bool opt_read_websocket(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    opt_read_named(r, "websocket", &opt_websocket_block, &((struct options *)into)->websocket, e->value);
    return true;
}

/* ---- checks ---- */

static const char *check_origin(const struct options *o, slice text)
{
    struct websocket_origin origin;
    const char *wrong = websocket_origin_read(text, &origin);
    if (wrong != NULL)
        return opt_message(
            arena_printf(o->arena, "unable to parse allowed origin: parse \"%.*s\": %s", OPT_S(text), wrong));
    if (!slice_eq_str(origin.scheme, "http") && !slice_eq_str(origin.scheme, "https"))
        return opt_message(
            arena_printf(o->arena,
                         "unable to parse allowed origin \"%.*s\": allowed origins must be absolute "
                         "URLs with http or https scheme",
                         OPT_S(text)));
    if (origin.host.len == 0)
        return opt_message(
            arena_printf(o->arena, "unable to parse allowed origin \"%.*s\": host is required", OPT_S(text)));
    return NULL;
}

static bool breaks_line(slice s)
{
    for (size_t i = 0; i < s.len; i++) {
        if (s.ptr[i] == '\r' || s.ptr[i] == '\n')
            return true;
    }
    return false;
}

static const char *check_header(const struct options *o, const struct opt_pair *h)
{
    static const char *const taken[] = {"host", "content-length", "connection", "upgrade", "nats-no-masking"};
    static const char prefix[] = "sec-websocket-";
    for (size_t i = 0; i < countof(taken); i++) {
        if (bytes_equal_folded(h->key, slice_str(taken[i])))
            return opt_message(
                arena_printf(o->arena, "websocket: invalid header \"%.*s\" not allowed", OPT_S(h->key)));
    }
    if (bytes_equal_folded(slice_first(h->key, sizeof prefix - 1), slice_str(prefix)))
        return opt_message(arena_printf(
            o->arena, "websocket: invalid header \"%.*s\", \"Sec-WebSocket-\" prefix not allowed",
            OPT_S(h->key)));
    if (breaks_line(h->key) || breaks_line(h->value))
        return "websocket: a header contains a line break";
    return NULL;
}

static const char *check_console_and_publish_flags(const struct options *o)
{
    const struct opt_websocket *w = &o->websocket;
    const char *key = w->console ? "console" : "http_publish";
    if (w->flags_differ)
        return "--console and --http_publish share one listener: give both the same port";
    if (w->l.port < -1 || w->l.port > UINT16_MAX)
        return opt_message(
            arena_printf(o->arena, "--%s: a port is at most 65535, or -1 for any free one", key));
    if (w->flag_conflict)
        return opt_message(arena_printf(
            o->arena,
            "--%s cannot be used beside a WebSocket listener: set `%s: true` in the websocket block", key,
            key));
    if (o->tls != NULL && (o->tls->verify || o->tls->pinned.count > 0))
        return opt_message(arena_printf(
            o->arena,
            "--%s would admit clients without a certificate: use a websocket block with tls and `%s: true`",
            key, key));
    return NULL;
}

static const char *check_console(const struct options *o)
{
    const struct opt_websocket *w = &o->websocket;
    struct websocket_origin origin;
    if (w->console_url.len == 0)
        return !w->console || w->l.tls != NULL || websocket_is_loopback(w->l.host)
                   ? NULL
                   : "websocket: the console needs tls, a loopback host, or the console_url of a proxy that "
                     "terminates TLS";
    if (!w->console)
        return "websocket: console_url needs `console: true`";
    bool secure = websocket_origin_read(w->console_url, &origin) == NULL && origin.host.len > 0 &&
                  (slice_eq_str(origin.scheme, "https") ||
                   (slice_eq_str(origin.scheme, "http") && websocket_is_loopback(origin.host)));
    return secure ? NULL : "websocket: console_url must be an https URL, or an http URL with a loopback host";
}

const char *opt_check_websocket(const struct options *o)
{
    const struct opt_websocket *w = &o->websocket;
    if (w->l.port == 0)
        return w->console        ? "websocket: the console needs a port"
               : w->http_publish ? "websocket: http_publish needs a port"
                                 : NULL;
    if (w->l.tls == NULL && !w->no_tls)
        return "websocket requires TLS configuration";
    const char *wrong = w->by_flag ? check_console_and_publish_flags(o) : NULL;
    if (wrong == NULL)
        wrong = check_console(o);
    for (size_t i = 0; i < w->origins.count && wrong == NULL; i++)
        wrong = check_origin(o, w->origins.items[i]);
    if (wrong == NULL)
        wrong = opt_check_login(o, &w->l, "websocket");
    if (wrong == NULL && w->jwt_cookie.len > 0 && !opt_operator_mode(&o->operator))
        wrong =
            opt_message(arena_printf(o->arena,
                                     "trusted operators or trusted keys configuration is required for JWT "
                                     "authentication via cookie \"%.*s\"",
                                     OPT_S(w->jwt_cookie)));
    for (size_t i = 0; i < w->headers.count && wrong == NULL; i++)
        wrong = check_header(o, &w->headers.items[i]);
    return wrong;
}

/* ---- reload ---- */

static slice list_text(struct arena *arena, const struct opt_list *list)
{
    slice text = SLICE_LIT("[");
    for (size_t i = 0; i < list->count; i++)
        text = arena_printf(arena, "%.*s%s%.*s", OPT_S(text), i > 0 ? " " : "", OPT_S(list->items[i]));
    return arena_printf(arena, "%.*s]", OPT_S(text));
}

static slice pairs_text(struct arena *arena, const struct opt_pairs *pairs)
{
    slice text = SLICE_LIT("map[");
    for (size_t i = 0; i < pairs->count; i++)
        text = arena_printf(arena, "%.*s%s%.*s:%.*s", OPT_S(text), i > 0 ? " " : "",
                            OPT_S(pairs->items[i].key), OPT_S(pairs->items[i].value));
    return arena_printf(arena, "%.*s]", OPT_S(text));
}

slice opt_websocket_text(const struct options *o, int port, struct arena *arena)
{
    const struct opt_websocket *w = &o->websocket;
    slice login = opt_listener_text(&w->l, port, arena), origins = list_text(arena, &w->origins),
          headers = pairs_text(arena, &w->headers),
          console =
              w->console ? arena_printf(arena, " Console:[%.*s]", OPT_S(w->console_url)) : SLICE_LIT("");
    return arena_printf(
        arena,
        "{%.*s Advertise:%.*s NoTLS:%d SameOrigin:%d AllowedOrigins:%.*s Compression:%d "
        "Cookies:[%.*s %.*s %.*s %.*s] Headers:%.*s HandshakeTimeout:%lld PingInterval:%lld%.*s%s}",
        OPT_S(login), OPT_S(w->advertise), w->no_tls, w->same_origin, OPT_S(origins), w->compress,
        OPT_S(w->jwt_cookie), OPT_S(w->user_cookie), OPT_S(w->pass_cookie), OPT_S(w->token_cookie),
        OPT_S(headers), (long long)w->handshake_timeout_ns, (long long)w->ping_interval_ns, OPT_S(console),
        w->http_publish ? " HTTPPublish" : "");
}
