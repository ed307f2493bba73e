#include "server/config/options_compression.h"
#include "server/config/options_leafnodes_private.h"
#include "server/config/options_diff.h"
#include "account/callout.h"
#include "base/arena.h"
#include "fabric/gateway/gateways.h"
#include "fabric/leaf/leaf_nodes.h"
#include "server/config/options_gateway_private.h"
#include "server/config/options_listener_private.h"
#include "base/float_text.h"
#include <assert.h>
#include <inttypes.h>
#include <midge/duration.h>
#include <stdlib.h>

struct compare {
    const struct options *a, *b; /* before, after */
    struct options_bound bound;
    struct arena *arena;
    struct options_diff *out;
};

#define S(s) (int)(s).len, (const char *)(s).ptr

/* ---- results ----------------------------------------------------------------------------------------------
 */

static void add(struct compare *c, enum options_area area, slice line)
{
    if (c->out->count < OPTIONS_CHANGES_MAX)
        c->out->changes[c->out->count++] = (struct options_change){area, line};
    c->out->areas |= (unsigned)area;
}

__attribute__((format(printf, 3, 4))) static void changed(struct compare *c, enum options_area area,
                                                          const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    add(c, area, arena_vprintf(c->arena, fmt, args));
    va_end(args);
}

static void fail(struct compare *c, slice text)
{
    if (c->out->error == NULL)
        c->out->error = opt_message(text);
}

static void fixed(struct compare *c, const char *name, slice before, slice after)
{
    fail(c, arena_printf(c->arena, "config reload not supported for %s: old=%.*s, new=%.*s", name, S(before),
                         S(after)));
}

/* ---- options that may not change --------------------------------------------------------------------------
 */

static void fixed_text(struct compare *c, const char *name, slice before, slice after)
{
    if (!slice_eq(before, after))
        fixed(c, name, before, after);
}

static void fixed_number(struct compare *c, const char *name, int64_t before, int64_t after)
{
    if (before != after)
        fixed(c, name, arena_printf(c->arena, "%" PRId64, before), arena_printf(c->arena, "%" PRId64, after));
}

static slice word(bool on)
{
    return on ? SLICE_LIT("true") : SLICE_LIT("false");
}

static void fixed_bool(struct compare *c, const char *name, bool before, bool after)
{
    if (before != after)
        fixed(c, name, word(before), word(after));
}

static void fixed_duration(struct compare *c, const char *name, int64_t before, int64_t after)
{
    char x[CODEC_DURATION_TEXT], y[CODEC_DURATION_TEXT];
    if (before != after)
        fixed(c, name, slice_make(x, codec_duration_text(before, x)),
              slice_make(y, codec_duration_text(after, y)));
}

/* Checks the rows of these top-level keys now. Of several refused changes the Go server names the first in
 * its own order, and the calls keep that order. compare_rows checks every row in the end. */
static void fixed_rows(struct compare *c, const char *names)
{
    const struct opt_key list = {.names = names};
    slice name;
    for (size_t i = 0; (name = opt_key_name(&list, i)).len > 0; i++) {
        int at = opt_key_index(&opt_server_block, name);
        assert(at >= 0);
        const char *error =
            opt_changed_field(&opt_server_block, &opt_server_block.keys[at], c->a, c->b, c->arena);
        if (error != NULL)
            fail(c, slice_str(error));
    }
}

/* A random port stays what it is. */
static void fixed_port(struct compare *c)
{
    int before = c->a->port < 0 ? c->bound.port : c->a->port;
    int after = c->b->port < 0 ? before : c->b->port;
    fixed_number(c, "Port", before, after);
}

/* Removing it is fine when its user goes, too. */
static void fixed_no_auth_user(struct compare *c)
{
    slice before = c->a->no_auth_user, after = c->b->no_auth_user;
    bool there = after.len > 0 || before.len == 0;
    for (size_t i = 0; i < c->b->user_count; i++)
        there = there || slice_eq(c->b->users[i].user, before);
    if (there)
        fixed_text(c, "NoAuthUser", before, after);
}

static void fixed_system_account(struct compare *c)
{
    slice before = c->a->system_account, after = c->b->system_account;
    if (after.len > 0 || !slice_eq_str(before, OPTIONS_SYSTEM_ACCOUNT))
        fixed_text(c, "SystemAccount", before, after);
}

static slice trusted_text(struct compare *c, const struct options *o)
{
    slice text = SLICE_LIT("[");
    const struct opt_operator *op = &o->operator;
    for (size_t i = 0; i < op->operator_count + op->trusted_count; i++) {
        slice key = i < op->operator_count ? op->operators[i]->subject : op->trusted[i - op->operator_count];
        text = arena_printf(c->arena, "%.*s%s%.*s", S(text), i > 0 ? " " : "", S(key));
    }
    return arena_printf(c->arena, "%.*s]", S(text));
}

static bool same_operators(const struct opt_operator *a, const struct opt_operator *b)
{
    bool same = a->operator_count == b->operator_count;
    for (size_t i = 0; same && i < a->operator_count; i++)
        same = opt_has_operator(a, b->operators[i]);
    return same;
}

static bool same_list(const slice *a, size_t n, const slice *b, size_t m)
{
    bool same = n == m;
    for (size_t i = 0; same && i < n; i++)
        same = slice_eq(a[i], b[i]);
    return same;
}

static bool same_callout(const struct callout_config *a, const struct callout_config *b)
{
    if (a == NULL || b == NULL)
        return a == b;
    return slice_eq(a->issuer, b->issuer) && slice_eq(a->account, b->account) && slice_eq(a->xkey, b->xkey) &&
           same_list(a->users, a->user_count, b->users, b->user_count) &&
           same_list(a->accounts, a->account_count, b->accounts, b->account_count);
}

