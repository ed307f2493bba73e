/* The cluster's name, the set of connected routes, and the client URLs of the routes' servers. */
#include "fabric/route/route.h"

#include "base/must.h"

#include <stdlib.h>

void fabric_cluster(const struct fabric *shared, char name[ROUTE_NAME], bool *dynamic)
{
    /* The cast drops const in order to take the lock. */
    struct fabric *f = (struct fabric *)(uintptr_t)shared;
    pthread_mutex_lock(&f->lock);
    memcpy(name, f->cluster, ROUTE_NAME);
    *dynamic = f->cluster_dynamic;
    pthread_mutex_unlock(&f->lock);
}

void fabric_renamed(struct fabric *f, const struct route *by, struct net_loop *l)
{
    pthread_mutex_lock(&f->lock);
    const struct route_set *set = atomic_load_explicit(&f->routes, memory_order_relaxed);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        if (set->routes[i] != by)
            link_request_close(&set->routes[i]->link, &l->touched, "Cluster Name Conflict");
    }
    fabric_advertise_urls(f, &l->reader);
    log_inf(f->options.params.log, "Cluster name updated to %s", f->cluster);
    pthread_mutex_unlock(&f->lock);
    if (f->leafs != NULL)
        f->events->renamed(f->leafs, &l->touched);
}

/* ---- the set of connected routes ---- */

static struct route_set *set_with(const struct route_set *old, struct route *add)
{
    size_t count = old == NULL ? 0 : old->count, size = sizeof *old + count * sizeof(struct route *);
    size_t grown = size + sizeof(struct route *);
    struct route_set *set = must_malloc(grown), *spare = must_malloc(size);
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
        epoch_retire(r, &old->dead, link_free_retired);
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

/* Returns the client URLs of all connected servers. The caller frees `items`. */
static struct codec_json_strings collect_client_urls(const struct fabric *f, bool websocket)
{
    const struct route_set *set = atomic_load_explicit(&f->routes, memory_order_relaxed);
    struct codec_json_strings all = {0};
    size_t routes = set == NULL || !atomic_load(&f->client_urls)->advertises ? 0 : set->count, count = 0;
    for (size_t i = 0; i < routes; i++)
        count += route_set_is_first(set, i) ? urls_of(set->routes[i], websocket)->count : 0;
    all.items = must_malloc((count + 1) * sizeof(slice));
    for (size_t i = 0; i < routes; i++) {
        const struct codec_json_strings *urls = urls_of(set->routes[i], websocket);
        for (size_t k = 0; route_set_is_first(set, i) && k < urls->count; k++)
            all.items[all.count++] = urls->items[k];
    }
    return all;
}

void fabric_advertise_urls(struct fabric *f, struct epoch_reader *r)
{
    const struct own_client_urls *own = atomic_load(&f->client_urls);
    if (own == NULL) /* fabric_start calls this function again. */
        return;
    const struct client_places all = {.plain = collect_client_urls(f, false),
                                      .websocket = collect_client_urls(f, true)};
    client_set_urls(f->options.clients, r, slice_str(f->cluster), &own->urls, &all);
    free(all.plain.items);
    free(all.websocket.items);
}

struct codec_json_strings fabric_copy_strings(const struct codec_json_strings *from)
{
    size_t size = from->count * sizeof(slice);
    for (size_t i = 0; i < from->count; i++)
        size += from->items[i].len;
    if (from->count == 0)
        return (struct codec_json_strings){};
    struct codec_json_strings to = {.items = must_malloc(size)};
    uint8_t *text = (uint8_t *)(to.items + from->count);
    for (; to.count < from->count; to.count++) {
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
    r->urls = (struct client_places){.plain = fabric_copy_strings(&info->connect_urls),
                                     .websocket = fabric_copy_strings(&info->ws_connect_urls)};
    if (r->registered)
        fabric_advertise_urls(f, &r->link.conn.loop->reader);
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
    fabric_advertise_urls(f, &r->link.conn.loop->reader);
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
        link_register_for_surveys(&r->link);
        publish(f, set, reader);
        r->registered = true;
        gossip(set, r, &r->link.conn.loop->touched);
        fabric_advertise_urls(f, reader);
        notify_linked(f, set, r, true);
    }
    bool first = set != NULL && connections_to(set, r) == 1;
    pthread_mutex_unlock(&f->lock);
    if (first)
        f->events->server_changed(r, true);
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
    fabric_advertise_urls(f, &r->link.conn.loop->reader);
    r->registered = false;
    bool last = connections_to(set, r) == 0;
    pthread_mutex_unlock(&f->lock);
    if (last && !r->link.conn.loop->stopping)
        f->events->server_changed(r, false);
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

int fabric_port(const struct fabric *f)
{
    return atomic_load(&f->port);
}
