#include "server/wiring/leafnodes.h"

#include "base/arena.h"
#include "base/duration.h"
#include "client/host.h"
#include "jetstream/node/node.h"
#include "server/wiring/cluster.h"
#include "server/config/options_compression.h"
#include "server/wiring/jetstream.h"
#include "server/wiring/mqtt.h"
#include "server/wiring/peer_terms.h"

#include <stdio.h>

bool server_leafnodes_wanted(const struct options *o)
{
    return o->leafnodes.port != 0 || o->leafnodes.remote_count > 0;
}

/* Sets the address that the leaf node INFO advertises. Returns false after logging an invalid `advertise`. */
static bool advertise(const struct options *o, struct leaf_options *lo, char err[SETTINGS_ERROR_MAX])
{
    const struct opt_leafnodes *b = &o->leafnodes;
    struct options as = {.arena = o->arena, .client_advertise = b->advertise};
    const char *wrong =
        b->advertise.len == 0 ? NULL : options_advertise(&as, b->port, &lo->info.host, &lo->info.port);
    lo->advertised = b->advertise.len > 0;
    if (wrong != NULL)
        log_ftl(lo->params.log, "Error setting leafnode INFO with LeafNode.Advertise value of %.*s, err=%s",
                LOG_SLICE(b->advertise), wrong);
    err[0] = '\0'; /* The error has been logged already. */
    return wrong == NULL;
}

/* Creates the TLS context for the block `t`, or sets *out to NULL if `t` is NULL. Returns false with a
 * message in `err` on failure. */
static bool make_tls(struct ocsp *ocsp, enum tls_purpose user, const struct opt_tls *t,
                     struct net_tls_context **out, char err[SETTINGS_ERROR_MAX])
{
    *out = t == NULL ? NULL : settings_tls(ocsp, user, t, err);
    return t == NULL || *out != NULL;
}

/* Returns the configured timeout of a handshake in ns, or 0. */
static int64_t timeout_of(const struct opt_tls *t)
{
    return t == NULL || t->timeout_s <= 0 ? 0 : duration_of_seconds(t->timeout_s);
}

/* Builds a remote's TLS contexts, timeouts and compression setting from its options. Returns false with a
 * message in `err` on failure. */
static bool prepare_remote(struct leaf_remote *r, struct ocsp *ocsp, struct arena *a,
                           char err[SETTINGS_ERROR_MAX])
{
    static const struct opt_compression usual;
    static const struct opt_tls any = {.min_version = 0x0303};
    bool https = slice_eq_str(r->proxy.scheme, "https");
    const char *wrong =
        opt_leaf_compression(r->compression != NULL ? r->compression : &usual, &r->effective_compression, a);
    r->tls = r->proxy_tls = NULL;
    r->tls_timeout = timeout_of(r->tls_block);
    r->proxy_tls_timeout = timeout_of(r->proxy_tls_block);
    if (wrong != NULL)
        snprintf(err, SETTINGS_ERROR_MAX, "%s", wrong);
    return wrong == NULL && make_tls(ocsp, TLS_OF_HUBS, r->tls_block, &r->tls, err) &&
           (!https || make_tls(ocsp, TLS_OF_HUBS, r->proxy_tls_block != NULL ? r->proxy_tls_block : &any,
                               &r->proxy_tls, err));
}

static void drop_remotes(const struct opt_leafnodes *b, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        net_tls_context_drop(b->remotes[i].tls);
        net_tls_context_drop(b->remotes[i].proxy_tls);
    }
}

static bool prepare_remotes(const struct opt_leafnodes *b, struct ocsp *ocsp, struct arena *a,
                            char err[SETTINGS_ERROR_MAX])
{
    for (size_t i = 0; i < b->remote_count; i++) {
        if (!prepare_remote(&b->remotes[i], ocsp, a, err)) {
            drop_remotes(b, i + 1);
            return false;
        }
    }
    return true;
}

bool server_leafnodes_prepare(const struct options *o, struct ocsp *ocsp, struct leaf_inbound *inbound,
                              char err[SETTINGS_ERROR_MAX])
{
    const struct opt_leafnodes *b = &o->leafnodes;
    *inbound = (struct leaf_inbound){.tls = NULL};
    const char *wrong = opt_leaf_compression(&b->compression, &inbound->compression, o->arena);
    if (wrong != NULL)
        snprintf(err, SETTINGS_ERROR_MAX, "%s", wrong);
    if (wrong != NULL || !make_tls(ocsp, TLS_OF_LEAFS, b->tls, &inbound->tls, err))
        return false;
    inbound->tls_first = b->tls != NULL && b->tls->first != OPT_TLS_FIRST_OFF;
    inbound->tls_timeout = timeout_of(b->tls);
    inbound->tls_map = opt_tls_maps_users(b->tls);
    inbound->tls_wait =
        inbound->tls_first && b->tls->first == OPT_TLS_FIRST_AUTO ? b->tls->first_delay_ns : 0;
    if (prepare_remotes(b, ocsp, o->arena, err))
        return true;
    net_tls_context_drop(inbound->tls);
    return false;
}