/* Returns the first setting of `a` that differs from `b`, for the message of a refused reload. */
static slice callout_text(const struct callout_config *a, const struct callout_config *b)
{
    if (a == NULL)
        return SLICE_LIT("<nil>");
    if (b == NULL || !slice_eq(a->issuer, b->issuer))
        return a->issuer;
    if (!slice_eq(a->account, b->account))
        return a->account;
    if (!slice_eq(a->xkey, b->xkey))
        return a->xkey;
    return same_list(a->users, a->user_count, b->users, b->user_count) ? SLICE_LIT("allowed_accounts")
                                                                       : SLICE_LIT("auth_users");
}

static void fixed_trust(struct compare *c)
{
    const struct opt_operator *a = &c->a->operator, *b = &c->b->operator;
    const char *wrong = opt_check_operator_reload(a, b);
    if (wrong != NULL)
        fail(c, arena_printf(c->arena,
                             "config reload not supported for TrustedOperators: old=%.*s, new=%.*s; %s",
                             S(trusted_text(c, c->a)), S(trusted_text(c, c->b)), wrong));
    else if (!same_operators(a, b))
        changed(c, OPTIONS_AREA_ACCOUNTS, "Reloaded: trusted operators");
    if (c->a->refused_algorithms != c->b->refused_algorithms)
        changed(c, OPTIONS_AREA_ACCOUNTS, "Reloaded: allowed_algorithms");
    if (!same_list(a->trusted, a->trusted_count, b->trusted, b->trusted_count))
        fixed(c, "TrustedKeys", trusted_text(c, c->a), trusted_text(c, c->b));
    if ((a->resolver.kind == OPT_RESOLVER_NONE) != (b->resolver.kind == OPT_RESOLVER_NONE))
        fail(c, SLICE_LIT("config reload does not support moving to or from an account resolver"));
    if (!same_callout(c->a->callout, c->b->callout))
        fixed(c, "AuthCallout", callout_text(c->a->callout, c->b->callout),
              callout_text(c->b->callout, c->a->callout));
}

/* ---- options that may -------------------------------------------------------------------------------------
 */

static void free_bool(struct compare *c, enum options_area area, const char *key, bool before, bool after)
{
    if (before != after)
        changed(c, area, "Reloaded: %s = %s", key, after ? "true" : "false");
}

static void free_number(struct compare *c, enum options_area area, const char *key, int64_t before,
                        int64_t after)
{
    if (before != after)
        changed(c, area, "Reloaded: %s = %" PRId64, key, after);
}

static void free_text(struct compare *c, enum options_area area, const char *key, slice before, slice after)
{
    if (!slice_eq(before, after))
        changed(c, area, "Reloaded: %s = %.*s", key, S(after));
}

static void free_duration(struct compare *c, enum options_area area, const char *what, const char *between,
                          int64_t before, int64_t after)
{
    char text[CODEC_DURATION_TEXT];
    codec_duration_text(after, text);
    if (before != after)
        changed(c, area, "Reloaded: %s%s%s", what, between, text);
}

static void free_seconds(struct compare *c, enum options_area area, const char *key, double before,
                         double after)
{
    char text[FLOAT_TEXT_MAX];
    if (before < after || before > after)
        changed(c, area, "Reloaded: %s = %s", key, float_text(after, text));
}

static void free_secret(struct compare *c, const char *what, slice before, slice after)
{
    if (!slice_eq(before, after))
        changed(c, OPTIONS_AREA_ACCOUNTS, "Reloaded: authorization %s", what);
}

static void free_advertise(struct compare *c)
{
    slice host;
    int64_t port;
    if (slice_eq(c->a->client_advertise, c->b->client_advertise))
        return;
    const char *error = options_advertise(c->b, c->bound.port, &host, &port);
    if (error != NULL)
        fail(c, arena_printf(c->arena, "invalid ClientAdvertise value of %.*s, err=%s",
                             S(c->b->client_advertise), error));
    changed(c, OPTIONS_AREA_ADVERTISE, "Reload: client_advertise = %.*s", S(c->b->client_advertise));
}

/* ---- permissions ---- */

static bool list_eq(const struct permission_list *a, const struct permission_list *b)
{
    bool same = a->count == b->count;
    for (size_t i = 0; same && i < a->count; i++)
        same = slice_eq(a->items[i].subject, b->items[i].subject) &&
               slice_eq(a->items[i].queue, b->items[i].queue);
    return same;
}

static bool rules_eq(const struct permission_rules *a, const struct permission_rules *b)
{
    return list_eq(&a->allow, &b->allow) && list_eq(&a->deny, &b->deny) && a->restricted == b->restricted;
}

static bool permissions_eq(const struct permissions_config *a, const struct permissions_config *b)
{
    if (a == NULL || b == NULL)
        return a == b;
    return rules_eq(&a->publish, &b->publish) && rules_eq(&a->subscribe, &b->subscribe) &&
           a->responses == b->responses && a->max_responses == b->max_responses &&
           a->response_ns == b->response_ns;
}

/* ---- users ------------------------------------------------------------------------------------------------
 */

static bool user_eq(const struct user_config *a, const struct user_config *b)
{
    return slice_eq(a->nkey, b->nkey) && slice_eq(a->account, b->account) &&
           a->connection_types == b->connection_types && permissions_eq(a->permissions, b->permissions);
}

static int by_nkey(const void *a, const void *b)
{
    return slice_cmp((*(const struct user_config *const *)a)->nkey,
                     (*(const struct user_config *const *)b)->nkey);
}

/* The users with nkeys, sorted by them. NULL when out of memory. */
static const struct user_config **nkey_users(const struct options *o, struct arena *arena, size_t *count)
{
    const struct user_config **list = arena_array(arena, o->user_count + 1, sizeof(struct user_config *));
    *count = 0;
    for (size_t i = 0; list != NULL && i < o->user_count; i++)
        if (o->users[i].nkey.len > 0)
            list[(*count)++] = &o->users[i];
    if (*count > 0)
        qsort(list, *count, sizeof(struct user_config *), by_nkey);
    return list;
}

