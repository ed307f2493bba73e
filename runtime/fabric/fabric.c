#include "fabric/gateway/gateway_hooks.h"
#include "fabric/leaf/leaf_hooks.h"

#include "base/duration.h"
#include "client/urls.h"
#include "codec/bytes.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- the name of the cluster ---- */

void fabric_cluster(const struct fabric *shared, char name[ROUTE_NAME], bool *dynamic)
{
    /* The cast drops const in order to take the lock. */
    struct fabric *f = (struct fabric *)(uintptr_t)shared;
    pthread_mutex_lock(&f->lock);
    memcpy(name, f->cluster, ROUTE_NAME);
    *dynamic = f->cluster_dynamic;
    pthread_mutex_unlock(&f->lock);
}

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

/* ---- the set of connected routes ---- */

static void free_set(struct epoch_node *n)
{
    free(n);
}

static struct route_set *set_with(const struct route_set *old, struct route *add)
{
    size_t count = old == NULL ? 0 : old->count, size = sizeof *old + count * sizeof(struct route *);
    size_t grown = size + sizeof(struct route *);
    struct route_set *set = malloc(grown), *spare = malloc(size);
    if (set == NULL || spare == NULL) {
        free(set);
        free(spare);
        return NULL;
    }
    spare->spare = old == NULL ? NULL : old->spare;
    set->spare = spare;
    for (set->count = 0; set->count < count; set->count++)
        set->routes[set->count] = old->routes[set->count];
    set->routes[set->count++] = add;
    return set;
}

/* Returns the set without this route, which must be in it. It uses the old set's spare memory, so it cannot
 * fail. */
static struct route_set *set_without(const struct route_set *old, const struct route *r)
{
    struct route_set *set = old->spare;
    set->count = 0;
    for (size_t i = 0; i < old->count; i++) {
        if (old->routes[i] != r)
            set->routes[set->count++] = old->routes[i];
    }
    return set;
}

static void publish(struct fabric *f, struct route_set *set, struct epoch_reader *r)
{
    struct route_set *old = atomic_load_explicit(&f->routes, memory_order_relaxed);
    atomic_store_explicit(&f->routes, set, memory_order_release);
    if (old != NULL)
        epoch_retire(r, &old->dead, free_set);
}

bool route_set_is_first(const struct route_set *set, size_t at)
{
    size_t i = 0;
    while (strcmp(set->routes[i]->id, set->routes[at]->id) != 0)
        i++;
    return i == at;
}

static const struct codec_json_strings *urls_of(const struct route *r, bool websocket)
{
    return websocket ? &r->urls.websocket : &r->urls.plain;
}

/* Returns the client URLs of all connected servers. The caller frees `items`, which is NULL on allocation
 * failure. */
static struct codec_json_strings gather_urls(const struct fabric *f, bool websocket)
{
    const struct route_set *set = atomic_load_explicit(&f->routes, memory_order_relaxed);
    struct codec_json_strings all = {0};
    size_t routes = set == NULL || !atomic_load(&f->client_urls)->advertises ? 0 : set->count, count = 0;
    for (size_t i = 0; i < routes; i++)
        count += route_set_is_first(set, i) ? urls_of(set->routes[i], websocket)->count : 0;
    all.items = malloc((count + 1) * sizeof(slice));
    for (size_t i = 0; i < routes && all.items != NULL; i++) {
        const struct codec_json_strings *urls = urls_of(set->routes[i], websocket);
        for (size_t k = 0; route_set_is_first(set, i) && k < urls->count; k++)
            all.items[all.count++] = urls->items[k];
    }
    return all;
}

/* Advertises the URLs of all connected servers to the clients. The caller holds the fabric's lock. */
static void advertise_urls_to_clients(struct fabric *f, struct epoch_reader *r)
{
    const struct own_client_urls *own = atomic_load(&f->client_urls);
    if (own == NULL) /* fabric_start calls this function again. */
        return;
    const struct client_places all = {.plain = gather_urls(f, false), .websocket = gather_urls(f, true)};
    if (all.plain.items == NULL || all.websocket.items == NULL ||
        !client_set_urls(f->options.clients, r, slice_str(f->cluster), &own->urls, &all))
        log_err(f->options.params.log, "out of memory: clients are not notified of other servers");
    free(all.plain.items);
    free(all.websocket.items);
}

