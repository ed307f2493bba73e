/* This server's interest, as it is advertised on routes: docs/spec/fabric.md 3.10. */
#include "fabric/route/route.h"
#include "fabric/link/interest_line.h"
#include "interest/shared_queue.h"
#include "fabric/link/no_memory.h"

static void write_line(struct route *r, struct touched *t, const struct account *a,
                       const struct adverts_key *k, uint64_t number)
{
    bool leaf = k->origin.len > 0 && (slice_eq_str(k->origin, "_") ? r->unnamed_leafs : r->leafs);
    struct codec_fabric_event e = {
        .kind = number > 0 ? CODEC_FABRIC_SUB : CODEC_FABRIC_UNSUB,
        .verb = number > 0 ? leaf ? CODEC_VERB_LS_ADD : CODEC_VERB_RS_ADD
                : leaf     ? CODEC_VERB_LS_DEL
                           : CODEC_VERB_RS_DEL,
        .interest = {.origin = leaf && (number > 0 || r->forgets_leafs) ? k->origin : SLICE_EMPTY,
                     .account = r->account[0] != '\0' ? SLICE_EMPTY : a->name,
                     .subject = k->subject,
                     .queue = k->queue,
                     .weight = number > UINT32_MAX ? UINT32_MAX : (uint32_t)number}};
    interest_line_write(&r->link, t, &e, k->origin.len + a->name.len + k->subject.len + k->queue.len);
}

/* Warns once if the peer does not support MQTT shared subscriptions. The caller holds the route's lock. */
static void warn_of_shared_subscription(struct route *r, slice queue)
{
    if (r->has_warned_of_sharing || r->link.peer.requeues || !shared_queue_is(queue))
        return;
    r->has_warned_of_sharing = true;
    log_wrn(
        r->link.params->log,
        "Server \"%s\" does not know MQTT's shared subscriptions. A message that it routes can reach both an "
        "MQTT member and a NATS member of a group: see docs/defects/go-servers.md",
        r->name);
}

/* Sends the key's interest if it differs from what was last advertised, or with `again` also if it is
 * unchanged and nonzero. A subject that the import permissions deny counts as no interest. The caller holds
 * the lock of the account's sublist. */
static void advertise_on_route(struct route *r, struct touched *t, const struct account *a,
                               const struct adverts_key *key, uint64_t number, bool again)
{
    uint64_t before, now = key->queue.len > 0 || number == 0 ? number : 1;
    if (!route_permits_subject(route_permissions_of(fabric_of(r))->import, key->subject))
        now = 0;
    pthread_mutex_lock(&r->lock);
    if (r->advertising)
        adverts_set(&r->adverts, key, now, &before);
    if (r->advertising && (before != now || (again && now > 0)))
        write_line(r, t, a, key, now);
    if (r->advertising && now > 0)
        warn_of_shared_subscription(r, key->queue);
    pthread_mutex_unlock(&r->lock);
}

static void advertise_on_routes(const struct account_link *at, const struct epoch_reader *caller,
                                const struct adverts_key *key, uint64_t number)
{
    struct notifier t;
    notifier_begin(&t, caller);
    const struct route_set *set = atomic_load_explicit(&at->fabric->routes, memory_order_acquire);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        if (pool_serves(set->routes[i], at))
            advertise_on_route(set->routes[i], t.touched, at->account, key, number, false);
    }
    notifier_end(&t);
}

void route_interest_changed(void *ctx, struct epoch_reader *caller, slice subject, slice queue, uint64_t,
                            uint64_t after)
{
    const struct account_link *link = ctx;
    const struct adverts_key key = {link->account->id, subject, queue, SLICE_EMPTY};
    advertise_on_routes(link, caller, &key, after);
}

void route_prefetch_adverts(const struct account_link *at, const slice *subjects, size_t count)
{
    const struct route_set *set = atomic_load_explicit(&at->fabric->routes, memory_order_acquire);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        struct route *r = set->routes[i];
        if (!pool_serves(r, at))
            continue;
        pthread_mutex_lock(&r->lock);
        adverts_prefetch(&r->adverts, at->account->id, subjects, count);
        pthread_mutex_unlock(&r->lock);
    }
}

bool fabric_routes_answered_ping(const struct account *a, int64_t since, struct touched *t)
{
    const struct account_link *at = atomic_load(&a->link);
    const struct route_set *set =
        at != NULL ? atomic_load_explicit(&at->fabric->routes, memory_order_acquire) : NULL;
    bool all = true;
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        struct route *r = set->routes[i];
        if (pool_serves(r, at) && r->link.peer.requeues)
            all &= link_has_answered_ping_since(&r->link, since, t);
    }
    return all;
}

void route_leaf_interest(struct account_link *at, const struct epoch_reader *caller, slice origin,
                         slice subject, slice queue, uint64_t number)
{
    const struct adverts_key key = {at->account->id, subject, queue, origin};
    advertise_on_routes(at, caller, &key, number);
}

struct present {
    struct route *route;
    const struct account *account;
    struct account_link *at;
};

static void replay_origin_interest(void *ctx, slice origin, slice subject, slice queue, uint64_t number)
{
    const struct present *p = ctx;
    const struct adverts_key key = {p->account->id, subject, queue, origin};
    advertise_on_route(p->route, &p->route->link.conn.loop->touched, p->account, &key, number,
                       p->route->readvertises);
}

static void replay_interest(void *ctx, struct epoch_reader *, slice subject, slice queue, uint64_t,
                            uint64_t after)
{
    const struct present *p = ctx;
    replay_origin_interest(ctx, SLICE_EMPTY, subject, queue, after);
    if (p->at->leafs != NULL)
        p->at->fabric->events->each_leaf_origin(p->at->leafs, subject, queue, replay_origin_interest, ctx);
}

/* Advertises one page of one account's interest a turn. The walk follows the fabric's list, which only grows
 * at its head: accounts that are loaded meanwhile advertise themselves, and none is skipped. */
static void advertise_next_page(void *ctx)
{
    struct route *r = ctx;
    struct net_loop *l = r->link.conn.loop;
    struct account_link *at = r->replay_at;
    if (at == NULL || r->link.conn.closing) {
        r->readvertises = false;
        return;
    }
    struct present p = {r, at->account, at};
    bool removed = accounts_find(accounts_now(r->link.params->accounts), at->account->name) != at->account;
    if (removed || !pool_serves(r, at) ||
        !sublist_replay_step(at->account->sublist, &r->replay, &l->reader, replay_interest, &p)) {
        r->replay_at = at->next;
        r->replay = (struct sublist_scan){0};
    }
    if (!r->link.conn.closing)
        net_arm(l, &r->replay_timer, l->now, advertise_next_page, r);
}

void route_begin_interest(struct route *r)
{
    pthread_mutex_lock(&r->lock);
    r->advertising = true;
    pthread_mutex_unlock(&r->lock);
    route_readvertise(r, false);
}

void route_readvertise(struct route *r, bool all)
{
    r->readvertises = r->readvertises || all;
    r->replay_at = fabric_first_link(fabric_of(r));
    r->replay = (struct sublist_scan){0};
    advertise_next_page(r);
}

void route_end_interest(struct route *r)
{
    pthread_mutex_lock(&r->lock);
    r->advertising = false;
    adverts_free(&r->adverts);
    pthread_mutex_unlock(&r->lock);
}