static void free_nkey_users(struct compare *c)
{
    size_t n, m;
    const struct user_config **a = nkey_users(c->a, c->arena, &n), **b = nkey_users(c->b, c->arena, &m);
    if (a == NULL || b == NULL) {
        fail(c, SLICE_EMPTY);
        return;
    }
    bool same = n == m;
    for (size_t i = 0; same && i < n; i++)
        same = user_eq(a[i], b[i]);
    if (!same)
        changed(c, OPTIONS_AREA_ACCOUNTS, "Reloaded: authorization nkey users");
}

/* ["KEY" "KEY"] of those in `list` that `other` lacks; empty when there is none. */
static slice only_in(struct compare *c, const struct opt_list *list, const struct opt_list *other)
{
    slice text = SLICE_EMPTY;
    for (size_t i = 0; i < list->count; i++) {
        size_t k = 0;
        while (k < other->count && !slice_eq(list->items[i], other->items[k]))
            k++;
        if (k == other->count)
            text =
                arena_printf(c->arena, "%.*s%s\"%.*s\"", S(text), text.len > 0 ? " " : "", S(list->items[i]));
    }
    return text;
}

static void compare_proxies(struct compare *c)
{
    slice removed = only_in(c, &c->a->proxies, &c->b->proxies),
          added = only_in(c, &c->b->proxies, &c->a->proxies);
    if (removed.len > 0)
        changed(c, OPTIONS_AREA_ACCOUNTS, "Reloaded: proxies trusted keys [%.*s] were removed", S(removed));
    if (added.len > 0)
        changed(c, OPTIONS_AREA_ACCOUNTS, "Reloaded: proxies trusted keys [%.*s] were added", S(added));
}

static void compare_list(struct compare *c, const char *key, const struct opt_list *from,
                         const struct opt_list *to)
{
    bool same = from->count == to->count;
    for (size_t i = 0; same && i < to->count; i++)
        same = slice_eq(from->items[i], to->items[i]);
    if (!same)
        changed(c, OPTIONS_AREA_LABELS, "Reloaded: %s", key);
}

static const char *format_hardening_option(bool is_strict, bool is_off)
{
    return is_strict ? "true" : is_off ? "false" : "unset";
}

static void compare_guards(struct compare *c)
{
    const struct hardening *a = &c->a->hardening, *b = &c->b->hardening;
    if (a->check_targets != b->check_targets || a->ignore_targets != b->ignore_targets)
        changed(c, OPTIONS_AREA_CLIENTS, "Reloaded: hardening.check_targets = %s",
                format_hardening_option(b->check_targets, b->ignore_targets));
    if (a->check_reads != b->check_reads || a->ignore_reads != b->ignore_reads)
        changed(c, OPTIONS_AREA_CLIENTS, "Reloaded: hardening.check_reads = %s",
                format_hardening_option(b->check_reads, b->ignore_reads));
    compare_list(c, "proxy_protocol_from", &c->a->proxy_senders, &c->b->proxy_senders);
    compare_list(c, "dead_letter_subjects", &c->a->dead_letter_subjects, &c->b->dead_letter_subjects);
}

static void compare_monitoring(struct compare *c)
{
    if (!slice_eq(c->a->http_user, c->b->http_user) || !slice_eq(c->a->http_password, c->b->http_password))
        changed(c, OPTIONS_AREA_LABELS, "Reloaded: monitoring %s",
                c->b->http_password.len > 0 ? "credentials" : "no longer asks for a password");
    compare_list(c, "http_origins", &c->a->http_origins, &c->b->http_origins);
    free_bool(c, OPTIONS_AREA_LABELS, "http_local_only", c->a->http_local_only, c->b->http_local_only);
}

/* ---- TLS --------------------------------------------------------------------------------------------------
 */

static const struct opt_tls no_tls = {.timeout_s = 2};

static const struct opt_tls *tls_of(const struct options *o)
{
    return o->tls == NULL ? &no_tls : o->tls;
}

static bool same_ocsp_peer(const struct opt_ocsp_peer *a, const struct opt_ocsp_peer *b)
{
    return a->verify == b->verify && a->warn_only == b->warn_only &&
           a->unknown_is_good == b->unknown_is_good && a->allow_unreachable == b->allow_unreachable &&
           !(a->timeout_s < b->timeout_s || a->timeout_s > b->timeout_s) &&
           !(a->skew_s < b->skew_s || a->skew_s > b->skew_s) && !(a->ttl_s < b->ttl_s || a->ttl_s > b->ttl_s);
}

bool options_same_context(const struct opt_tls *a, const struct opt_tls *b)
{
    return memcmp(a->content, b->content, sizeof a->content) == 0 && a->verify == b->verify &&
           a->verify_optional == b->verify_optional && a->insecure == b->insecure &&
           a->rate_limit == b->rate_limit && a->min_version == b->min_version &&
           slice_eq(a->ciphers, b->ciphers) && slice_eq(a->ciphers13, b->ciphers13) &&
           slice_eq(a->curves, b->curves) && same_ocsp_peer(&a->ocsp_peer, &b->ocsp_peer) &&
           (a->ca_file.len == 0) == (b->ca_file.len == 0);
}

static bool pins_eq(const struct opt_list *a, const struct opt_list *b)
{
    bool same = a->count == b->count;
    for (size_t i = 0; same && i < a->count; i++) {
        bool found = false;
        for (size_t k = 0; !found && k < b->count; k++)
            found = slice_eq(a->items[i], b->items[k]);
        same = found;
    }
    return same;
}

