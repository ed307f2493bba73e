/* Several connections to one server: docs/spec/fabric.md 3.7. Each account's interest is advertised on one of
 * them, and messages are sent on the connection that brought the interest. */
#include "fabric/route/route.h"

#include "base/must.h"

#include <stdio.h>
#include <stdlib.h>

bool pool_is_dedicated(const struct fabric *f, slice account)
{
    const struct pinned_accounts *own = pool_pinned(f);
    size_t i = 0;
    while (i < own->count && !slice_eq(own->names[i], account))
        i++;
    return i < own->count;
}

struct pinned_accounts *pool_pinned_new(const slice *accounts, size_t count)
{
    size_t size = count * sizeof(slice);
    for (size_t i = 0; i < count; i++)
        size += accounts[i].len;
    struct pinned_accounts *own = must_malloc(sizeof *own + size);
    uint8_t *at = (uint8_t *)(own->names + count);
    own->count = count;
    for (size_t i = 0; i < count; at += accounts[i].len, i++) {
        if (accounts[i].len > 0)
            memcpy(at, accounts[i].ptr, accounts[i].len);
        own->names[i] = slice_make(at, accounts[i].len);
    }
    return own;
}

bool pool_route_is_pinned(const struct route *r)
{
    const struct fabric *f = fabric_of(r);
    return r->account[0] != '\0' && pool_size(f) > 0 && pool_is_dedicated(f, slice_str(r->account));
}

bool pool_route_is_current(const struct route *r)
{
    return r->pool_number == atomic_load(&fabric_of(r)->pool_number) || pool_route_is_pinned(r);
}

unsigned pool_slot(const struct fabric *f, slice account)
{
    uint32_t hash = 2166136261u; /* FNV-1a */
    for (size_t i = 0; i < account.len; i++)
        hash = (hash ^ account.ptr[i]) * 16777619u;
    return pool_size(f) == 0 ? 0 : hash % pool_size(f);
}

bool pool_serves(const struct route *r, const struct account_link *link)
{
    if (!r->pooled)
        return true;
    if (r->account[0] != '\0')
        return slice_eq_str(link->account->name, r->account);
    return !link->dedicated && link->slot == r->slot;
}

struct route *pool_find(const struct route_set *set, const struct route *r)
{
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        struct route *o = set->routes[i];
        if (strcmp(o->id, r->id) == 0 && strcmp(o->account, r->account) == 0 && o->slot == r->slot)
            return o;
    }
    return NULL;
}

unsigned pool_free_slot(const struct route_set *set, const struct route *r)
{
    struct route wanted = {.slot = 0};
    memcpy(wanted.id, r->id, sizeof wanted.id);
    while (wanted.slot < r->slots && pool_find(set, &wanted) != NULL)
        wanted.slot++;
    return wanted.slot;
}

bool pool_must_dial_next_address(const struct dial *d)
{
    const struct fabric *f = d->owner;
    const struct route_set *set = atomic_load_explicit(&f->routes, memory_order_acquire);
    for (size_t i = 0; d->found > 1 && set != NULL && i < set->count; i++) {
        const struct route *r = set->routes[i];
        if (r->pooled && r->account[0] == '\0' && pool_free_slot(set, r) < r->slots)
            return true;
    }
    return false;
}

/* ---- negotiation ---- */

#define NOT_POSSIBLE "Not possible to have a dedicated route for account \"%.*s\" between those servers"
#define NO_ROUTE     "No route for account \"%.*s\""

static bool negotiate_dedicated_route(struct route *r, slice account)
{
    struct fabric *f = fabric_of(r);
    if (r->pooled && pool_is_dedicated(f, account) && account.len < sizeof r->account) {
        memcpy(r->account, account.ptr, account.len);
        r->link.parser.accountless = true;
        return true;
    }
    if (r->link.dial != NULL)
        r->link.dial->over = true;
    link_refuse(&r->link, "Protocol Violation", r->pooled ? NO_ROUTE : NOT_POSSIBLE, LOG_SLICE(account));
    return false;
}

bool pool_negotiate(struct route *r, const struct codec_info *info)
{
    struct fabric *f = fabric_of(r);
    int64_t theirs = info->route_pool_size;
    /* Read this before the pool size, so that a concurrent reload is noticed later. */
    r->pool_number = atomic_load(&f->pool_number);
    unsigned own = pool_size(f);
    r->pooled = own > 0 && theirs > 0;
    r->slots = !r->pooled ? 0 : theirs > own ? (theirs < ROUTE_SLOTS ? (unsigned)theirs : ROUTE_SLOTS) : own;
    slice account = r->link.dial != NULL ? server_of(r->link.dial)->account : info->route_account;
    if (account.len > 0)
        return negotiate_dedicated_route(r, account);
    if (!r->pooled)
        return true;
    if (r->link.dial != NULL && info->route_pool_idx != 0) {
        link_refuse(&r->link, "Protocol Violation", "Route pool index should not be set but is set to %lld",
                    (long long)info->route_pool_idx);
        return false;
    }
    if (info->route_pool_idx < 0 || info->route_pool_idx >= r->slots) {
        link_refuse(&r->link, "Protocol Violation", "Invalid route pool index: %lld - pool size is %lld",
                    (long long)info->route_pool_idx, (long long)theirs);
        return false;
    }
    r->slot = (unsigned)info->route_pool_idx;
    return true;
}

/* The next pool connection is dialled only after this one has received a PONG, so that a wrong password
 * cannot cause a storm of connections. */
void pool_on_pong(struct link *l)
{
    struct route *r = route_of(l);
    if (r->dialled_next || l->dial == NULL || !r->registered || !r->pooled || r->account[0] != '\0')
        return;
    r->dialled_next = true;
    servers_add_dedicated(r);
    const struct route_set *set = atomic_load_explicit(&fabric_of(r)->routes, memory_order_acquire);
    if (pool_free_slot(set, r) < r->slots)
        servers_dial_next(r);
}