static struct codec_json_strings copy_strings(const struct codec_json_strings *from)
{
    size_t size = from->count * sizeof(slice);
    for (size_t i = 0; i < from->count; i++)
        size += from->items[i].len;
    struct codec_json_strings to = {.items = from->count == 0 ? NULL : malloc(size)};
    uint8_t *text = to.items == NULL ? NULL : (uint8_t *)(to.items + from->count);
    for (; to.items != NULL && to.count < from->count; to.count++) {
        slice s = from->items[to.count];
        if (s.len > 0)
            memcpy(text, s.ptr, s.len);
        to.items[to.count] = slice_make(text, s.len);
        text += s.len;
    }
    return to;
}

void route_set_urls(struct route *r, const struct codec_info *info)
{
    struct fabric *f = fabric_of(r);
    pthread_mutex_lock(&f->lock);
    free(r->urls.plain.items);
    free(r->urls.websocket.items);
    r->urls = (struct client_places){.plain = copy_strings(&info->connect_urls),
                                     .websocket = copy_strings(&info->ws_connect_urls)};
    if (r->registered)
        advertise_urls_to_clients(f, &r->link.conn.loop->reader);
    pthread_mutex_unlock(&f->lock);
}

void route_forget_urls(struct route *r)
{
    struct fabric *f = fabric_of(r);
    pthread_mutex_lock(&f->lock);
    const struct route_set *set = atomic_load_explicit(&f->routes, memory_order_relaxed);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        struct route *same = set->routes[i];
        if (strcmp(same->id, r->id) == 0) {
            free(same->urls.plain.items);
            free(same->urls.websocket.items);
            same->urls = (struct client_places){.plain = {0}};
        }
    }
    advertise_urls_to_clients(f, &r->link.conn.loop->reader);
    pthread_mutex_unlock(&f->lock);
}

/* Returns whether the new route must be gossiped. If this server learned of the peer by gossip, the same
 * source has notified the other servers, unless it asked for the gossip to be passed on. */
static bool needs_gossip(const struct route *new)
{
    if (new->link.dial == NULL)
        return new->gossip != GOSSIP_DISABLED;
    return route_explicit(new) || server_of(new->link.dial)->gossip == GOSSIP_OVERRIDE;
}

/* Returns the gossip mode for the INFO to `to`, which says whether that server passes the gossip on. */
static uint8_t gossip_mode(const struct route *new, const struct route *to)
{
    if (new->link.dial != NULL)
        return route_explicit(new) ? GOSSIP_OVERRIDE : 0;
    return route_explicit(to) ? GOSSIP_OVERRIDE : GOSSIP_DISABLED;
}

/* Announces a new server to the other connected servers, so that they dial it. Each gets one INFO on its
 * first pooled route, and one on the route of each pinned account. */
static void gossip(const struct route_set *set, const struct route *new, struct touched *t)
{
    for (size_t i = 0; needs_gossip(new) && i < set->count; i++) {
        struct route *r = set->routes[i];
        if (strcmp(r->id, new->id) != 0 && r->slot == 0 && new->slot == 0 &&
            strcmp(r->account, new->account) == 0)
            route_send_gossip(r, new, gossip_mode(new, r), t);
    }
}

/* Calls the `linked` callback for the first or last route to a server. The caller holds the fabric's lock,
 * which keeps the calls in order. Routes are compared by name, because a restarted server has a new id. */
static void notify_linked(const struct fabric *f, const struct route_set *set, const struct route *r,
                          bool there)
{
    size_t routes = 0;
    for (size_t i = 0; i < set->count; i++)
        routes += strcmp(set->routes[i]->name, r->name) == 0;
    if (routes == there)
        f->options.linked(f->options.linked_ctx, slice_str(r->name), there);
}

