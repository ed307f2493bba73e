/* Route permissions, which decide the subjects that cross routes: docs/spec/fabric.md 3.11. */
#include "fabric/route/route.h"

#include "account/reply_prefix.h"
#include "base/must.h"
#include "codec/bytes.h"

#include <midge/subject.h>
#include <stdlib.h>

static bool any_matches(const struct codec_json_strings *patterns, slice subject)
{
    size_t i = 0;
    while (i < patterns->count && !codec_subject_matches(patterns->items[i], subject))
        i++;
    return i < patterns->count;
}

static bool route_denies(const struct codec_permission *p, slice subject)
{
    return p != NULL && any_matches(&p->deny, subject);
}

bool route_permits_subject(const struct codec_permission *p, slice subject)
{
    return p == NULL ||
           ((p->allow.count == 0 || any_matches(&p->allow, subject)) && !route_denies(p, subject));
}

bool route_permits_message(const struct codec_permission *p, slice subject)
{
    if (p == NULL)
        return true;
    slice bare = reply_prefix_strip(subject);
    if (bare.len == subject.len)
        return route_permits_subject(p, subject);
    return !route_denies(p, subject) && !route_denies(p, bare) &&
           (route_permits_subject(p, bare) || route_permits_subject(p, subject));
}

/* ---- this server's permissions ---- */

static size_t size_of(const struct codec_json_strings *from)
{
    size_t size = 0;
    for (size_t i = 0; i < from->count; i++)
        size += sizeof(slice) + from->items[i].len;
    return size;
}

/* Clones a list of strings into one buffer. The slices grow from its front (`*items`), their texts from its
 * end (`*end`). */
static struct codec_json_strings clone_strings(const struct codec_json_strings *from, slice **items,
                                               uint8_t **end)
{
    struct codec_json_strings to = {.items = *items, .count = from->count};
    for (size_t i = 0; i < from->count; i++) {
        slice s = from->items[i];
        *end -= s.len;
        if (s.len > 0)
            memcpy(*end, s.ptr, s.len);
        *(*items)++ = slice_make(*end, s.len);
    }
    return to;
}

struct route_permissions *route_permissions_new(const struct codec_permission *import,
                                                const struct codec_permission *export)
{
    static const struct codec_permission none;
    const struct codec_permission *in = import == NULL ? &none : import,
                                  *out = export == NULL ? &none : export;
    size_t size = size_of(&in->allow) + size_of(&in->deny) + size_of(&out->allow) + size_of(&out->deny);
    struct route_permissions *r = must_malloc(sizeof *r + size);
    slice *items = r->room;
    uint8_t *end = (uint8_t *)r->room + size;
    *r = (struct route_permissions){.in = {.allow = clone_strings(&in->allow, &items, &end),
                                           .deny = clone_strings(&in->deny, &items, &end)},
                                    .out = {.allow = clone_strings(&out->allow, &items, &end),
                                            .deny = clone_strings(&out->deny, &items, &end)}};
    r->import = import == NULL ? NULL : &r->in;
    r->export = export == NULL ? NULL : &r->out;
    return r;
}

bool route_strings_equal(const struct codec_json_strings *a, const struct codec_json_strings *b)
{
    bool same = a->count == b->count;
    for (size_t i = 0; same && i < a->count; i++)
        same = slice_eq(a->items[i], b->items[i]);
    return same;
}

static bool permission_eq(const struct codec_permission *a, const struct codec_permission *b)
{
    if (a == NULL || b == NULL)
        return a == b;
    return route_strings_equal(&a->allow, &b->allow) && route_strings_equal(&a->deny, &b->deny);
}

void fabric_set_permissions(struct fabric *f, const struct codec_permission *import,
                            const struct codec_permission *export)
{
    struct net_loop *l = &f->options.params.loops->loops[0];
    struct route_permissions *old = atomic_load_explicit(&f->permissions, memory_order_relaxed);
    if (permission_eq(import, old->import) && permission_eq(export, old->export))
        return;
    struct route_permissions *new = route_permissions_new(import, export);
    new->number = old->number + 1;
    atomic_store_explicit(&f->permissions, new, memory_order_release);
    epoch_retire(&l->reader, &old->dead, link_free_retired);
    fabric_renew_routes(f);
}

/* ---- the peer's permissions ---- */

static void write_permission_json(struct codec_out *to, bool has, const struct codec_permission *p)
{
    struct codec_json_writer w = codec_json_writer_on(to);
    to->grow = array_grow_output_or_abort;
    if (has)
        codec_json_write(&w, &codec_permission_table, p);
}

static struct peer_permissions *new_peer_permissions(const struct codec_info *info)
{
    SCOPED_OUT import = {0}, export = {0};
    write_permission_json(&import, info->has_import, &info->may_import);
    write_permission_json(&export, info->has_export, &info->may_export);
    const struct codec_permission *in = &info->may_import;
    size_t lists = size_of(&in->allow) + size_of(&in->deny);
    struct peer_permissions *s = must_malloc(sizeof *s + lists + import.len + export.len);
    slice *items = s->room;
    uint8_t *end = (uint8_t *)s->room + lists, *json = end;
    s->in.allow = clone_strings(&in->allow, &items, &end);
    s->in.deny = clone_strings(&in->deny, &items, &end);
    s->import = bytes_keep(&json, codec_out_slice(&import));
    s->export = bytes_keep(&json, codec_out_slice(&export));
    return s;
}

bool route_store_permissions(struct route *r, const struct codec_info *info)
{
    struct peer_permissions *old = atomic_load_explicit(&r->peer_permissions, memory_order_relaxed);
    struct peer_permissions *new = new_peer_permissions(info);
    bool more = old != NULL && !slice_eq(old->export, new->export);
    atomic_store_explicit(&r->peer_permissions, new, memory_order_release);
    if (old != NULL)
        epoch_retire(&r->link.conn.loop->reader, &old->dead, link_free_retired);
    return more;
}