static void compare_tls(struct compare *c)
{
    const struct opt_tls *a = tls_of(c->a), *b = tls_of(c->b);
    free_seconds(c, OPTIONS_AREA_TLS, "tls timeout", a->timeout_s, b->timeout_s);
    fixed_bool(c, "TLSMap", a->verify_and_map, b->verify_and_map);
    if ((c->a->tls == NULL) != (c->b->tls == NULL) || !options_same_context(a, b))
        changed(c, OPTIONS_AREA_TLS, "Reloaded: tls = %s", c->b->tls == NULL ? "disabled" : "enabled");
    if (!pins_eq(&a->pinned, &b->pinned))
        changed(c, OPTIONS_AREA_TLS, "Reloaded: %zu pinned_certs", b->pinned.count);
    fixed_number(c, "TLSRateLimit", a->rate_limit, b->rate_limit);
    if ((a->first == OPT_TLS_FIRST_OFF) != (b->first == OPT_TLS_FIRST_OFF))
        changed(c, OPTIONS_AREA_TLS, "Reloaded: Client TLS handshake first: %s",
                b->first == OPT_TLS_FIRST_OFF ? "false" : "true");
    free_duration(c, OPTIONS_AREA_TLS, "Client TLS handshake first fallback delay", ": ", a->first_delay_ns,
                  b->first_delay_ns);
    const struct opt_ocsp_cache *x = &c->a->ocsp_cache, *y = &c->b->ocsp_cache;
    if (c->a->ocsp != c->b->ocsp || !slice_eq(c->a->ocsp_url, c->b->ocsp_url) ||
        c->a->has_ocsp_skew != c->b->has_ocsp_skew || c->a->ocsp_skew_s != c->b->ocsp_skew_s)
        changed(c, OPTIONS_AREA_TLS, "Reloaded: OCSP");
    if (x->none != y->none || x->keeps != y->keeps || x->save_s != y->save_s || !slice_eq(x->dir, y->dir))
        changed(c, OPTIONS_AREA_TLS, "Reloaded OCSP peer cache");
}

/* All but the certificates, which may change. */
static bool same_tls_terms(const struct opt_tls *a, const struct opt_tls *b)
{
    if (a == NULL || b == NULL)
        return a == b;
    return pins_eq(&a->pinned, &b->pinned) && a->first == b->first &&
           a->verify_and_map == b->verify_and_map && a->known_urls == b->known_urls &&
           !(a->timeout_s < b->timeout_s) && !(a->timeout_s > b->timeout_s);
}

static bool same_tls(const struct opt_tls *a, const struct opt_tls *b)
{
    return same_tls_terms(a, b) && (a == NULL || options_same_context(a, b));
}

/* ---- the cluster ------------------------------------------------------------------------------------------
 */

static bool is_same_url(const struct fabric_url *a, const struct fabric_url *b)
{
    return a->port == b->port && slice_eq(a->host, b->host) && slice_eq(a->user, b->user) &&
           slice_eq(a->password, b->password);
}

static bool has_route(const struct opt_cluster *c, const struct fabric_url *url)
{
    size_t i = 0;
    while (i < c->route_count && !is_same_url(&c->routes[i], url))
        i++;
    return i < c->route_count;
}

/* Does it mean the same? What is wrong is told by another check. */
static bool same_compression(const struct compare *c, const struct opt_compression *a,
                             const struct opt_compression *b, bool route)
{
    static const struct opt_compression usual;
    struct compression x = {0}, y = {0};
    const char *wrong[2];
    a = a == NULL ? &usual : a;
    b = b == NULL ? &usual : b;
    wrong[0] = route ? opt_route_compression(a, &x, c->arena) : opt_leaf_compression(a, &x, c->arena);
    wrong[1] = route ? opt_route_compression(b, &y, c->arena) : opt_leaf_compression(b, &y, c->arena);
    return wrong[0] == NULL && wrong[1] == NULL && compression_same(&x, &y);
}

/* Who gets connections of its own must be there. Accounts of operators may come later. */
static void check_own_accounts(struct compare *c)
{
    const struct opt_list *was = &c->a->cluster.accounts, *is = &c->b->cluster.accounts;
    for (size_t i = 0; i < is->count && !opt_operator_mode(&c->b->operator); i++) {
        slice name = is->items[i];
        bool there = slice_eq_str(name, "$G") || slice_eq_str(name, OPTIONS_SYSTEM_ACCOUNT);
        for (size_t k = 0; !there && k < was->count; k++)
            there = slice_eq(name, was->items[k]);
        for (size_t k = 0; !there && k < c->b->account_count; k++)
            there = slice_eq(name, c->b->accounts[k].name);
        if (!there)
            fail(c, arena_printf(
                        c->arena,
                        "unable to add account \"%.*s\" to the list of dedicated routes: account missing",
                        S(name)));
    }
}

/* What the block says of each connection. */
static bool same_care(const struct opt_cluster *a, const struct opt_cluster *b)
{
    return !(a->auth_timeout_s < b->auth_timeout_s || a->auth_timeout_s > b->auth_timeout_s) &&
           a->write_timeout == b->write_timeout && a->write_deadline_ns == b->write_deadline_ns &&
           a->ping_interval_ns == b->ping_interval_ns && a->ping_max == b->ping_max &&
           a->connect_retries == b->connect_retries && a->connect_backoff == b->connect_backoff;
}

static void check_advertise(struct compare *c)
{
    const struct options as = {.arena = c->arena, .client_advertise = c->b->cluster.advertise};
    slice host;
    int64_t port;
    const char *wrong = as.client_advertise.len == 0 ? NULL : options_advertise(&as, 0, &host, &port);
    if (wrong != NULL)
        fail(c, arena_printf(c->arena, "invalid Cluster.Advertise value of %.*s, err=%s",
                             S(as.client_advertise), wrong));
}

static void compare_routes(struct compare *c, const struct opt_cluster *a, const struct opt_cluster *b)
{
    bool same = a->route_count == b->route_count;
    for (size_t i = 0; i < a->route_count; i++) {
        if (!has_route(b, &a->routes[i]))
            changed(c, OPTIONS_AREA_ROUTES, "Removed route nats-route://%.*s:%u", S(a->routes[i].host),
                    a->routes[i].port);
    }
    for (size_t i = 0; i < b->route_count; i++)
        same = same && has_route(a, &b->routes[i]);
    if (!same)
        changed(c, OPTIONS_AREA_ROUTES, "Reloaded: cluster routes");
}