/* Returns the number of connections in the set to this route's server. The caller holds the fabric's lock. */
static size_t connections_to(const struct route_set *set, const struct route *r)
{
    size_t connections = 0;
    for (size_t i = 0; i < set->count; i++)
        connections += strcmp(set->routes[i]->id, r->id) == 0;
    return connections;
}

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

bool fabric_register(struct route *r)
{
    struct fabric *f = fabric_of(r);
    struct epoch_reader *reader = &r->link.conn.loop->reader;
    pthread_mutex_lock(&f->lock);
    const struct route_set *old = atomic_load_explicit(&f->routes, memory_order_relaxed);
    bool slotted = r->pooled && r->account[0] == '\0';
    if (slotted && r->link.dial != NULL)
        r->slot = pool_free_slot(old, r);
    struct route *same = pool_find(old, r);
    if (same != NULL)
        atomic_store(&same->duplicated_at, r->link.conn.loop->now);
    bool known = (slotted && r->slot >= r->slots) || same != NULL;
    struct route_set *set = known ? NULL : set_with(old, r);
    if (set != NULL) {
        /* This must come first, because other loops write to the route as soon as it is published. */
        route_send_deferred_info(r);
        publish(f, set, reader);
        r->registered = true;
        gossip(set, r, &r->link.conn.loop->touched);
        advertise_urls_to_clients(f, reader);
        notify_linked(f, set, r, true);
    }
    bool first = set != NULL && connections_to(set, r) == 1;
    pthread_mutex_unlock(&f->lock);
    if (first)
        notify_leafs_and_gateways(r, true);
    if (set != NULL)
        link_report_joined(&r->link);
    return set != NULL;
}

void fabric_unregister(struct route *r)
{
    struct fabric *f = fabric_of(r);
    pthread_mutex_lock(&f->lock);
    struct route_set *set = set_without(atomic_load_explicit(&f->routes, memory_order_relaxed), r);
    publish(f, set, &r->link.conn.loop->reader);
    if (!r->link.conn.loop->stopping)
        notify_linked(f, set, r, false);
    advertise_urls_to_clients(f, &r->link.conn.loop->reader);
    r->registered = false;
    bool last = connections_to(set, r) == 0;
    pthread_mutex_unlock(&f->lock);
    if (last && !r->link.conn.loop->stopping)
        notify_leafs_and_gateways(r, false);
}

bool fabric_knows(const struct fabric *f, const char *id, slice account)
{
    const struct route_set *set = atomic_load_explicit(&f->routes, memory_order_acquire);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        if (strcmp(set->routes[i]->id, id) == 0 && slice_eq_str(account, set->routes[i]->account))
            return true;
    }
    return false;
}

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

/* Changes nothing and returns false on allocation failure. The caller holds the fabric's lock. */
static bool add_account(struct fabric *f, struct account *a)
{
    struct account_link *link = malloc(sizeof *link);
    struct leaf_account *leafs = f->leafs == NULL ? NULL : leaf_account_new(f->options.params.env);
    struct gateway_account *gateways =
        f->gateways == NULL ? NULL : gateway_account_new(f->options.params.env);
    if (link == NULL || (f->leafs != NULL && leafs == NULL) || (f->gateways != NULL && gateways == NULL)) {
        gateway_account_free(gateways);
        leaf_account_free(leafs);
        free(link);
        return false;
    }
    *link = (struct account_link){
        .next = f->links, .fabric = f, .account = account_ref(a), .leafs = leafs, .gateways = gateways};
    atomic_init(&link->dedicated, pool_is_dedicated(f, a->name));
    atomic_init(&link->slot, pool_slot(f, a->name));
    f->links = link;
    atomic_store(&a->link, link);
    install_sublist_hooks(link);
    return true;
}

/* Starts leaf node tracking for an account that existed before leaf nodes were configured. Returns false on
 * allocation failure. */
