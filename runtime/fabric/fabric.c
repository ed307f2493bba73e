/* Creates the fabric, and connects its parts: it passes the accounts' interest, and the events of routes, to
 * gateways and leaf nodes. */
#include "fabric/gateway/gateway_hooks.h"
#include "base/must.h"
#include "fabric/leaf/leaf_hooks.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- accounts ---- */

/* The sublist's callback for a change of local interest. */
static void interest_changed(void *ctx, struct epoch_reader *caller, slice subject, slice queue,
                             uint64_t before, uint64_t after)
{
    struct account_link *link = ctx;
    route_interest_changed(ctx, caller, subject, queue, before, after);
    if (link->leafs != NULL)
        leaf_interest_changed(link, caller, subject, queue, after);
    if (link->gateways != NULL)
        gateway_interest_changed(link, caller, subject, queue, before, after);
}

static void prefetch_adverts(void *ctx, const slice *subjects, size_t count)
{
    const struct account_link *link = ctx;
    route_prefetch_adverts(link, subjects, count);
    if (link->gateways != NULL)
        gateway_prefetch_adverts(link, subjects, count);
}

static void remote_changed(void *ctx, struct epoch_reader *caller, const struct sub *sub, bool came,
                           uint64_t local)
{
    /* A subscription that internal_sub_withdraw has hidden is not advertised. */
    if (delivery_kind(sub) == DELIVERY_MAILBOX)
        return;
    struct account_link *link = ctx;
    leaf_remote_changed(link, caller, sub, came, local);
    /* A NULL caller means a replay of all subscriptions, after the first leaf nodes were configured. The
     * gateways must not count them twice. */
    if (link->gateways != NULL && (caller != NULL || !link->gateways_know))
        gateway_remote_changed(link, caller, sub, came, local);
}

/* Replaces remote_changed while the server has no leaf nodes. */
static void remote_changed_for_gateways(void *ctx, struct epoch_reader *caller, const struct sub *sub,
                                        bool came, uint64_t local)
{
    /* A subscription that internal_sub_withdraw has hidden is not advertised. */
    if (delivery_kind(sub) == DELIVERY_MAILBOX)
        return;
    gateway_remote_changed(ctx, caller, sub, came, local);
}

static void install_sublist_hooks(struct account_link *link)
{
    struct sublist *sl = link->account->sublist;
    /* The replay covers subscriptions that a reload has added together with the account. */
    sublist_set_edge(sl, interest_changed, link, true);
    sublist_set_prefetch(sl, prefetch_adverts);
    if (link->leafs != NULL)
        sublist_set_remote(sl, remote_changed);
    else if (link->gateways != NULL)
        sublist_set_remote(sl, remote_changed_for_gateways);
    link->gateways_know = true;
}

/* The caller holds the fabric's lock. */
static void add_account(struct fabric *f, struct account *a)
{
    struct account_link *link = must_malloc(sizeof *link);
    struct leaf_account *leafs = f->leafs == NULL ? NULL : leaf_account_new(f->options.params.env);
    struct gateway_account *gateways =
        f->gateways == NULL ? NULL : gateway_account_new(f->options.params.env);
    *link = (struct account_link){
        .next = f->links, .fabric = f, .account = account_ref(a), .leafs = leafs, .gateways = gateways};
    atomic_init(&link->dedicated, pool_is_dedicated(f, a->name));
    atomic_init(&link->slot, pool_slot(f, a->name));
    f->links = link;
    atomic_store(&a->link, link);
    install_sublist_hooks(link);
}

/* Starts leaf node tracking for an account that existed before leaf nodes were configured. */
static void track_leaf_interest(struct account_link *link)
{
    if (link->fabric->leafs == NULL || link->leafs != NULL)
        return;
    link->leafs = leaf_account_new(link->fabric->options.params.env);
    sublist_set_remote(link->account->sublist, remote_changed);
}

static void follow_accounts(struct net_loop *l, void *ctx)
{
    const struct fabric *f = ctx;
    const struct route_set *set = atomic_load_explicit(&f->routes, memory_order_acquire);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        if (set->routes[i]->link.conn.loop == l)
            route_follow_accounts(set->routes[i]);
    }
}

void fabric_accounts_changed(struct fabric *f)
{
    const struct accounts *t = accounts_now(f->options.params.accounts);
    pthread_mutex_lock(&f->lock);
    for (size_t i = 0; accounts_at(t, i) != NULL; i++) {
        struct account *a = accounts_at(t, i);
        struct account_link *link = atomic_load(&a->link);
        if (link != NULL)
            track_leaf_interest(link);
        else
            add_account(f, a);
    }
    bool routes = atomic_load(&f->routes) != NULL;
    pthread_mutex_unlock(&f->lock);
    if (routes)
        net_gather(f->options.params.loops, follow_accounts, NULL, f);
    if (f->gateways != NULL)
        gateways_accounts_changed(f->gateways);
}

/* ---- the events of lower parts ---- */

/* Returns whether no other server, this one included, advertises the same address to leaf nodes. */
static bool has_own_leaf_url(const struct route *r)
{
    const struct fabric *f = fabric_of(r);
    const struct route_set *set = atomic_load_explicit(&f->routes, memory_order_acquire);
    bool own = r->leaf_url[0] != '\0' && strcmp(r->leaf_url, leaf_nodes_own_url(f->leafs)) != 0;
    for (size_t i = 0; own && i < set->count; i++)
        own = strcmp(set->routes[i]->id, r->id) == 0 || strcmp(set->routes[i]->leaf_url, r->leaf_url) != 0;
    return own;
}

