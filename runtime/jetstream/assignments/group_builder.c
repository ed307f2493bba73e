#include "jetstream/assignments/group_builder.h"

#include <assert.h>
#include <stdio.h>

/* ---- loading and finishing a builder ---- */

bool regroup_begin(struct group_builder *d, const struct asset_group *g)
{
    d->group = *g;
    d->peers = peer_set_of(&g->peers);
    d->excluded = peer_set_of(&g->excluded);
    d->desired = peer_set_of(&g->desired.peers);
    d->removed = peer_set_of(&g->desired.removed);
    d->members = peer_set_of(&g->desired.members);
    d->origin = peer_set_of(&g->desired.origin.peers);
    return !d->peers.cut && !d->excluded.cut && !d->desired.cut && !d->removed.cut && !d->members.cut &&
           !d->origin.cut;
}

const struct asset_group *regroup_done(struct group_builder *d)
{
    d->group.peers = peer_set_list(&d->peers);
    d->group.excluded = peer_set_list(&d->excluded);
    if (d->group.has_desired) {
        d->group.desired.peers = peer_set_list(&d->desired);
        d->group.desired.removed = peer_set_list(&d->removed);
        d->group.desired.members = peer_set_list(&d->members);
        d->group.desired.origin.peers = peer_set_list(&d->origin);
    } else {
        d->group.desired = (struct group_desired){.term = 0};
    }
    return &d->group;
}

/* ---- names ---- */

slice regroup_random_text(struct placement_state *chance, char *to, size_t len)
{
    static const char digits[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    for (size_t i = 0; i < len; i++)
        to[i] = digits[placement_random(chance, sizeof(digits) - 1)];
    return slice_make(to, len);
}

void regroup_name(struct group_builder *d, char kind, size_t replicas, struct placement_state *chance)
{
    char random[9] = {0};
    regroup_random_text(chance, random, 8);
    int len = snprintf(d->name, sizeof(d->name), "%c-R%zu%c-%s", kind, replicas,
                       d->group.store == STORE_MEMORY ? 'M' : 'F', random);
    assert((kind == 'S' || kind == 'C') && len > 0 && (size_t)len < sizeof(d->name));
    d->group.name = slice_make(d->name, (size_t)len);
}

void regroup_step(struct group_builder *d, struct placement_state *chance)
{
    d->group.desired.id = regroup_random_text(chance, d->id, sizeof(d->id));
}

/* ---- changes ---- */

void regroup_target(struct group_builder *d, const struct regroup_target *to, struct placement_state *chance)
{
    struct group_desired *desired = &d->group.desired;
    if (!d->group.has_desired) {
        *desired = (struct group_desired){.created = js_time_at(to->now)};
        d->removed = d->origin = (struct peer_set){0};
        d->members = d->peers; /* The current servers have the data. */
    }
    d->group.has_desired = true;
    d->desired = *to->peers;
    desired->cluster = to->cluster;
    desired->scale_down = desired->cancel_move = false;
    desired->preferred = SLICE_EMPTY;
    if (d->peers.count == 1)
        desired->preferred = d->peers.ids[0]; /* The only server is the only one with the data. */
    else if (peer_set_has(&d->desired, to->preferred))
        desired->preferred = to->preferred;
    /* A removed server keeps its replica and its vote until it is replaced. If it is chosen again meanwhile,
     * it must be assigned at once: neither assigned nor removed, it would delete a replica that the quorum
     * still counts on. */
    for (size_t i = 0; i < d->desired.count; i++) {
        if (peer_set_has(&d->removed, d->desired.ids[i]))
            peer_set_add(&d->peers, d->desired.ids[i]);
        peer_set_remove(&d->removed, d->desired.ids[i]);
    }
    assert(desired->preferred.len == 0 || peer_set_has(&d->peers, desired->preferred) ||
           peer_set_has(&d->desired, desired->preferred));
    regroup_step(d, chance);
}

void regroup_drop(struct group_builder *d, const struct peer_set *ids)
{
    bool known = d->members.count > 0;
    for (size_t i = 0; i < ids->count; i++) {
        peer_set_remove(&d->peers, ids->ids[i]);
        peer_set_remove(&d->members, ids->ids[i]);
        if (!peer_set_has(&d->desired, ids->ids[i]))
            peer_set_add(&d->removed, ids->ids[i]);
    }
    if (known && d->members.count == 0) { /* No server with the data is left, so the stream starts empty. */
        d->members = d->peers;
        d->group.holder = SLICE_EMPTY;
    }
}

bool peer_set_equal(const struct peer_set *a, const struct peer_set *b)
{
    return js_lists_equal(a->ids, a->count, b->ids, b->count);
}

static void tidy_preferred(const struct group_builder *d, slice *preferred)
{
    if (!peer_set_has(&d->peers, *preferred) && !peer_set_has(&d->desired, *preferred))
        *preferred = SLICE_EMPTY;
}

void regroup_tidy(struct group_builder *d)
{
    tidy_preferred(d, &d->group.preferred);
    tidy_preferred(d, &d->group.desired.preferred);
    if (d->peers.count > 0)
        return;
    d->peers = d->members = d->desired; /* No member is left that could add the target servers. */
    d->group.scale_up = false;
    d->group.holder = SLICE_EMPTY;
}

/* ---- queries ---- */

const struct codec_json_strings *group_target(const struct asset_group *g)
{
    return g->has_desired && !g->desired.scale_down ? &g->desired.peers : &g->peers;
}

struct peer_set group_target_or_peers(const struct asset_group *g)
{
    return peer_set_of(g->has_desired ? &g->desired.peers : &g->peers);
}

bool group_has_log(const struct asset_group *g)
{
    return g->peers.count > 1 || g->has_desired;
}

bool group_founder(const struct asset_group *g, slice id)
{
    const struct codec_json_strings *members =
        g->has_desired && g->desired.members.count > 0 ? &g->desired.members : &g->peers;
    return group_has_log(g) && members->count == 1 && js_list_has(members, id);
}

bool group_lingers(const struct asset_group *g, slice id)
{
    return g->has_desired && js_list_has(&g->desired.removed, id) && !js_list_has(&g->peers, id);
}

bool group_learner(const struct asset_group *g, slice id, bool recovered)
{
    if (!g->has_desired || g->desired.members.count == 0)
        return g->scale_up && !recovered && !slice_eq(id, g->preferred);
    return !js_list_has(&g->desired.members, id);
}

bool group_touches(const struct asset_group *g, slice id)
{
    return asset_group_has(g, id) || (g->has_desired && js_list_has(&g->desired.peers, id));
}