static bool watch_for_leafs(struct account_link *link)
{
    if (link->fabric->leafs == NULL || link->leafs != NULL)
        return true;
    link->leafs = leaf_account_new(link->fabric->options.params.env);
    if (link->leafs != NULL)
        sublist_set_remote(link->account->sublist, remote_changed);
    return link->leafs != NULL;
}

struct account_link *fabric_account(struct fabric *f, const struct account *a)
{
    pthread_mutex_lock(&f->lock);
    struct account_link *link = atomic_load(&a->link);
    pthread_mutex_unlock(&f->lock);
    return link;
}

struct account_link *fabric_first_link(struct fabric *f)
{
    pthread_mutex_lock(&f->lock);
    struct account_link *first = f->links;
    pthread_mutex_unlock(&f->lock);
    return first;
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

bool fabric_accounts_changed(struct fabric *f)
{
    bool ok = true;
    const struct accounts *t = accounts_now(f->options.params.accounts);
    pthread_mutex_lock(&f->lock);
    for (size_t i = 0; accounts_at(t, i) != NULL; i++) {
        struct account *a = accounts_at(t, i);
        struct account_link *link = atomic_load(&a->link);
        ok &= link != NULL ? watch_for_leafs(link) : add_account(f, a);
    }
    bool routes = atomic_load(&f->routes) != NULL;
    pthread_mutex_unlock(&f->lock);
    if (routes)
        net_gather(f->options.params.loops, follow_accounts, NULL, f);
    if (!ok)
        log_err(f->options.params.log,
                "out of memory: interest of other servers in new accounts is not served");
    if (f->gateways != NULL)
        gateways_accounts_changed(f->gateways);
    return ok;
}

/* ---- lifecycle ---- */

static void on_accept_error(int err, int sleep_ms, void *ctx)
{
    struct fabric *f = ctx;
    (void)sleep_ms;
    log_limited_key(f->options.params.log, LOG_ERR, SLICE_LIT("route accept"),
                    "Temporary Route Accept Error: %s", strerror(-err));
}

struct fabric *fabric_new(const struct fabric_options *o)
{
    static const struct net_listener_handler handler = {
        .accepted = route_accept, .trouble = on_accept_error, .vital = true};
    struct fabric *f = calloc(1, sizeof *f);
    if (f == NULL) {
        net_tls_context_drop(o->params.tls);
        return NULL;
    }
    f->options = *o;
    f->compression = o->params.compression;
    atomic_init(&f->pool_size, o->pool_size);
    atomic_init(&f->retries, o->retries);
    atomic_init(&f->params, &f->options.params);
    atomic_init(&f->own, pool_pinned_new(o->accounts, o->account_count));
    pthread_mutex_init(&f->lock, NULL);
    atomic_init(&f->next_rid, 1);
    make_cluster_name(f);
    f->listener = net_listener_new(o->params.loops, &handler, f);
    atomic_init(&f->permissions, route_permissions_new(o->import, o->export));
    if (atomic_load(&f->own) != NULL && atomic_load(&f->permissions) != NULL &&
        fabric_set_login(f, &o->login) && fabric_set_address(f, o->info.host, o->info.port, o->advertised))
        return f;
    fabric_free(f, NULL); /* there are no accounts yet */
    return NULL;
}

int fabric_start(struct fabric *f, const struct client_places *urls)
{
    const struct fabric_options *o = &f->options;
    struct env_addr addr, bound;
    if (!fabric_accounts_changed(f) || !fabric_set_client_urls(f, urls, !o->no_advertise))
        return -ENOMEM;
    if (o->host != NULL) {
        int rc = net_addr_to_listen(o->params.env, o->host, o->port, &addr);
        if (rc == 0)
            rc = net_listener_open(f->listener, &addr, &bound);
        if (rc < 0)
            return rc;
        atomic_store(&f->port, net_addr_port(&bound));
        log_inf(o->params.log, "Cluster name is %s", f->cluster);
        log_inf(o->params.log, "Listening for route connections on %s:%d", o->host, atomic_load(&f->port));
    }
    servers_start(f);
    return 0;
}

void fabric_renamed(struct fabric *f, const struct route *by, struct net_loop *l)
{
    pthread_mutex_lock(&f->lock);
    const struct route_set *set = atomic_load_explicit(&f->routes, memory_order_relaxed);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        if (set->routes[i] != by)
            link_request_close(&set->routes[i]->link, &l->touched, "Cluster Name Conflict");
    }
    advertise_urls_to_clients(f, &l->reader);
    log_inf(f->options.params.log, "Cluster name updated to %s", f->cluster);
    pthread_mutex_unlock(&f->lock);
    if (f->leafs != NULL)
        leaf_nodes_renamed(f->leafs, &l->touched);
}