/* Call this after the first connection to a server has opened, or the last has closed. It sends the new
 * address lists to leaf nodes and gateways, and gossips the known gateways to a new server. */
static void notify_leafs_and_gateways(struct route *r, bool came)
{
    struct fabric *f = fabric_of(r);
    if (f->leafs != NULL && (has_own_leaf_url(r) || r->urls.websocket.count > 0))
        leaf_nodes_send_urls(f->leafs, &r->link.conn.loop->touched);
    if (f->gateways == NULL)
        return;
    if (r->gateway_url[0] != '\0')
        gateways_send_urls(f->gateways, &r->link.conn.loop->touched);
    if (came)
        gateways_gossip_to_route(f->gateways, r, &r->link.conn.loop->touched);
}

static const struct fabric_events events = {.server_changed = notify_leafs_and_gateways,
                                            .renamed = leaf_nodes_renamed,
                                            .note = leaf_on_note,
                                            .each_leaf_origin = leaf_each_origin,
                                            .gateway_gossip = gateways_on_route_gossip,
                                            .mapped_reply = gateways_route_mapped_reply,
                                            .accounts_needed = fabric_accounts_changed};

/* ---- lifecycle ---- */

static void make_cluster_name(struct fabric *f)
{
    static const char letters[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    uint8_t random[22];
    bool has_cluster = f->options.host != NULL || f->options.url_count > 0;
    f->cluster_dynamic = f->options.cluster.len == 0 && has_cluster;
    snprintf(f->cluster, sizeof f->cluster, "%.*s", LOG_SLICE(f->options.cluster));
    if (!f->cluster_dynamic)
        return;
    env_random(f->options.params.env, random, sizeof random);
    for (size_t i = 0; i < sizeof random; i++)
        f->cluster[i] = letters[random[i] % 62];
    f->cluster[sizeof random] = '\0';
}

static void on_accept_error(int err, int, void *ctx)
{
    struct fabric *f = ctx;
    log_limited_key(f->options.params.log, LOG_ERR, SLICE_LIT("route accept"),
                    "Temporary Route Accept Error: %s", strerror(-err));
}

struct fabric *fabric_new(const struct fabric_options *o)
{
    static const struct net_listener_handler handler = {
        .accepted = route_accept, .trouble = on_accept_error, .vital = true};
    struct fabric *f = must_calloc(1, sizeof *f);
    f->options = *o;
    f->events = &events;
    f->compression = o->params.compression;
    atomic_init(&f->pool_size, o->pool_size);
    atomic_init(&f->retries, o->retries);
    atomic_init(&f->params, &f->options.params);
    atomic_init(&f->own, pool_pinned_new(o->accounts, o->account_count));
    pthread_mutex_init(&f->lock, NULL);
    atomic_init(&f->next_rid, 1);
    make_cluster_name(f);
    f->listener = net_listener_new(o->params.loops, &handler, f);
    net_listener_set_accept_guard(f->listener, o->params.guard);
    atomic_init(&f->permissions, route_permissions_new(o->import, o->export));
    fabric_set_login(f, &o->login);
    fabric_set_address(f, o->info.host, o->info.port, o->advertised);
    return f;
}

int fabric_start(struct fabric *f, const struct client_places *urls)
{
    const struct fabric_options *o = &f->options;
    fabric_accounts_changed(f);
    fabric_set_client_urls(f, urls, !o->no_advertise);
    if (o->host != NULL) {
        int port = net_listener_open_host(f->listener, o->params.env, o->host, o->port);
        if (port < 0)
            return port;
        atomic_store(&f->port, port);
        log_inf(o->params.log, "Cluster name is %s", f->cluster);
        log_inf(o->params.log, "Listening for route connections on %s:%d", o->host, atomic_load(&f->port));
    }
    servers_start(f);
    return 0;
}

void fabric_lame_duck(struct fabric *f)
{
    const struct route_set *set = atomic_load_explicit(&f->routes, memory_order_acquire);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        if (set->routes[i]->account[0] == '\0' && set->routes[i]->slot == 0) /* one to each server */
            route_send_lame_duck(set->routes[i], &f->options.params.loops->loops[0].touched);
    }
}

void fabric_stop(struct fabric *f)
{
    net_listener_close(f->listener);
    servers_stop(f);
}

void fabric_free(struct fabric *f, struct epoch_reader *r)
{
    if (f == NULL)
        return;
    servers_free(f);
    while (f->links != NULL) {
        struct account_link *link = f->links;
        f->links = link->next;
        atomic_store(&link->account->link, NULL);
        sublist_set_edge(link->account->sublist, NULL, NULL, false);
        sublist_set_remote(link->account->sublist, NULL);
        sublist_set_prefetch(link->account->sublist, NULL);
        leaf_account_free(link->leafs);
        gateway_account_free(link->gateways);
        account_unref(link->account, r);
        free(link);
    }
    if (f->listener != NULL)
        net_listener_free(f->listener);
    net_tls_context_drop(f->options.params.tls);
    while (f->made != NULL) {
        struct route_params *t = f->made;
        f->made = t->before;
        net_tls_context_drop(t->params.tls);
        free(t);
    }
    for (struct route_set *set = atomic_load(&f->routes), *spare; set != NULL; set = spare) {
        spare = set->spare;
        free(set);
    }
    free(f->login);
    free(atomic_load(&f->permissions));
    free(atomic_load(&f->own));
    free(atomic_load(&f->address));
    fabric_free_client_urls((struct epoch_node *)atomic_load(&f->client_urls));
    pthread_mutex_destroy(&f->lock);
    free(f);
}

struct net_tls_context *fabric_tls(const struct fabric *f)
{
    return atomic_load(&f->params)->tls;
}
