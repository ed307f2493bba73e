/* Finds changes of the leafnodes block that a reload cannot apply, and words them as the Go server does
 * (docs/spec/config.md 9). Secrets are not shown. */
#include "base/float_text.h"
#include "fabric/leaf/leaf_nodes.h"
#include "server/config/options_compression.h"
#include "server/config/options_leafnodes_private.h"

#include "base/duration.h"

#include <inttypes.h>
#include <midge/duration.h>

/* Collects the description of the first field that differs. */
struct fields {
    struct arena *arena;
    const char *first; /* NULL if no field has differed yet. */
};

static void record_difference(struct fields *f, const char *name, slice before, slice after)
{
    if (f->first != NULL)
        return;
    slice text =
        arena_printf(f->arena, "field \"%s\": old=%.*s, new=%.*s", name, OPT_S(before), OPT_S(after));
    f->first = opt_message(text);
}

static void diff_text(struct fields *f, const char *name, slice a, slice b)
{
    if (!slice_eq(a, b))
        record_difference(f, name, a, b);
}

static void diff_secret(struct fields *f, const char *name, slice a, slice b)
{
    if (!slice_eq(a, b))
        record_difference(f, name, SLICE_LIT("[REDACTED]"), SLICE_LIT("[REDACTED]"));
}

static void diff_number(struct fields *f, const char *name, int64_t a, int64_t b)
{
    if (a != b)
        record_difference(f, name, arena_printf(f->arena, "%" PRId64, a),
                          arena_printf(f->arena, "%" PRId64, b));
}

static void diff_flag(struct fields *f, const char *name, bool a, bool b)
{
    if (a != b)
        record_difference(f, name, slice_str(a ? "true" : "false"), slice_str(b ? "true" : "false"));
}

/* Compares two durations. An unset duration counts as the default `usual`. */
static void diff_duration(struct fields *f, const char *name, int64_t a, int64_t b, int64_t usual)
{
    char x[CODEC_DURATION_TEXT], y[CODEC_DURATION_TEXT];
    a = a > 0 ? a : usual;
    b = b > 0 ? b : usual;
    if (a != b)
        record_difference(f, name, slice_make(x, codec_duration_text(a, x)),
                          slice_make(y, codec_duration_text(b, y)));
}

static void diff_seconds(struct fields *f, const char *name, double a, double b, double usual)
{
    char x[FLOAT_TEXT_MAX], y[FLOAT_TEXT_MAX];
    a = a > 0 ? a : usual;
    b = b > 0 ? b : usual;
    if (a < b || a > b)
        record_difference(f, name, slice_str(float_text(a, x)), slice_str(float_text(b, y)));
}

static slice list_text(struct arena *a, const slice *items, size_t count)
{
    slice all = SLICE_LIT("[");
    for (size_t i = 0; i < count; i++)
        all = arena_printf(a, "%.*s%s%.*s", OPT_S(all), i > 0 ? " " : "", OPT_S(items[i]));
    return arena_printf(a, "%.*s]", OPT_S(all));
}

static void diff_list(struct fields *f, const char *name, struct codec_json_strings a,
                      struct codec_json_strings b)
{
    diff_text(f, name, list_text(f->arena, a.items, a.count), list_text(f->arena, b.items, b.count));
}

static bool same_logins(const struct opt_leafnodes *a, const struct opt_leafnodes *b)
{
    bool same = a->login_count == b->login_count && a->user_list == b->user_list;
    for (size_t i = 0; same && i < a->login_count; i++) {
        const struct leaf_login *x = &a->logins[i], *y = &b->logins[i];
        same = slice_eq(x->user, y->user) && slice_eq(x->password, y->password) &&
               slice_eq(x->nkey, y->nkey) && slice_eq(x->account, y->account) &&
               x->proxy_required == y->proxy_required;
    }
    return same;
}

/* Compares the logins. For a list of users the message shows their numbers, and for a single login the field
 * that has changed. */
static void diff_logins(struct fields *f, const struct opt_leafnodes *a, const struct opt_leafnodes *b)
{
    static const struct leaf_login none;
    const struct leaf_login *x = a->login_count > 0 ? &a->logins[0] : &none;
    const struct leaf_login *y = b->login_count > 0 ? &b->logins[0] : &none;
    if (same_logins(a, b))
        return;
    if (a->user_list || b->user_list) {
        record_difference(f, "Users", arena_printf(f->arena, "%zu users", a->login_count),
                          arena_printf(f->arena, "%zu users", b->login_count));
        return;
    }
    diff_text(f, "Username", x->user, y->user);
    diff_secret(f, "Password", x->password, y->password);
    diff_flag(f, "ProxyRequired", x->proxy_required, y->proxy_required);
    diff_text(f, "Nkey", x->nkey, y->nkey);
    diff_text(f, "Account", x->account, y->account);
}

static slice write_timeout_name(enum opt_write_timeout t)
{
    return t == OPT_WRITE_CLOSE   ? SLICE_LIT("close")
           : t == OPT_WRITE_RETRY ? SLICE_LIT("retry")
                                  : SLICE_LIT("");
}