/* All may change but where it listens. */
static void compare_cluster(struct compare *c)
{
    const struct opt_cluster *a = &c->a->cluster, *b = &c->b->cluster;
    check_own_accounts(c);
    check_advertise(c);
    compare_routes(c, a, b);
    if (c->bound.member && b->name.len > 0 && !slice_eq(a->name, b->name))
        fail(c, arena_printf(c->arena,
                             "config reload not supported for cluster name: old=%.*s, new=%.*s; stop the "
                             "members of a JetStream cluster, and use `midge store rename --cluster`",
                             S(a->name), S(b->name)));
    if (!slice_eq(a->user, b->user) || !slice_eq(a->password, b->password) ||
        (b->name.len > 0 && !slice_eq(a->name, b->name)) || a->pool_size != b->pool_size ||
        a->no_advertise != b->no_advertise || !slice_eq(a->advertise, b->advertise) || !same_care(a, b) ||
        !same_list(a->accounts.items, a->accounts.count, b->accounts.items, b->accounts.count) ||
        !same_tls(a->tls, b->tls) || !permissions_eq(a->permissions, b->permissions) ||
        !same_compression(c, &a->compression, &b->compression, true))
        changed(c, OPTIONS_AREA_ROUTES, "Reloaded: cluster");
}

/* ---- leaf nodes ---- */

static const struct leaf_remote *remote_in(const struct opt_leafnodes *b, const struct leaf_remote *remote)
{
    size_t i = 0;
    while (i < b->remote_count && !leaf_remote_same(&b->remotes[i], remote))
        i++;
    return i < b->remote_count ? &b->remotes[i] : NULL;
}

static const char *word_of(bool on)
{
    return on ? "true" : "false";
}

static bool is_first(const struct opt_tls *t)
{
    return t != NULL && t->first != OPT_TLS_FIRST_OFF;
}

/* What changes in a remote that stays: its TLS is always taken anew. */
static void compare_remote(struct compare *c, const struct leaf_remote *a, const struct leaf_remote *b)
{
    slice name = opt_remote_name(a, c->arena);
    const char *wrong = opt_remote_unreloadable_change(a, b, c->arena);
    if (wrong != NULL)
        fail(c, arena_printf(c->arena, "config reload not supported for LeafNode: remote %.*s: %s", S(name),
                             wrong));
    if (a->tls_first != b->tls_first)
        changed(c, OPTIONS_AREA_LEAFS, "Reloaded: LeafNode Remote %.*s TLS HandshakeFirst value is: %s",
                S(name), word_of(b->tls_first));
    if (!same_compression(c, a->compression, b->compression, false))
        changed(c, OPTIONS_AREA_LEAFS, "Reloaded: LeafNode Remote %.*s Compression value is: %.*s", S(name),
                S(opt_compression_text(b->compression, c->arena)));
    if (a->disabled != b->disabled)
        changed(c, OPTIONS_AREA_LEAFS, "Reloaded: LeafNode Remote %.*s Disabled value is: %s", S(name),
                word_of(b->disabled));
    if (!same_tls(a->tls_block, b->tls_block) || !same_tls(a->proxy_tls_block, b->proxy_tls_block))
        changed(c, OPTIONS_AREA_LEAFS, "%s", "");
}

/* Remotes come and go. */
static void compare_remotes(struct compare *c, const struct opt_leafnodes *a, const struct opt_leafnodes *b)
{
    for (size_t i = 0; i < a->remote_count; i++) {
        const struct leaf_remote *new = remote_in(b, &a->remotes[i]);
        if (new != NULL)
            compare_remote(c, &a->remotes[i], new);
        else
            changed(c, OPTIONS_AREA_LEAFS, "Reloaded: LeafNode Remote %.*s removed",
                    S(opt_remote_name(&a->remotes[i], c->arena)));
    }
    for (size_t i = 0; i < b->remote_count; i++) {
        if (remote_in(a, &b->remotes[i]) == NULL)
            changed(c, OPTIONS_AREA_LEAFS, "%s", "");
    }
}

static void compare_leafnodes(struct compare *c)
{
    const struct opt_leafnodes *a = &c->a->leafnodes, *b = &c->b->leafnodes;
    const char *wrong = opt_leafnodes_unreloadable_change(a, b, c->arena);
    char delay[CODEC_DURATION_TEXT];
    int64_t before = is_first(a->tls) ? a->tls->first_delay_ns : 0;
    int64_t after = is_first(b->tls) ? b->tls->first_delay_ns : 0;
    if (wrong != NULL)
        fail(c, arena_printf(c->arena, "config reload not supported for LeafNode: %s", wrong));
    if (is_first(a->tls) != is_first(b->tls) || before != after) {
        codec_duration_text(after, delay);
        changed(c, OPTIONS_AREA_LEAFS, "Reloaded: LeafNode TLS HandshakeFirst value is: %s",
                word_of(is_first(b->tls)));
        changed(c, OPTIONS_AREA_LEAFS, "Reloaded: LeafNode TLS HandshakeFirstFallback value is: %s", delay);
    }
    if (!same_compression(c, &a->compression, &b->compression, false))
        changed(c, OPTIONS_AREA_LEAFS, "Reloaded: LeafNode Compression value is: %.*s",
                S(opt_compression_text(&b->compression, c->arena)));
    if (!same_tls(a->tls, b->tls))
        changed(c, OPTIONS_AREA_LEAFS, "%s", "");
    compare_remotes(c, a, b);
}

/* ---- gateways ---- */

static slice gateway_text(struct compare *c, const struct opt_gateway *g)
{
    return arena_printf(c->arena, "{Name:%.*s Host:%.*s Port:%d RejectUnknown:%s}", S(g->name), S(g->host),
                        g->port, g->reject_unknown ? "true" : "false");
}

/* Its TLS may change, but for how long a handshake takes and whom a certificate has to name. */
static void compare_gateway(struct compare *c)
{
    const struct opt_gateway *a = &c->a->gateway, *b = &c->b->gateway;
    if (!opt_same_gateway(a, b))
        fixed(c, "Gateway", gateway_text(c, a), gateway_text(c, b));
}

/* ---- listeners of their own ---- */

