#include "fabric/gateway/gateway_view.h"

#include "fabric/gateway/gateway_private.h"

static const struct gateway_set *current_gateway_set(const struct fabric *f)
{
    return f == NULL || f->gateways == NULL ? NULL : gateways_now(f->gateways);
}

bool fabric_gateway_self(const struct fabric *f, slice *name, slice *host, int *port)
{
    if (f == NULL || f->gateways == NULL)
        return false;
    const struct codec_info *info = &f->gateways->options.info;
    *name = info->gateway;
    *host = info->host;
    *port = (int)info->port;
    return true;
}

int gateway_view_port(const struct fabric *f)
{
    return f->gateways == NULL ? 0 : gateways_port(f->gateways);
}

static void fill_gateway_view(struct gateway *g, struct gateway_view *v)
{
    struct link *l = &g->link;
    struct outbox *o = &l->conn.out;
    *v = (struct gateway_view){.gid = l->peer.number,
                               .outbound = gateway_outbound(g),
                               .is_configured = gateway_outbound(g) && cluster_of(l->dial)->explicit,
                               .cluster = slice_str(g->name),
                               .remote_id = slice_str(g->id),
                               .ip = slice_str(l->ip),
                               .port = l->port,
                               .started = l->started,
                               .last_activity = atomic_load_explicit(&l->last, memory_order_relaxed),
                               .rtt = atomic_load_explicit(&l->rtt, memory_order_relaxed),
                               .in_msgs = atomic_load_explicit(&l->in_msgs, memory_order_relaxed),
                               .in_bytes = atomic_load_explicit(&l->in_bytes, memory_order_relaxed),
                               .tls_version = slice_str(g->tls_version),
                               .tls_cipher = slice_str(g->tls_cipher),
                               .gateway = g};
    outbox_lock(o);
    v->pending = o->pending;
    v->out_msgs = o->msgs;
    v->out_bytes = o->bytes;
    outbox_unlock(o);
}

void fabric_each_gateway(const struct fabric *f, void (*fn)(void *ctx, const struct gateway_view *v),
                         void *ctx)
{
    const struct gateway_set *set = current_gateway_set(f);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        struct gateway_view v;
        fill_gateway_view(set->gateways[i], &v);
        fn(ctx, &v);
    }
}

size_t fabric_gateways(const struct fabric *f)
{
    const struct gateway_set *set = current_gateway_set(f);
    size_t count = 0;
    for (size_t i = 0; set != NULL && i < set->count; i++)
        count += gateway_outbound(set->gateways[i]);
    return count;
}

/* ---- accounts ---- */

static void each_remote_account(struct gateway *g, slice name,
                                void (*fn)(void *ctx, const struct gateway_account_view *a), void *ctx)
{
    static const char *const modes[] = {[INTEREST_OPTIMISTIC] = "Optimistic",
                                        [INTEREST_NONE] = "Optimistic",
                                        [INTEREST_TRANSITIONING] = "Transitioning",
                                        [INTEREST_ONLY] = "Interest-Only"};
    pthread_mutex_lock(&g->lock);
    for (const struct remote_interest *h = table_item_after(&g->remote_interest, NULL); h != NULL;
         h = table_item_after(&g->remote_interest, &h->item)) {
        const struct gateway_account_view a = {.name = slice_make(h->name, h->len),
                                               .mode = modes[h->mode],
                                               .misses = h->misses.table.count,
                                               .plain = h->plain,
                                               .groups = h->groups,
                                               .account = h->account};
        if (name.len == 0 || slice_eq(name, a.name))
            fn(ctx, &a);
    }
    pthread_mutex_unlock(&g->lock);
}

void gateway_each_account(const struct gateway_view *v, slice name,
                          void (*fn)(void *ctx, const struct gateway_account_view *a), void *ctx)
{
    struct gateway *g = (struct gateway *)(uintptr_t)v->gateway;
    if (v->outbound)
        each_remote_account(g, name, fn, ctx);
    else
        gateway_each_advertised(g, name, fn, ctx);
}

void gateway_each_url(const struct fabric *f, slice cluster, void (*fn)(void *ctx, slice url), void *ctx)
{
    struct gateways *gs = f == NULL ? NULL : f->gateways;
    if (gs == NULL)
        return;
    pthread_mutex_lock(&gs->lock);
    for (const struct gateway_cluster *c = gs->clusters; c != NULL; c = c->next) {
        for (const struct gateway_url *u = slice_eq_str(cluster, c->name) ? c->known : NULL; u != NULL;
             u = u->next)
            fn(ctx, slice_str(u->text));
    }
    pthread_mutex_unlock(&gs->lock);
}
