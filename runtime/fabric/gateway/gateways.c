#include "fabric/gateway/gateway_private.h"

#include "base/must.h"

#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

struct gateway_hash gateway_hash_of(slice name)
{
    static const char digits[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    struct gateway_hash h = {""};
    uint8_t sum[crypto_hash_sha256_BYTES];
    crypto_hash_sha256(sum, name.ptr, name.len);
    for (size_t i = 0; i < MAPPED_REPLY_HASH; i++)
        h.text[i] = digits[sum[i] % 62];
    return h;
}

/* ---- the set of connections ---- */

/* The time after the start from which a cluster without a gateway counts as unreachable. */
#define OPENING_MAX (5 * NS_PER_SECOND)

/* Fills `set` with the current gateways, plus `add` and less `without`, and publishes it. The caller holds
 * the lock. */
static void publish_set(struct gateways *gs, struct gateway_set *set, struct gateway *add,
                        const struct gateway *without, struct epoch_reader *r)
{
    struct gateway_set *old = atomic_load_explicit(&gs->set, memory_order_relaxed);
    set->count = 0;
    for (size_t i = 0; old != NULL && i < old->count; i++) {
        if (old->gateways[i] != without)
            set->gateways[set->count++] = old->gateways[i];
    }
    if (add != NULL)
        set->gateways[set->count++] = add;
    atomic_store_explicit(&gs->set, set, memory_order_release);
    if (old != NULL)
        epoch_retire(r, &old->dead, link_free_retired);
}

/* Adds the gateway to the set, and allocates a spare set for its later removal. The caller holds the lock. */
static void add_to_set(struct gateways *gs, struct gateway *g)
{
    const struct gateway_set *old = atomic_load_explicit(&gs->set, memory_order_relaxed);
    size_t size = sizeof *old + ((old == NULL ? 0 : old->count) + 1) * sizeof(struct gateway *);
    struct gateway_set *set = must_malloc(size), *spare = must_malloc(size);
    spare->next_spare = gs->spares;
    gs->spares = spare;
    publish_set(gs, set, g, NULL, &g->link.conn.loop->reader);
}

static bool has_outbound(const struct gateway_set *set, const char *name)
{
    size_t i = 0;
    while (set != NULL && i < set->count &&
           (!gateway_outbound(set->gateways[i]) || strcmp(set->gateways[i]->name, name) != 0))
        i++;
    return set != NULL && i < set->count;
}

void gateways_update_optimistic(struct gateways *gs)
{
    pthread_mutex_lock(&gs->lock);
    const struct gateway_set *set = atomic_load_explicit(&gs->set, memory_order_relaxed);
    bool guess = false;
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        const struct gateway *g = set->gateways[i];
        guess = guess || (gateway_outbound(g) && (!g->iom || atomic_load(&g->again) > 0));
    }
    atomic_store(&gs->options.params.delivery->gateways_optimistic, guess);
    pthread_mutex_unlock(&gs->lock);
}

static bool reaches_all_configured(const struct gateways *gs)
{
    for (size_t i = 0; i < gs->options.remote_count; i++) {
        char name[ROUTE_NAME];
        snprintf(name, sizeof name, "%.*s", LOG_SLICE(gs->options.remotes[i].name));
        if (!slice_eq_str(gs->options.name, name) && !has_outbound(gateways_now(gs), name))
            return false;
    }
    return true;
}

bool gateways_register(struct gateway *g)
{
    struct gateways *gs = gateways_of(g);
    pthread_mutex_lock(&gs->lock);
    const struct gateway_set *set = atomic_load_explicit(&gs->set, memory_order_relaxed);
    g->registered = !(gateway_outbound(g) && has_outbound(set, g->name));
    if (g->registered) {
        link_register_for_surveys(&g->link);
        add_to_set(gs, g);
    }
    if (gateway_outbound(g) && reaches_all_configured(gs))
        atomic_store(&gs->options.params.delivery->gateways_open_by, 0);
    pthread_mutex_unlock(&gs->lock);
    gateways_update_optimistic(gs);
    if (g->registered && atomic_load(&g->cluster_id) != 0)
        gateways_recheck_jetstream_ids(gs);
    return g->registered;
}