/* A reload may change only the certificates and the lists of headers that a POST passes on. */
static void compare_websocket(struct compare *c)
{
    slice a = opt_websocket_text(c->a, c->bound.websocket, c->arena),
          b = opt_websocket_text(c->b, c->bound.websocket, c->arena);
    fixed_text(c, "Websocket", a, b);
    compare_list(c, "websocket http_publish_headers", &c->a->websocket.http_publish_headers,
                 &c->b->websocket.http_publish_headers);
    compare_list(c, "websocket http_publish_id_headers", &c->a->websocket.http_publish_id_headers,
                 &c->b->websocket.http_publish_id_headers);
    if (!opt_same_secrets(&c->a->websocket.l, &c->b->websocket.l))
        fixed(c, "Websocket", SLICE_LIT("[REDACTED]"), SLICE_LIT("[REDACTED]"));
}

static void compare_mqtt(struct compare *c)
{
    const struct opt_mqtt *a = &c->a->mqtt, *b = &c->b->mqtt;
    char wait[CODEC_DURATION_TEXT], inactive[CODEC_DURATION_TEXT], expiry[CODEC_DURATION_TEXT];
    fixed_text(c, "MQTT", opt_mqtt_text(c->a, c->bound.mqtt, c->arena),
               opt_mqtt_text(c->b, c->bound.mqtt, c->arena));
    if (!opt_same_secrets(&a->l, &b->l))
        fixed(c, "MQTT", SLICE_LIT("[REDACTED]"), SLICE_LIT("[REDACTED]"));
    if (a->max_queued_messages != b->max_queued_messages)
        changed(c, OPTIONS_AREA_CLIENTS, "Reloaded: MQTT max_queued_messages = %" PRId64,
                b->max_queued_messages);
    if (a->max_queued_bytes != b->max_queued_bytes)
        changed(c, OPTIONS_AREA_CLIENTS, "Reloaded: MQTT max_queued_bytes = %" PRId64, b->max_queued_bytes);
    compare_list(c, "MQTT confirmed_subjects", &a->confirmed_subjects, &b->confirmed_subjects);
    if (a->ack_when_stream_full != b->ack_when_stream_full)
        changed(c, OPTIONS_AREA_CLIENTS, "Reloaded: MQTT ack_when_stream_full = %s",
                b->ack_when_stream_full ? "true" : "false");
    if (a->queues_give_way_to_all != b->queues_give_way_to_all)
        changed(c, OPTIONS_AREA_CLIENTS, "Reloaded: MQTT queues_give_way_to_all = %s",
                b->queues_give_way_to_all ? "true" : "false");
    codec_duration_text(b->session_expiry_ns, expiry);
    if (a->session_expiry_ns != b->session_expiry_ns)
        changed(c, OPTIONS_AREA_CLIENTS, "Reloaded: MQTT session_expiry = %s", expiry);
    if (a->ack_wait_ns == b->ack_wait_ns && a->max_ack_pending == b->max_ack_pending &&
        a->stream_replicas == b->stream_replicas &&
        a->consumer_memory_storage == b->consumer_memory_storage &&
        a->consumer_inactive_ns == b->consumer_inactive_ns)
        return;
    codec_duration_text(b->ack_wait_ns, wait);
    codec_duration_text(b->consumer_inactive_ns, inactive);
    changed(c, OPTIONS_AREA_CLIENTS, "Reloaded: MQTT ack_wait = %s", wait);
    changed(c, OPTIONS_AREA_CLIENTS, "Reloaded: MQTT max_ack_pending = %" PRId64, b->max_ack_pending);
    changed(c, OPTIONS_AREA_CLIENTS, "Reloaded: MQTT stream_replicas = %" PRId64, b->stream_replicas);
    changed(c, OPTIONS_AREA_CLIENTS, "Reloaded: MQTT consumer_replicas = 0");
    changed(c, OPTIONS_AREA_CLIENTS, "Reloaded: MQTT consumer_memory_storage = %s",
            b->consumer_memory_storage ? "true" : "false");
    changed(c, OPTIONS_AREA_CLIENTS, "Reloaded: MQTT consumer_inactive_threshold = %s", inactive);
}

/* ---- JetStream ---- */

/* "128.00 MB" */
static slice size_text(struct compare *c, int64_t bytes)
{
    static const char *const units[] = {"KB", "MB", "GB", "TB", "PB", "EB"};
    double n = (double)bytes / 1024;
    int unit = 0;
    if (bytes < 1024)
        return arena_printf(c->arena, "%" PRId64 " B", bytes);
    for (; n >= 1024 && unit < 5; unit++)
        n /= 1024;
    return arena_printf(c->arena, "%.2f %s", n, units[unit]);
}

/* The maxima of a running JetStream may grow. */
static void compare_maximum(struct compare *c, const char *key, bool had, int64_t before, bool has,
                            int64_t after)
{
    if (had == has && (!had || before == after))
        return;
    if (!had)
        fail(c, SLICE_LIT("config reload not supported for jetstream dynamic max memory and store"));
    else if (!has)
        fail(c, SLICE_LIT("config reload not supported for jetstream max memory and max store"));
    else if (after < before)
        fail(c, SLICE_LIT("config reload not supported for decreasing jetstream max memory and store"));
    else
        changed(c, OPTIONS_AREA_LABELS, "Reloaded: JetStream %s = %.*s", key, S(size_text(c, after)));
}

/* JetStream keeps the settings with which it was first opened, even while a reload has turned it off. */
static bool is_jetstream_open(const struct compare *c)
{
    return c->a->jetstream.enabled || c->bound.jetstream;
}

static bool same_tier(const struct opt_tier *a, const struct opt_tier *b)
{
    return slice_eq(a->url, b->url) && slice_eq(a->endpoint, b->endpoint) && slice_eq(a->region, b->region) &&
           slice_eq(a->address_style, b->address_style) && slice_eq(a->ca_file, b->ca_file) &&
           slice_eq(a->access_key, b->access_key) && slice_eq(a->secret_key, b->secret_key) &&
           slice_eq(a->session_token, b->session_token) &&
           a->instance_credentials == b->instance_credentials && a->has_cache == b->has_cache &&
           a->cache == b->cache && a->subject_cache == b->subject_cache &&
           a->deletion_grace_ns == b->deletion_grace_ns && a->read_only == b->read_only &&
           slice_eq(a->server_side_encryption, b->server_side_encryption) &&
           slice_eq(a->kms_key_id, b->kms_key_id);
}

