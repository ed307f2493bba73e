/* Applies a reload to the routes: the fabric_set functions of fabric.h. */
#include "fabric/route/route.h"

#include "base/must.h"
#include "codec/bytes.h"

#include <stdio.h>
#include <stdlib.h>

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

void fabric_set_pool(struct fabric *f, unsigned size, const slice *accounts, size_t count)
{
    struct pinned_accounts *old = atomic_load(&f->own), *own;
    if (size == pool_size(f) && same_accounts(old, accounts, count))
        return;
    own = pool_pinned_new(accounts, count);
    atomic_store(&f->pool_size, size);
    atomic_store(&f->own, own);
    stop_advertising_on_dropped_routes(f);
    for (struct account_link *link = fabric_first_link(f); link != NULL; link = link->next) {
        atomic_store(&link->slot, pool_slot(f, link->account->name));
        atomic_store(&link->dedicated, pool_is_dedicated(f, link->account->name));
    }
    atomic_fetch_add(&f->pool_number, 1);
    close_unwanted_routes(f);
    epoch_retire(&f->options.params.loops->loops[0].reader, &old->dead, link_free_retired);
}

void fabric_set_tls(struct fabric *f, struct net_tls_context *tls, slice name)
{
    const struct link_params *now = atomic_load(&f->params);
    if (now->tls == tls && slice_eq(now->tls_name, name)) {
        net_tls_context_drop(tls);
        return;
    }
    struct route_params *t = must_malloc(sizeof *t + name.len);
    uint8_t *at = t->tls_name;
    t->params = link_params_copy(&f->options.params);
    t->params.tls = tls;
    t->params.tls_name = bytes_keep(&at, name);
    t->before = f->made;
    f->made = t;
    atomic_store(&f->params, &t->params);
}

/* ---- the advertised addresses and the dial settings ---- */

void fabric_set_address(struct fabric *f, slice host, int64_t port, bool advertised)
{
    struct route_address *old = atomic_load(&f->address), *new = must_malloc(sizeof *new + host.len);
    uint8_t *at = new->text;
    *new = (struct route_address){.port = port, .advertised = advertised};
    new->host = bytes_keep(&at, host);
    atomic_store(&f->address, new);
    if (old != NULL)
        epoch_retire(&f->options.params.loops->loops[0].reader, &old->dead, link_free_retired);
}

void fabric_set_dialling(struct fabric *f, bool backoff, unsigned retries)
{
    f->dialling.backoff = backoff;
    atomic_store(&f->retries, retries);
}

void fabric_free_client_urls(struct epoch_node *n)
{
    struct own_client_urls *u = (struct own_client_urls *)n;
    if (u == NULL)
        return;
    free(u->urls.plain.items);
    free(u->urls.websocket.items);
    free(u);
}

void fabric_set_client_urls(struct fabric *f, const struct client_places *urls, bool advertises)
{
    static const struct client_places none;
    struct epoch_reader *reader = &f->options.params.loops->loops[0].reader;
    struct own_client_urls *old = atomic_load(&f->client_urls);
    const struct client_places *told = advertises ? urls : &none;
    if (old != NULL && old->advertises == advertises && route_strings_equal(&old->urls.plain, &told->plain) &&
        route_strings_equal(&old->urls.websocket, &told->websocket))
        return;
    struct own_client_urls *new = must_malloc(sizeof *new);
    *new = (struct own_client_urls){.number = old == NULL ? 1 : old->number + 1,
                                    .advertises = advertises,
                                    .urls = {.plain = fabric_copy_strings(&told->plain),
                                             .websocket = fabric_copy_strings(&told->websocket)}};

    pthread_mutex_lock(&f->lock);
    atomic_store(&f->client_urls, new);
    fabric_advertise_urls(f, reader);
    pthread_mutex_unlock(&f->lock);
    if (old != NULL)
        epoch_retire(reader, &old->dead, fabric_free_client_urls);
}

void fabric_set_urls(struct fabric *f, const struct fabric_url *urls, size_t count)
{
    if (!f->stopped)
        servers_set(f, urls, count);
}