void gateways_unregister(struct gateway *g)
{
    struct gateways *gs = gateways_of(g);
    if (!g->registered)
        return;
    pthread_mutex_lock(&gs->lock);
    struct gateway_set *spare = gs->spares;
    gs->spares = spare->next_spare;
    publish_set(gs, spare, NULL, g, &g->link.conn.loop->reader);
    g->registered = false;
    pthread_mutex_unlock(&gs->lock);
    gateways_update_optimistic(gs);
    if (atomic_load(&g->cluster_id) != 0 && !g->link.conn.loop->stopping)
        gateways_recheck_jetstream_ids(gs);
}

/* ---- accounts ---- */

/* Subscribes the account to all mapped replies for other clusters. That interest is also advertised to leaf
 * nodes. */
static void subscribe_mapped_replies(struct gateways *gs, struct account_link *at, struct epoch_reader *r)
{
    if (at->gateways == NULL || at->gateways->answers)
        return;
    struct sub *sub = sub_new(SLICE_LIT(MAPPED_REPLY_PREFIX ">"), SLICE_EMPTY, SLICE_EMPTY,
                              (struct sub_target *)&gs->answers);
    assert(sub != NULL);
    delivery_set_kind(sub, DELIVERY_ROUTE);
    sub->flags |= SUB_REMOTE;
    at->gateways->answers = sublist_insert(at->account->sublist, r, sub) >= 0;
    assert(at->gateways->answers);
}

static void update_accounts_on_loop(struct net_loop *l, void *ctx)
{
    struct gateways *gs = ctx;
    const struct gateway_set *set = gateways_now(gs);
    pthread_mutex_lock(&gs->fabric->lock);
    struct account_link *at = gs->fabric->links;
    pthread_mutex_unlock(&gs->fabric->lock);
    for (; l->index == 0 && at != NULL; at = at->next)
        subscribe_mapped_replies(gs, at, &l->reader);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        struct gateway *g = set->gateways[i];
        /* The reload that changed the accounts may also have changed the pinned certificates. */
        if (g->link.conn.loop != l || g->link.conn.closing || !link_stays_pinned(&g->link))
            continue;
        if (gateway_outbound(g))
            gateway_rebind_accounts(g);
        else
            gateway_begin_advertising(g);
    }
}

void gateways_accounts_changed(struct gateways *gs)
{
    net_gather(gs->options.params.loops, update_accounts_on_loop, NULL, gs);
}

void gateways_send_urls(struct gateways *gs, struct touched *t)
{
    const struct gateway_set *set = gateways_now(gs);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        if (!gateway_outbound(set->gateways[i]))
            gateway_send_info(set->gateways[i], t);
    }
}

/* ---- lifecycle ---- */

static void on_accept_error(int err, int, void *ctx)
{
    struct gateways *gs = ctx;
    log_limited_key(gs->options.params.log, LOG_ERR, SLICE_LIT("gateway accept"),
                    "Temporary Gateway Accept Error: %s", strerror(-err));
}

struct gateways *gateways_new(const struct gateways_options *o, struct fabric *fabric)
{
    static const struct net_listener_handler handler = {.accepted = gateway_accept,
                                                        .trouble = on_accept_error};
    struct gateways *gs = must_calloc(1, sizeof *gs + (1 + o->remote_count) * sizeof gs->tls[0]);
    gs->options = *o;
    gs->options.params.tls = NULL;
    gs->secured = o->params;
    gs->tls[0] = (struct gateway_tls){o->params.tls, o->params.tls != NULL};
    for (size_t i = 0; i < o->remote_count; i++)
        gs->tls[1 + i] = (struct gateway_tls){o->remotes[i].tls, o->remotes[i].tls != NULL};
    gs->fabric = fabric;
    gs->cluster = gateway_hash_of(o->name);
    gs->system = gateway_hash_of(o->system_account);
    gs->server = gateway_hash_of(o->info.server_id);
    gs->answers = (struct delivery_peer){.kind = DELIVERY_GATEWAY, .answers = true};
    atomic_init(&gs->next_gid, 1);
    pthread_mutex_init(&gs->lock, NULL);
    gs->listener = net_listener_new(o->params.loops, &handler, gs);
    net_listener_set_accept_guard(gs->listener, o->params.guard);
    o->params.delivery->gateways = gateways_optimistic;
    o->params.delivery->gateways_ctx = gs;
    atomic_store(&o->params.delivery->gateways_open_by, INT64_MAX);
    fabric->gateways = gs;
    return gs;
}