/* A reload may start and stop JetStream, change its limits and raise its maxima. */
static void compare_jetstream(struct compare *c)
{
    const struct opt_jetstream *a = &c->a->jetstream, *b = &c->b->jetstream;
    if (a->enabled != b->enabled)
        changed(c, OPTIONS_AREA_LABELS, "Reloaded: JetStream");
    /* The domain cannot be reloaded if the server has leaf node connections or no system account. */
    const struct opt_leafnodes *leafs = &c->b->leafnodes;
    if (leafs->port != 0 || leafs->remote_count > 0 || c->b->no_system_account)
        fixed_text(c, "JetStreamDomain", a->domain, b->domain);
    if (is_jetstream_open(c)) {
        fixed_text(c, "JetStreamCipher", slice_str(a->aes ? "AES-GCM" : "ChaCha20-Poly1305"),
                   slice_str(b->aes ? "AES-GCM" : "ChaCha20-Poly1305"));
        fixed_bool(c, "NoJetStreamStrict", !a->strict, !b->strict);
        fixed_bool(c, "SyncAlways", a->sync == OPT_SYNC_ALWAYS, b->sync == OPT_SYNC_ALWAYS);
        fixed_duration(c, "SyncInterval", a->sync_interval_ns, b->sync_interval_ns);
    }
    if (!a->enabled || !b->enabled)
        return;
    if (!slice_eq(a->store_dir, b->store_dir))
        fail(c, b->store_dir.len > 0
                    ? SLICE_LIT("config reload not supported for jetstream storage directory")
                    : SLICE_LIT("config reload not supported for jetstream storage dir"));
    compare_maximum(c, "max_mem_store", a->has_max_memory, a->max_memory, b->has_max_memory, b->max_memory);
    compare_maximum(c, "max_file_store", a->has_max_storage, a->max_storage, b->has_max_storage,
                    b->max_storage);
    if (memcmp(&a->limits, &b->limits, sizeof a->limits) != 0) /* numbers of one size alone */
        changed(c, OPTIONS_AREA_LABELS, "Reloaded: JetStream limits");
    if (!same_tier(&a->tier, &b->tier))
        changed(c, OPTIONS_AREA_LABELS, "Reloaded: JetStream tier");
    if (a->acks_written != b->acks_written)
        changed(c, OPTIONS_AREA_LABELS, "Reloaded: JetStream replica_ack = %s",
                b->acks_written ? "written" : "synced");
    if (a->balance_leaders != b->balance_leaders)
        changed(c, OPTIONS_AREA_LABELS, "Reloaded: JetStream balance_leaders = %s",
                b->balance_leaders ? "true" : "false");
}

/* ---- all, in Go's order -----------------------------------------------------------------------------------
 */

static void compare_first(struct compare *c)
{
    const struct options *a = c->a, *b = c->b;
    fixed_rows(c, "server_name host");
    fixed_port(c);
    free_advertise(c);
    fixed_rows(c, "no_sublist_cache proxy_protocol no_header_support max_subs max_sub_tokens");
    free_bool(c, OPTIONS_AREA_LOG, "trace", a->trace, b->trace);
    free_bool(c, OPTIONS_AREA_LOG, "debug", a->debug, b->debug);
    free_bool(c, OPTIONS_AREA_LOG, "trace_verbose", a->trace_verbose, b->trace_verbose);
    free_bool(c, OPTIONS_AREA_LOG, "trace_headers", a->trace_headers, b->trace_headers);
    free_bool(c, OPTIONS_AREA_LOG, "logtime", a->logtime, b->logtime);
    free_bool(c, OPTIONS_AREA_LOG, "logtime_utc", a->logtime_utc, b->logtime_utc);
    if (a->busy_poll_given != b->busy_poll_given || a->busy_poll != b->busy_poll)
        changed(c, OPTIONS_AREA_CLIENTS, "Reloaded: busy_poll = %s",
                !b->busy_poll_given ? "default"
                : b->busy_poll      ? "true"
                                    : "false");
    if (a->log_json != b->log_json)
        changed(c, OPTIONS_AREA_LOG, "Reloaded: log_format = %s", b->log_json ? "json" : "text");
    free_number(c, OPTIONS_AREA_CONNECTIONS, "max_connections", a->max_connections_given,
                b->max_connections_given);
}

static void compare_who(struct compare *c)
{
    const struct options *a = c->a, *b = c->b;
    free_nkey_users(c);
    changed(c, OPTIONS_AREA_ACCOUNTS, "Reloaded: authorization users");
    changed(c, OPTIONS_AREA_ACCOUNTS, "Reloaded: accounts");
    if (a->oidc != NULL || b->oidc != NULL)
        changed(c, OPTIONS_AREA_ACCOUNTS, "Reloaded: oidc");
    fixed_no_auth_user(c);
    fixed_bool(c, "ProxyRequired", c->a->proxy_required, c->b->proxy_required);
    fixed_system_account(c);
    if (!slice_eq(a->operator.sentinel, b->operator.sentinel))
        changed(c, OPTIONS_AREA_ACCOUNTS, "Reloaded: default_sentinel = %.*s", S(b->operator.sentinel));
    fixed_trust(c);
    fixed_rows(c, "no_system_account");
    free_secret(c, "username", a->user, b->user);
    free_secret(c, "password", a->password, b->password);
    free_secret(c, "token", a->token, b->token);
}

