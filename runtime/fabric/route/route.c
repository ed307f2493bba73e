#include "fabric/route/route.h"

#include "base/duration.h"

#include <stdlib.h>

/* Two routes that close within this time may be simultaneous dials (may_have_crossed). It exceeds the round
 * trip between the servers of a cluster. */
#define CROSSING_NS INT64_C(500000000)

static void init(struct link *l)
{
    struct route *r = route_of(l);
    struct env *env = l->params->env;
    struct fabric *f = fabric_of(r);
    l->peer.name = r->name;
    l->peer.id = r->id;
    l->compression = fabric_compression(f);
    l->offered_compression = l->compression.mode;
    r->permissions_version = route_permissions_of(f)->number;
    pthread_mutex_init(&r->lock, NULL);
    env_random(env, &r->seed, sizeof r->seed);
    env_random(env, &r->adverts.table.seed, sizeof r->adverts.table.seed);
    codec_route_init(&l->parser);
    l->auth_timeout_tls_only = l->dial != NULL || !route_must_log_in(fabric_of(r));
}

static void begin(struct link *l)
{
    if (l->dial == NULL)
        link_log(l, LOG_INF, "Route connection created");
    else
        link_log(l, LOG_INF, "Route connection created (%.*s:%u)", LOG_SLICE(dial_url(l->dial)->host),
                 dial_url(l->dial)->port);
    route_begin_handshake(route_of(l));
}

/* Two servers that dial each other at the same time may each keep a different connection, and so close both.
 * Returns whether this route may have ended that way: it was refused as a duplicate, or it closed just after
 * a duplicate of it was refused. */
static bool may_have_crossed(const struct route *r)
{
    int64_t duplicated_at = atomic_load(&r->duplicated_at);
    return r->duplicate || (duplicated_at != 0 && r->link.conn.loop->now - duplicated_at < CROSSING_NS);
}

static void end(struct link *l)
{
    struct route *r = route_of(l);
    net_disarm(l->conn.loop, &r->replay_timer);
    /* Redial after only the jitter if both servers may have dialled at once and closed both connections, or
     * if a route learnt by gossip was lost. The dial skips that attempt if the duplicate has survived. After
     * an error from the peer the full wait applies: while the peer delays its refusal of a wrong password,
     * this route displaces the one that the peer dials. */
    bool refused = l->reason != NULL && strcmp(l->reason, "Parse Error") == 0;
    if (l->dial != NULL && !refused && (may_have_crossed(r) || (r->registered && !route_explicit(r))))
        l->dial->hold = -l->dial->kind->wait;
    /* A restarted peer knows only its configured routes. If our dial precedes its own, we must gossip it to
     * the other servers. */
    if (l->dial != NULL && r->registered && !route_explicit(r))
        server_of(l->dial)->gossip = GOSSIP_OVERRIDE;
    if (r->registered)
        fabric_unregister(r);
    route_end_interest(r);
    route_drop_interest(r);
}

static void destroy(struct link *l)
{
    free(route_of(l)->urls.plain.items);
    free(route_of(l)->urls.websocket.items);
    free(route_of(l)->said);
    free(atomic_load(&route_of(l)->peer_permissions));
    pthread_mutex_destroy(&route_of(l)->lock);
}

void route_apply_settings(struct route *r)
{
    struct fabric *f = fabric_of(r);
    if (!link_stays_pinned(&r->link))
        return;
    if (!pool_route_is_current(r)) {
        link_close(&r->link, "Client Closed");
        return;
    }
    const struct compression offered_compression = fabric_compression(f);
    uint64_t number = route_permissions_of(f)->number;
    if (!compression_same(&offered_compression, &r->link.compression))
        link_update_compression(&r->link, &offered_compression);
    if (r->link.conn.closing)
        return;
    if (r->permissions_version == number) {
        if (r->urls_version != atomic_load(&f->client_urls)->number)
            route_send_info(r);
        return;
    }
    r->permissions_version = number;
    atomic_store(&r->withheld_logged, 0);
    route_drop_unexported(r);
    route_send_info(r);
    route_readvertise(r, false);
}

/* Applies a reload to a registered route. An unregistered route applies it at the end of its handshake. */
static void on_reload(struct link *l)
{
    if (route_of(l)->registered)
        route_apply_settings(route_of(l));
}

/* Passes a control message from the peer to the leaf node code. */
static void on_note(struct link *l, slice verb, slice words)
{
    if (route_of(l)->registered)
        fabric_of(route_of(l))->events->note(fabric_of(route_of(l)), l, verb, words);
}

static const struct link_kind kind = {.name = "Route",
                                      .closed = "Router",
                                      .id = "rid",
                                      .tls_name = "route",
                                      .tls_first = true,
                                      .init = init,
                                      .size = sizeof(struct route),
                                      .dialect = CODEC_ROUTE,
                                      .delivery = DELIVERY_ROUTE,
                                      .ping_interval_max = 30 * NS_PER_SECOND,
                                      .begin = begin,
                                      .on_connect = route_on_connect,
                                      .on_info = route_on_info,
                                      .on_interest = route_on_interest,
                                      .prefetch_interest = route_prefetch_interest,
                                      .on_message = route_on_message,
                                      .account_of_train = route_account_of_train,
                                      .on_pong = pool_on_pong,
                                      .on_note = on_note,
                                      .renewed = on_reload,
                                      .end = end,
                                      .free = destroy};

static bool begin_route(struct fabric *f, struct net_loop *l, struct env_pipe *pipe, struct dial *d)
{
    return link_begin(&kind, atomic_load(&f->params), f, atomic_fetch_add(&f->next_rid, 1), l, pipe, d);
}

void route_accept(struct net_loop *l, struct env_pipe *pipe, void *fabric)
{
    begin_route(fabric, l, pipe, NULL);
}

bool route_dialled(struct dial *d, struct net_loop *l, struct env_pipe *pipe)
{
    return begin_route(d->owner, l, pipe, d);
}
