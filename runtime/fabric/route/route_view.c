#include "fabric/view.h"

#include "fabric/route/route.h"

#include <stdio.h>

static slice compression_name_of(const struct link *l)
{
    return compression_text(atomic_load_explicit(&l->effective_compression, memory_order_relaxed));
}

static void fill_route_view(struct route *r, struct route_view *v)
{
    struct link *l = &r->link;
    struct outbox *o = &l->conn.out;
    const struct peer_permissions *permissions =
        atomic_load_explicit(&r->peer_permissions, memory_order_acquire);
    *v = (struct route_view){.rid = l->peer.number,
                             .remote_id = slice_str(r->id),
                             .remote_name = slice_str(r->name),
                             .ip = slice_str(l->ip),
                             .port = l->port,
                             .did_solicit = l->dial != NULL,
                             .is_configured = route_explicit(r),
                             .started = l->started,
                             .last_activity = atomic_load_explicit(&l->last, memory_order_relaxed),
                             .rtt = atomic_load_explicit(&l->rtt, memory_order_relaxed),
                             .in_msgs = atomic_load_explicit(&l->in_msgs, memory_order_relaxed),
                             .in_bytes = atomic_load_explicit(&l->in_bytes, memory_order_relaxed),
                             .subscriptions = atomic_load_explicit(&r->interests, memory_order_relaxed),
                             .account = slice_str(r->account),
                             .may_import = permissions == NULL ? SLICE_EMPTY : permissions->import,
                             .may_export = permissions == NULL ? SLICE_EMPTY : permissions->export,
                             .compression = compression_name_of(l)};
    outbox_lock(o);
    v->pending = o->pending;
    v->out_msgs = o->msgs;
    v->out_bytes = o->bytes;
    outbox_unlock(o);
}

void fabric_each_route(const struct fabric *f, void (*fn)(void *ctx, const struct route_view *v), void *ctx)
{
    const struct route_set *set = f == NULL ? NULL : atomic_load_explicit(&f->routes, memory_order_acquire);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        struct route_view v;
        fill_route_view(set->routes[i], &v);
        fn(ctx, &v);
    }
}

/* The subscription's sid is "origin account subject queue", with missing parts left empty. The account is
 * omitted for a route that is pinned to it. */
void route_put_sid(struct codec_out *out, const struct sub *s)
{
    const struct route *r = route_of(link_of_peer((const struct delivery_peer *)(const void *)s->target));
    slice rest = sub_sid(s);
    codec_out_byte(out, rest.ptr[0] == ' ' ? 'R' : 'L');
    for (int i = 0; i < 4; i++) {
        const uint8_t *blank = memchr(rest.ptr, ' ', rest.len);
        slice part = blank == NULL ? rest : slice_first(rest, (size_t)(blank - rest.ptr));
        rest = slice_from(rest, part.len + 1);
        if (part.len == 0 || (i == 1 && r->account[0] != '\0'))
            continue;
        codec_out_byte(out, ' ');
        codec_out_put(out, part);
    }
}

size_t fabric_routes(const struct fabric *f)
{
    const struct route_set *set = f == NULL ? NULL : atomic_load_explicit(&f->routes, memory_order_acquire);
    return set == NULL ? 0 : set->count;
}

size_t fabric_remotes(const struct fabric *f)
{
    const struct route_set *set = f == NULL ? NULL : atomic_load_explicit(&f->routes, memory_order_acquire);
    size_t count = 0;
    for (size_t i = 0; set != NULL && i < set->count; i++)
        count += route_set_is_first(set, i);
    return count;
}

void fabric_cluster_name(const struct fabric *f, char *name, size_t size)
{
    char text[ROUTE_NAME];
    bool dynamic;
    name[0] = '\0';
    if (f == NULL)
        return;
    fabric_cluster(f, text, &dynamic);
    snprintf(name, size, "%s", text);
}