void fabric_set_cluster(struct fabric *f, slice name)
{
    pthread_mutex_lock(&f->lock);
    bool other = name.len > 0 && !slice_eq_str(name, f->cluster);
    if (other) {
        snprintf(f->cluster, sizeof f->cluster, "%.*s", LOG_SLICE(name));
        f->cluster_dynamic = false;
    }
    pthread_mutex_unlock(&f->lock);
    if (other)
        fabric_renamed(f, NULL, &f->options.params.loops->loops[0]);
}

struct compression fabric_compression(struct fabric *f)
{
    pthread_mutex_lock(&f->lock);
    struct compression c = f->compression;
    pthread_mutex_unlock(&f->lock);
    return c;
}

void fabric_renew_routes(struct fabric *f)
{
    const struct route_set *set = atomic_load_explicit(&f->routes, memory_order_acquire);
    for (size_t i = 0; set != NULL && i < set->count; i++)
        link_renew(&set->routes[i]->link, &f->options.params.loops->loops[0].touched);
}

void fabric_set_compression(struct fabric *f, const struct compression *c)
{
    pthread_mutex_lock(&f->lock);
    bool other = !compression_same(c, &f->compression);
    f->compression = *c;
    pthread_mutex_unlock(&f->lock);
    if (other)
        fabric_renew_routes(f);
}

/* Stops advertising on the routes that the new pool drops. An account's interest must be advertised on only
 * one route, so this happens before other routes take their accounts over. */
static void stop_advertising_on_dropped_routes(const struct fabric *f)
{
    const struct route_set *set = atomic_load_explicit(&f->routes, memory_order_acquire);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        struct route *r = set->routes[i];
        pthread_mutex_lock(&r->lock);
        r->advertising = r->advertising && pool_route_is_pinned(r);
        pthread_mutex_unlock(&r->lock);
    }
}

static void close_unwanted_routes(struct fabric *f)
{
    const struct route_set *set = atomic_load_explicit(&f->routes, memory_order_acquire);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        if (!pool_route_is_current(set->routes[i]))
            link_request_close(&set->routes[i]->link, &f->options.params.loops->loops[0].touched,
                               "Client Closed");
    }
}

static bool same_accounts(const struct pinned_accounts *own, const slice *accounts, size_t count)
{
    size_t i = 0;
    while (i < count && i < own->count && slice_eq(own->names[i], accounts[i]))
        i++;
    return i == count && i == own->count;
}

static void free_pinned_accounts(struct epoch_node *n)
{
    free(n);
}

bool fabric_set_pool(struct fabric *f, unsigned size, const slice *accounts, size_t count)
{
    struct pinned_accounts *old = atomic_load(&f->own), *own;
    if (size == pool_size(f) && same_accounts(old, accounts, count))
        return true;
    own = pool_pinned_new(accounts, count);
    if (own == NULL)
        return false;
    atomic_store(&f->pool_size, size);
    atomic_store(&f->own, own);
    stop_advertising_on_dropped_routes(f);
    for (struct account_link *link = fabric_first_link(f); link != NULL; link = link->next) {
        atomic_store(&link->slot, pool_slot(f, link->account->name));
        atomic_store(&link->dedicated, pool_is_dedicated(f, link->account->name));
    }
    atomic_fetch_add(&f->pool_number, 1);
    close_unwanted_routes(f);
    epoch_retire(&f->options.params.loops->loops[0].reader, &old->dead, free_pinned_accounts);
    return true;
}