static void compare_limits(struct compare *c)
{
    const struct options *a = c->a, *b = c->b;
    free_duration(c, OPTIONS_AREA_CLIENTS, "ping_interval", " = ", a->ping_interval_ns, b->ping_interval_ns);
    free_number(c, OPTIONS_AREA_CLIENTS, "ping_max", a->ping_max, b->ping_max);
    fixed_text(c, "HTTPHost", a->http_host, b->http_host);
    fixed_rows(c, "http_port http_base_path https_port prof_port max_pending log_size_limit log_max_num");
    free_seconds(c, OPTIONS_AREA_CLIENTS, "authorization timeout", a->auth_timeout_s, b->auth_timeout_s);
    free_number(c, OPTIONS_AREA_CLIENTS, "max_control_line", a->max_control_line, b->max_control_line);
    free_number(c, OPTIONS_AREA_CLIENTS, "max_connect_line", a->max_connect_line, b->max_connect_line);
    free_number(c, OPTIONS_AREA_CLIENTS, "max_payload", a->max_payload, b->max_payload);
    if (a->no_fast_producer_stall != b->no_fast_producer_stall)
        changed(c, OPTIONS_AREA_CLIENTS, "Reloaded: fast producers will %sbe stalled",
                b->no_fast_producer_stall ? "not " : "");
}

static void compare_files(struct compare *c)
{
    const struct options *a = c->a, *b = c->b;
    if (b->pid_file.len > 0)
        free_text(c, OPTIONS_AREA_PID_FILE, "pid_file", a->pid_file, b->pid_file);
    free_text(c, OPTIONS_AREA_PORTS_FILE, "ports_file_dir", a->ports_file_dir, b->ports_file_dir);
    free_text(c, OPTIONS_AREA_LOG, "log_file", a->log_file, b->log_file);
    free_bool(c, OPTIONS_AREA_LOG, "syslog", a->syslog, b->syslog);
    free_text(c, OPTIONS_AREA_LOG, "remote_syslog", a->remote_syslog, b->remote_syslog);
}

/* As Go prints a map. */
static slice flags_text(struct compare *c, const struct options *o)
{
    slice text = SLICE_LIT("map[");
    for (size_t i = 0; i < o->flag_count; i++)
        text = arena_printf(c->arena, "%.*s%s%.*s:%s", S(text), i > 0 ? " " : "", S(o->flags[i].name),
                            o->flags[i].on ? "true" : "false");
    return arena_printf(c->arena, "%.*s]", S(text));
}

static void compare_feature_flags(struct compare *c)
{
    if (slice_eq(flags_text(c, c->a), flags_text(c, c->b)))
        return;
    const slice unknown = options_features_text(c->b, false, c->arena);
    bool logged = unknown.len > 0;
    for (enum opt_feature f = 0; f < OPT_FEATURES; f++) {
        if (options_feature(c->a, f) == options_feature(c->b, f))
            continue;
        changed(c, OPTIONS_AREA_LABELS, "Reloaded: feature_flags %s = %s", options_feature_name(f),
                options_feature(c->b, f) ? "true" : "false");
        logged = true;
    }
    if (unknown.len > 0)
        changed(c, OPTIONS_AREA_LABELS, "Reloaded: feature_flags, unsupported: %.*s", S(unknown));
    if (!logged)
        changed(c, OPTIONS_AREA_LABELS, "Reloaded: feature_flags");
}

static void compare_labels(struct compare *c)
{
    const struct options *a = c->a, *b = c->b;
    bool same = a->tags.count == b->tags.count;
    for (size_t i = 0; same && i < a->tags.count; i++)
        same = slice_eq(a->tags.items[i], b->tags.items[i]);
    if (!same)
        changed(c, OPTIONS_AREA_LABELS, "Reloaded: tags");
    same = a->metadata.count == b->metadata.count;
    for (size_t i = 0; same && i < a->metadata.count; i++)
        same = slice_eq(a->metadata.items[i].key, b->metadata.items[i].key) &&
               slice_eq(a->metadata.items[i].value, b->metadata.items[i].value);
    if (!same)
        changed(c, OPTIONS_AREA_LABELS, "Reloaded: metadata");
    compare_feature_flags(c);
}

static void compare_last(struct compare *c)
{
    const struct options *a = c->a, *b = c->b;
    free_duration(c, OPTIONS_AREA_CLIENTS, "write_deadline", " = ", a->write_deadline_ns,
                  b->write_deadline_ns);
    fixed_rows(c, "allow_non_tls write_timeout max_closed_clients lame_duck_duration lame_duck_grace_period");
    free_number(c, OPTIONS_AREA_CLIENTS, "max_traced_msg_len", a->max_traced_msg_len, b->max_traced_msg_len);
    free_number(c, OPTIONS_AREA_CLIENTS, "prof_block_rate", a->prof_block_rate, b->prof_block_rate);
    free_number(c, OPTIONS_AREA_CLIENTS, "connect_error_reports", a->connect_reports, b->connect_reports);
    free_number(c, OPTIONS_AREA_CLIENTS, "reconnect_error_reports", a->reconnect_reports,
                b->reconnect_reports);
}

/* Refuses a change to any other key whose row says OPT_RESTART. */
static void compare_rows(struct compare *c)
{
    const struct opt_block *skip = is_jetstream_open(c) ? NULL : &opt_jetstream_block;
    const char *error = opt_changed_key(&opt_server_block, skip, c->a, c->b, c->arena);
    if (error != NULL)
        fail(c, slice_str(error));
}

void options_compare(const struct options *before, const struct options *after, struct options_bound bound,
                     struct arena *arena, struct options_diff *out)
{
    struct compare c = {.a = before, .b = after, .bound = bound, .arena = arena, .out = out};
    *out = (struct options_diff){.error = NULL};
    compare_first(&c);
    compare_who(&c);
    compare_limits(&c);
    compare_files(&c);
    compare_proxies(&c);
    compare_cluster(&c);
    compare_tls(&c);
    compare_leafnodes(&c);
    compare_gateway(&c);
    compare_websocket(&c);
    compare_mqtt(&c);
    compare_jetstream(&c);
    compare_last(&c);
    compare_labels(&c);
    compare_monitoring(&c);
    compare_guards(&c);
    compare_rows(&c);
}