/* Sets this server's gateway URL, which all servers of the cluster advertise. */
static void make_url(struct gateways *gs)
{
    struct codec_info *info = &gs->options.info;
    bool advertised = info->port != 0, v6 = memchr(info->host.ptr, ':', info->host.len) != NULL;
    if (!advertised)
        info->port = gateways_port(gs);
    snprintf(gs->url, sizeof gs->url, v6 ? "[%.*s]:%d" : "%.*s:%d", LOG_SLICE(info->host), (int)info->port);
    info->gateway_url = slice_str(gs->url);
    gs->fabric->options.info.gateway_url = info->gateway_url;
    log_inf(gs->options.params.log,
            advertised ? "Advertise address for gateway \"%.*s\" is set to %s"
                       : "Address for gateway \"%.*s\" is %s",
            LOG_SLICE(gs->options.name), gs->url);
}

int gateways_start(struct gateways *gs)
{
    const struct gateways_options *o = &gs->options;
    int port = net_listener_open_host(gs->listener, o->params.env, o->host, o->port);
    if (port < 0)
        return port;
    atomic_store(&gs->port, port);
    log_inf(o->params.log, "Gateway name is %.*s", LOG_SLICE(o->name));
    log_inf(o->params.log, "Listening for gateways connections on %s:%d", o->host, gateways_port(gs));
    make_url(gs);
    atomic_store(&o->params.delivery->gateways_open_by, env_mono_ns(o->params.env) + OPENING_MAX);
    clusters_start(gs);
    return 0;
}

void gateways_stop(struct gateways *gs)
{
    net_listener_close(gs->listener);
    clusters_stop(gs);
}

void gateways_free(struct gateways *gs)
{
    if (gs == NULL)
        return;
    clusters_free(gs);
    if (gs->listener != NULL)
        net_listener_free(gs->listener);
    for (size_t i = 0; i <= gs->options.remote_count; i++)
        net_tls_context_drop(gs->tls[i].context);
    free(atomic_load(&gs->set));
    for (struct gateway_set *spare; (spare = gs->spares) != NULL; free(spare))
        gs->spares = spare->next_spare;
    pthread_mutex_destroy(&gs->lock);
    gs->fabric->gateways = NULL;
    free(gs);
}

bool gateways_connected(const struct gateways *gs)
{
    const struct gateway_set *set = gs == NULL ? NULL : gateways_now(gs);
    return set != NULL && set->count > 0;
}

/* ---- TLS ---- */

/* Returns the TLS setting of a remote, or the default one for an empty name. Returns NULL if the
 * configuration has no such remote. */
static struct gateway_tls *tls_of(struct gateways *gs, slice remote)
{
    size_t i = 0;
    if (remote.len == 0)
        return &gs->tls[0];
    while (i < gs->options.remote_count && !slice_eq(gs->options.remotes[i].name, remote))
        i++;
    return i < gs->options.remote_count ? &gs->tls[1 + i] : NULL;
}

void gateways_set_tls(struct gateways *gs, slice remote, struct net_tls_context *tls)
{
    pthread_mutex_lock(&gs->lock);
    struct gateway_tls *of = tls_of(gs, remote);
    if (of == NULL) {
        net_tls_context_drop(tls);
    } else {
        of->on = tls != NULL;
        if (tls != NULL && of->context != NULL)
            net_tls_context_renew(of->context, tls);
        else if (tls != NULL)
            of->context = tls;
        if (gs->secured.tls == NULL)
            gs->secured.tls = gs->tls[0].context;
    }
    pthread_mutex_unlock(&gs->lock);
}

const struct link_params *gateways_params(struct gateways *gs)
{
    pthread_mutex_lock(&gs->lock);
    bool on = gs->tls[0].on;
    pthread_mutex_unlock(&gs->lock);
    return on ? &gs->secured : &gs->options.params;
}

struct net_tls_context *gateways_tls_to(struct gateways *gs, slice cluster)
{
    pthread_mutex_lock(&gs->lock);
    const struct gateway_tls *of = tls_of(gs, cluster);
    if (of == NULL || !of->on)
        of = &gs->tls[0];
    struct net_tls_context *tls = of->on ? of->context : NULL;
    pthread_mutex_unlock(&gs->lock);
    return tls;
}

int gateways_port(const struct gateways *gs)
{
    return atomic_load(&gs->port);
}