bool fabric_set_tls(struct fabric *f, struct net_tls_context *tls, slice name)
{
    const struct link_params *now = atomic_load(&f->params);
    bool same = now->tls == tls && slice_eq(now->tls_name, name);
    struct route_params *t = same ? NULL : malloc(sizeof *t + name.len);
    if (t == NULL) {
        net_tls_context_drop(tls);
        return same;
    }
    uint8_t *at = t->tls_name;
    t->params = link_params_copy(&f->options.params);
    t->params.tls = tls;
    t->params.tls_name = bytes_keep(&at, name);
    t->before = f->made;
    f->made = t;
    atomic_store(&f->params, &t->params);
    return true;
}

/* ---- the advertised addresses and the dial settings ---- */

static void free_address(struct epoch_node *n)
{
    free(n);
}

bool fabric_set_address(struct fabric *f, slice host, int64_t port, bool advertised)
{
    struct route_address *old = atomic_load(&f->address), *new = malloc(sizeof *new + host.len);
    if (new == NULL)
        return false;
    uint8_t *at = new->text;
    *new = (struct route_address){.port = port, .advertised = advertised};
    new->host = bytes_keep(&at, host);
    atomic_store(&f->address, new);
    if (old != NULL)
        epoch_retire(&f->options.params.loops->loops[0].reader, &old->dead, free_address);
    return true;
}

void fabric_set_dialling(struct fabric *f, bool backoff, unsigned retries)
{
    f->dialling.backoff = backoff;
    atomic_store(&f->retries, retries);
}

static bool same_strings(const struct codec_json_strings *a, const struct codec_json_strings *b)
{
    bool same = a->count == b->count;
    for (size_t i = 0; same && i < a->count; i++)
        same = slice_eq(a->items[i], b->items[i]);
    return same;
}

static void free_client_urls(struct epoch_node *n)
{
    struct own_client_urls *u = (struct own_client_urls *)n;
    if (u == NULL)
        return;
    free(u->urls.plain.items);
    free(u->urls.websocket.items);
    free(u);
}

bool fabric_set_client_urls(struct fabric *f, const struct client_places *urls, bool advertises)
{
    static const struct client_places none;
    struct epoch_reader *reader = &f->options.params.loops->loops[0].reader;
    struct own_client_urls *old = atomic_load(&f->client_urls);
    const struct client_places *told = advertises ? urls : &none;
    if (old != NULL && old->advertises == advertises && same_strings(&old->urls.plain, &told->plain) &&
        same_strings(&old->urls.websocket, &told->websocket))
        return true;
    struct own_client_urls *new = malloc(sizeof *new);
    if (new == NULL)
        return false;
    *new = (struct own_client_urls){
        .number = old == NULL ? 1 : old->number + 1,
        .advertises = advertises,
        .urls = {.plain = copy_strings(&told->plain), .websocket = copy_strings(&told->websocket)}};
    if (new->urls.plain.count < told->plain.count || new->urls.websocket.count < told->websocket.count) {
        free_client_urls(&new->dead);
        return false;
    }
    pthread_mutex_lock(&f->lock);
    atomic_store(&f->client_urls, new);
    advertise_urls_to_clients(f, reader);
    pthread_mutex_unlock(&f->lock);
    if (old != NULL)
        epoch_retire(reader, &old->dead, free_client_urls);
    return true;
}

void fabric_set_urls(struct fabric *f, const struct fabric_url *urls, size_t count)
{
    if (!f->stopped)
        servers_set(f, urls, count);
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
    free_client_urls((struct epoch_node *)atomic_load(&f->client_urls));
    pthread_mutex_destroy(&f->lock);
    free(f);
}

struct net_tls_context *fabric_tls(const struct fabric *f)
{
    return atomic_load(&f->params)->tls;
}

int fabric_port(const struct fabric *f)
{
    return atomic_load(&f->port);
}
