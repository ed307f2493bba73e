#include "fabric/gateway/gateway_private.h"

#include <stdlib.h>

static void init(struct link *l)
{
    struct gateway *g = gateway_of(l);
    l->peer.name = g->server;
    l->peer.id = g->id;
    pthread_mutex_init(&g->lock, NULL);
    env_random(l->params->env, &g->subs.seed, sizeof g->subs.seed);
    env_random(l->params->env, &g->adverts.table.seed, sizeof g->adverts.table.seed);
    codec_gateway_init(&l->parser);
    g->tls_version = g->tls_cipher = "";
    l->silent = true; /* no PING before the handshake has ended */
    if (l->dial == NULL)
        return;
    const struct gateway_cluster *c = cluster_of(l->dial);
    l->auth_timeout_tls_only = true;
    memcpy(g->name, c->name, sizeof g->name);
    g->hash = c->hash;
    g->user = dial_url(l->dial)->user;
    g->password = dial_url(l->dial)->password;
    g->remote_interest.seed = g->subs.seed;
}

static void begin(struct link *l)
{
    struct gateway *g = gateway_of(l);
    if (l->conn.tls != NULL) {
        g->tls_version = net_tls_version(l->conn.tls);
        g->tls_cipher = net_tls_cipher(l->conn.tls);
    }
    if (!gateway_outbound(g)) {
        link_log(l, LOG_INF, "Processing inbound gateway connection");
        gateway_send_info(g, &l->conn.loop->touched);
        return;
    }
    link_log(l, LOG_INF, "Creating outbound gateway connection to \"%s\" (%.*s:%u)", g->name,
             LOG_SLICE(dial_url(l->dial)->host), dial_url(l->dial)->port);
}

static void end(struct link *l)
{
    struct gateway *g = gateway_of(l);
    gateways_unregister(g);
    if (!gateway_outbound(g))
        gateway_end_advertising(g);
    else
        gateway_remove_interest(g);
    if (!gateway_outbound(g) || !g->received_info)
        return;
    /* Dial again at once, because messages to that cluster are lost until then. The usual wait applies only
     * to a configured cluster that has closed the connection early, as after a refused login. */
    if (!cluster_of(l->dial)->explicit || env_wall_ns(l->params->env) - l->started > l->dial->kind->wait)
        l->dial->hold = -l->dial->kind->wait;
}

static void destroy(struct link *l)
{
    pthread_mutex_destroy(&gateway_of(l)->lock);
}

/* Stores the round-trip time as the peer's distance, because the nearest cluster serves a queue group. */
static void on_pong(struct link *l)
{
    atomic_store_explicit(&l->peer.distance, atomic_load_explicit(&l->rtt, memory_order_relaxed),
                          memory_order_relaxed);
}

void gateways_send_note(struct gateways *gs, struct touched *t, slice text)
{
    const struct gateway_set *set = gs == NULL ? NULL : gateways_now(gs);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        if (gateway_outbound(set->gateways[i]))
            link_send_note(&set->gateways[i]->link, t, text);
    }
}

static void on_note(struct link *l, slice verb, slice words)
{
    struct fabric *f = ((struct gateways *)l->owner)->fabric;
    if (gateway_of(l)->registered)
        f->events->note(f, l, verb, words);
}

static const struct link_kind kind = {.name = "Gateway",
                                      .closed = "Gateway",
                                      .id = "gid",
                                      .tls_name = "gateway",
                                      .tls_first = true,
                                      .init = init,
                                      .size = sizeof(struct gateway),
                                      .dialect = CODEC_GATEWAY,
                                      .delivery = DELIVERY_GATEWAY,
                                      .ping_interval_max = GATEWAY_PING_INTERVAL_MAX,
                                      .begin = begin,
                                      .on_connect = gateway_on_connect,
                                      .on_info = gateway_on_info,
                                      .on_interest = gateway_on_interest,
                                      .prefetch_interest = gateway_prefetch_interest,
                                      .on_account = gateway_on_account,
                                      .on_message = gateway_on_message,
                                      .account_of_train = gateway_account_of_train,
                                      .on_pong = on_pong,
                                      .on_note = on_note,
                                      .end = end,
                                      .free = destroy};

void gateway_accept(struct net_loop *l, struct env_pipe *pipe, void *gateways)
{
    struct gateways *gs = gateways;
    link_begin(&kind, gateways_params(gs), gs, atomic_fetch_add(&gs->next_gid, 1), l, pipe, NULL);
}

bool gateway_dialled(struct dial *d, struct net_loop *l, struct env_pipe *pipe)
{
    struct gateways *gs = d->owner;
    struct gateway_cluster *c = cluster_of(d);
    /* The cluster has no other outbound connection that uses these params. */
    c->params.tls = gateways_tls_to(gs, slice_str(c->name));
    pthread_mutex_lock(&gs->lock);
    c->params.tls_name = slice_str(c->tls_name); /* The name never changes once it is set. */
    pthread_mutex_unlock(&gs->lock);
    return link_begin(&kind, &c->params, gs, atomic_fetch_add(&gs->next_gid, 1), l, pipe, d);
}