const char *opt_leafnodes_unreloadable_change(const struct opt_leafnodes *a, const struct opt_leafnodes *b,
                                              struct arena *arena)
{
    static const struct opt_tls none;
    const struct opt_tls *x = a->tls == NULL ? &none : a->tls, *y = b->tls == NULL ? &none : b->tls;
    struct fields f = {.arena = arena};
    if (a->user_list || b->user_list)
        diff_logins(&f, a, b);
    diff_text(&f, "Host", a->host, b->host);
    diff_number(&f, "Port", a->port, b->port);
    diff_logins(&f, a, b);
    diff_text(&f, "Account", a->account, b->account);
    diff_seconds(&f, "AuthTimeout", a->auth_timeout_s, b->auth_timeout_s, 2);
    diff_seconds(&f, "TLSTimeout", opt_tls_timeout(a->tls), opt_tls_timeout(b->tls), 2);
    diff_flag(&f, "TLSMap", x->verify_and_map, y->verify_and_map);
    diff_text(&f, "TLSPinnedCerts", list_text(arena, x->pinned.items, x->pinned.count),
              list_text(arena, y->pinned.items, y->pinned.count));
    diff_text(&f, "Advertise", a->advertise, b->advertise);
    diff_flag(&f, "NoAdvertise", a->no_advertise, b->no_advertise);
    diff_duration(&f, "ReconnectInterval", a->reconnect_ns, b->reconnect_ns, NS_PER_SECOND);
    diff_duration(&f, "WriteDeadline", a->write_deadline_ns, b->write_deadline_ns, 0);
    diff_text(&f, "WriteTimeout", write_timeout_name(a->write_timeout), write_timeout_name(b->write_timeout));
    diff_text(&f, "MinVersion", a->min_version, b->min_version);
    diff_flag(&f, "IsolateLeafnodeInterest", a->isolate, b->isolate);
    diff_duration(&f, "DialTimeout", a->dial_timeout_ns, b->dial_timeout_ns, 0);
    return f.first;
}

static bool same_proxy(const struct leaf_remote *a, const struct leaf_remote *b)
{
    return slice_eq(a->proxy.scheme, b->proxy.scheme) && slice_eq(a->proxy.host, b->proxy.host) &&
           a->proxy.port == b->proxy.port && slice_eq(a->proxy_user, b->proxy_user) &&
           slice_eq(a->proxy_password, b->proxy_password) && a->proxy_timeout == b->proxy_timeout;
}

const char *opt_remote_unreloadable_change(const struct leaf_remote *a, const struct leaf_remote *b,
                                           struct arena *arena)
{
    struct fields f = {.arena = arena};
    diff_flag(&f, "NoRandomize", a->no_randomize, b->no_randomize);
    diff_seconds(&f, "TLSTimeout", opt_tls_timeout(a->tls_block), opt_tls_timeout(b->tls_block), 2);
    diff_flag(&f, "Hub", a->hub, b->hub);
    diff_list(&f, "DenyImports", a->deny_imports, b->deny_imports);
    diff_list(&f, "DenyExports", a->deny_exports, b->deny_exports);
    diff_duration(&f, "FirstInfoTimeout", a->first_info_timeout, b->first_info_timeout, NS_PER_SECOND);
    diff_duration(&f, "DialTimeout", a->dial_timeout, b->dial_timeout, 0);
    if (a->ws_compression != b->ws_compression || a->ws_no_masking != b->ws_no_masking)
        record_difference(&f, "Websocket",
                          arena_printf(arena, "{%s %s}", a->ws_compression ? "true" : "false",
                                       a->ws_no_masking ? "true" : "false"),
                          arena_printf(arena, "{%s %s}", b->ws_compression ? "true" : "false",
                                       b->ws_no_masking ? "true" : "false"));
    diff_flag(&f, "JetStreamClusterMigrate", a->migrate, b->migrate);
    diff_duration(&f, "JetStreamClusterMigrateDelay", a->migrate_delay, b->migrate_delay, 0);
    diff_flag(&f, "LocalIsolation", a->isolate, b->isolate);
    diff_flag(&f, "RequestIsolation", a->request_isolation, b->request_isolation);
    diff_flag(&f, "IgnoreDiscoveredServers", a->ignore_discovered, b->ignore_discovered);
    if (f.first == NULL && !same_proxy(a, b))
        f.first = "field \"Proxy\": only the proxy TLS configuration can be changed";
    return f.first;
}

slice opt_compression_text(const struct opt_compression *c, struct arena *arena)
{
    static const struct opt_compression usual;
    char text[CODEC_DURATION_TEXT];
    struct compression is = {.mode = COMPRESSION_AUTO};
    /* This cannot fail, because the options were validated. */
    opt_leaf_compression(c == NULL ? &usual : c, &is, arena);
    slice steps = SLICE_LIT("");
    for (unsigned i = 0; is.mode == COMPRESSION_AUTO && i < (is.steps > 0 ? is.steps : 3); i++) {
        static const int64_t ms[] = {10, 50, 100};
        size_t n = codec_duration_text(is.steps > 0 ? is.rtt[i] : ms[i] * (NS_PER_SECOND / 1000), text);
        steps = arena_printf(arena, "%.*s%s%.*s", OPT_S(steps), i > 0 ? " " : "", (int)n, text);
    }
    return arena_printf(arena, "{%.*s [%.*s]}", OPT_S(compression_text(is.mode)), OPT_S(steps));
}