static bool take_default_tls(struct ocsp *ocsp, struct leaf_options *lo, char err[SETTINGS_ERROR_MAX])
{
    static const struct opt_tls any = {.min_version = 0x0303};
    return (lo->tls_default = settings_tls(ocsp, TLS_OF_HUBS, &any, err)) != NULL;
}

/* The accounts with an empty domain come first. */
static void list_accounts_with_default_js_domain(const struct options *o, struct leaf_options *lo)
{
    const struct opt_pairs *d = &o->default_domains;
    slice *names = arena_array(o->arena, 2 * d->count + 1, sizeof *names);
    slice *domains = names != NULL ? names + d->count : NULL;
    for (size_t i = 0; names != NULL && i < d->count; i++)
        domains[i] = SLICE_EMPTY;
    for (size_t i = 0; names != NULL && i < d->count; i++) {
        if (d->items[i].value.len == 0)
            names[lo->open_account_count++] = d->items[i].key;
    }
    lo->redirected_account_count = lo->open_account_count;
    for (size_t i = 0; names != NULL && i < d->count; i++) {
        if (d->items[i].value.len == 0)
            continue;
        domains[lo->redirected_account_count] = d->items[i].value;
        names[lo->redirected_account_count++] = d->items[i].key;
    }
    lo->open_accounts = lo->redirected_accounts = names;
    lo->redirected_domains = domains;
}

static bool joins(void *js, bool same_domain)
{
    return js_node_joins(js, same_domain);
}

static bool is_jetstream_independent_of_hub(void *js)
{
    return js_node_is_outside_hub_meta_group(js);
}

static void reached(void *js, slice account, bool there)
{
    js_node_allow_leadership(js, account, there);
}

struct leaf_nodes *server_leafnodes_open(const struct options *o, struct client_host *h,
                                         const struct server_identity *id, struct fabric *fabric,
                                         struct js_node *js, char err[SETTINGS_ERROR_MAX])
{
    const struct opt_leafnodes *b = &o->leafnodes;
    const struct client_settings *settings = client_settings(h);
    struct leaf_options lo = {
        .params = peer_terms(h, PEER_LEAFS),
        .host = b->port != 0 ? (const char *)b->host.ptr : NULL,
        .port = b->port < 0 ? 0 : (uint16_t)b->port,
        .remotes = b->remotes,
        .remote_count = b->remote_count,
        .logins = b->logins,
        .login_count = b->login_count,
        .account = b->account,
        .min_version = b->min_version,
        .isolate = b->isolate,
        .no_advertise = b->no_advertise,
        .client_host = h,
        .reconnect = b->reconnect_ns > 0 ? b->reconnect_ns : NS_PER_SECOND,
        .dial_timeout = b->dial_timeout_ns > 0 ? b->dial_timeout_ns : NS_PER_SECOND,
        .cluster = o->cluster.name.len > 0 ? o->cluster.name : o->server_name,
        .info = {.server_id = slice_str(id->id),
                 .server_name = settings->info.server_name,
                 .version = settings->info.version,
                 .proto = 3,
                 .go = settings->info.go,
                 .host = server_reachable_host(b->host, o->arena),
                 .headers = !o->no_header_support,
                 .cluster = o->cluster.name,
                 .domain = o->jetstream.domain,
                 .api_lvl = settings->info.api_lvl},
    };
    list_accounts_with_default_js_domain(o, &lo);
    lo.mqtt_edge = mqtt_is_edge(o);
    lo.serves_mqtt = o->mqtt.l.port != 0;
    lo.mqtt_domain = o->mqtt.js_domain;
    lo.mqtt_site = mqtt_is_leaf_with_own_streams(o);
    lo.mqtt_cluster_site = mqtt_is_leaf_cluster_with_own_streams(o);
    lo.no_extension = !o->jetstream.enabled && o->jetstream.domain.len == 0 &&
                      !slice_eq_str(o->jetstream.extension_hint, "will_extend");
    lo.may_extend_hub = jetstream_has_hub(o) && jetstream_is_clustered(o) && !lo.no_extension &&
                        lo.open_account_count == 0 && !slice_eq_str(o->jetstream.extension_hint, "no_extend");
    lo.joins = js == NULL ? NULL : joins;
    lo.is_apart = js == NULL ? NULL : is_jetstream_independent_of_hub;
    lo.reached = js == NULL ? NULL : reached;
    lo.joins_ctx = lo.reached_ctx = js;
    if (!advertise(o, &lo, err) || !server_leafnodes_prepare(o, h->ocsp, &lo.inbound, err))
        return NULL;
    if (!take_default_tls(h->ocsp, &lo, err)) {
        drop_remotes(b, b->remote_count);
        net_tls_context_drop(lo.inbound.tls);
        return NULL;
    }
    struct leaf_nodes *n = leaf_nodes_new(&lo, fabric);
    return n;
}
