/* Updates of streams and consumers that change their replicas, placement or retention. */
#include "jetstream/assignments/meta_lead_private.h"
#include "jetstream/config/document.h"
#include "jetstream/config/tier_settings.h"

/* ---- running reconfigurations ---- */

bool lead_is_legacy_move(const struct stream_assignment *a)
{
    return !a->group.has_desired && a->config.num_replicas >= 1 &&
           a->group.peers.count > (size_t)a->config.num_replicas;
}

bool lead_is_moving(const struct stream_assignment *a)
{
    return (a->group.has_desired && a->group.desired.move) || lead_is_legacy_move(a);
}

void lead_note_origin(struct group_builder *d, const struct stream_assignment *old)
{
    const struct asset_group *g = &old->group;
    struct group_origin *o = &d->group.desired.origin;
    const struct codec_json_strings *from = g->has_desired ? &g->desired.peers : &g->peers;
    size_t count = lead_is_legacy_move(old) ? (size_t)old->config.num_replicas : from->count;
    if (!d->group.has_desired || d->group.desired.has_origin)
        return;
    d->group.desired.has_origin = true;
    d->origin = (struct peer_set){0};
    for (size_t i = 0; i < count; i++)
        peer_set_add(&d->origin, from->items[i]);
    if (lead_is_legacy_move(old)) /* In such a move only the first servers of the group have the data. */
        d->members = d->origin;
    *o = (struct group_origin){.cluster = g->has_desired ? g->desired.cluster : g->cluster,
                               .replicas = old->config.num_replicas,
                               .placement = old->config.placement,
                               .has_placement = old->config.has_placement};
}

/* ---- kinds of changes ---- */

struct change {
    struct meta_lead *lead;
    const struct meta_request *req;
    const struct stream_assignment *old;
    const struct stream_config *next;
    struct group_builder builder;
    struct js_failure *failure;
};

static bool same_placement(const struct stream_config *a, const struct stream_config *b)
{
    return a->has_placement == b->has_placement &&
           (!a->has_placement || js_document_equal(&stream_placement_table, &a->placement, &b->placement));
}

/* Refuses to combine a move with a change of replicas or retention, whether in this request or already
 * running. */
static bool check_reconfiguration(const struct change *c, bool move, bool other)
{
    bool moving = lead_is_moving(c->old);
    if (move && other)
        return js_fail(c->failure, JS_ERR_STREAM_MOVE_AND_SCALE);
    if ((move || other) && moving)
        return js_fail(c->failure, JS_ERR_STREAM_MOVE_IN_PROGRESS);
    return !move || !c->old->group.has_desired || js_fail(c->failure, JS_ERR_STREAM_RECONFIGURE_IN_PROGRESS);
}

static void set_group_target(struct change *c, const struct peer_set *peers, slice cluster, slice preferred)
{
    regroup_target(&c->builder, &(struct regroup_target){peers, cluster, preferred, c->req->now},
                   &c->lead->placement_view);
}

static bool move(struct change *c)
{
    struct group_builder target;
    uint64_t bytes = lead_bytes_of(c->lead, client_info_owner(&c->old->client), c->next);
    if (!lead_place_stream(c->lead, c->req, c->next, c->old, bytes, &target, c->failure))
        return false;
    set_group_target(c, &target.peers, target.group.cluster, SLICE_EMPTY);
    c->builder.group.desired.move = true;
    return true;
}

static bool scale_up(struct change *c, const struct peer_set *now)
{
    struct asset_group *g = &c->builder.group;
    slice cluster = g->cluster;
    uint64_t cost = lead_ha_cost(c->lead, client_info_owner(&c->old->client), c->next);
    struct placement_refusal why = {0};
    struct peer_set peers;
    if (cluster.len == 0) /* Assignments written by old servers name no cluster. */
        cluster = c->next->has_placement && c->next->placement.cluster.len > 0 ? c->next->placement.cluster
                                                                               : c->req->client->cluster;
    g->cluster = cluster;
    if (c->old->config.num_replicas <= 1 && lead_exceeds_ha(&c->lead->placement_view, now, cost))
        return js_fail(c->failure, JS_ERR_INSUFFICIENT_RESOURCES);
    const struct placement_request request = {
        .replicas = (size_t)c->next->num_replicas,
        .cluster = cluster,
        .config = c->next,
        .keep = now,
        .bytes = lead_bytes_of(c->lead, client_info_owner(&c->old->client), c->next),
        .must_fit = true,
        .ha_cost = cost,
        .needs_midge = lead_needs_midge(c->lead, client_info_owner(&c->old->client), c->next->name)};
    if (!placement_choose(&c->lead->placement_view, &request, &peers, &why))
        return placement_refuse(&why, c->next, c->failure);
    /* A single replica had no Raft group until now. */
    if (c->old->group.peers.count == 1 && !c->old->group.has_desired)
        regroup_name(&c->builder, 'S', peers.count, &c->lead->placement_view);
    set_group_target(c, &peers, cluster, now->count == 1 ? now->ids[0] : g->preferred);
    return true;
}

static bool scale(struct change *c)
{
    struct peer_set now = group_target_or_peers(&c->old->group);
    if ((size_t)c->next->num_replicas > now.count)
        return scale_up(c, &now);
    set_group_target(c, &now, c->builder.group.cluster, c->builder.group.preferred);
    c->builder.group.desired.scale_down = true; /* The group's leader chooses which servers to keep. */
    return true;
}

/* ---- retention ---- */

/* Returns whether the new retention would exceed max_ha_assets on a server. With interest or work queue
 * retention, consumers run on all servers of their stream, so they may count on more servers. */
static bool exceeds_with_consumers(const struct change *c, const struct stream_assignment *next)
{
    const struct meta_lead *l = c->lead;
    const struct asset_stream *s =
        meta_engine_stream(l->ahead, client_info_owner(&c->old->client), c->next->name);
    struct peer_set target, before, after;
    lead_stream_target(next, &target);
    for (size_t i = 0; i < target.count; i++) {
        const struct peer_set one = {.count = 1, .ids = {target.ids[i]}};
        uint64_t gained = 0, lost = 0;
        for (size_t j = 0; j < s->consumers.count; j++) {
            const struct asset_consumer *consumer = s->consumers.items[j].value;
            lead_ha_peers(c->old, consumer->now, &before);
            lead_ha_peers(next, consumer->now, &after);
            gained += peer_set_has(&after, target.ids[i]);
            lost += peer_set_has(&before, target.ids[i]);
        }
        if (gained > lost && lead_exceeds_ha(&l->placement_view, &one, gained - lost))
            return true;
    }
    return false;
}

/* Makes the stream use limits retention until its consumers have reached their new servers. */
static void hold_retention(struct change *c)
{
    const struct group_desired *before = &c->old->group.desired;
    struct asset_group *g = &c->builder.group;
    if (!g->has_desired) {
        if (c->builder.peers.count == 1)
            return;
        const struct peer_set here = c->builder.peers;
        set_group_target(c, &here, g->cluster, SLICE_EMPTY);
        g->desired.move = lead_is_legacy_move(c->old);
    }
    lead_note_origin(&c->builder, c->old);
    if (c->old->group.has_desired && before->has_origin && before->origin.has_retention)
        return;
    g->desired.origin.has_retention = true;
    g->desired.origin.retention = c->old->config.retention;
}

static bool change_retention(struct change *c)
{
    struct stream_assignment next = *c->old;
    bool settled = false;
    next.config = *c->next;
    next.group = *regroup_done(&c->builder);
    if (exceeds_with_consumers(c, &next))
        return js_fail(c->failure, JS_ERR_INSUFFICIENT_RESOURCES);
    if (!next.group.has_desired && !lead_move_consumers(c->lead, &next, false, &settled, c->failure))
        return false;
    if (!settled)
        hold_retention(c);
    return true;
}

/* ---- streams ---- */

static bool plan_reconfiguration(struct change *c)
{
    struct asset_group *g = &c->builder.group;
    bool moves = c->next->has_placement && !same_placement(&c->old->config, c->next);
    bool scales = c->next->num_replicas != c->old->config.num_replicas;
    bool retains = c->next->retention != c->old->config.retention;
    if (!check_reconfiguration(c, moves, scales || retains))
        return false;
    /* The stream's consumers could be placed on any of its current servers. */
    if ((scales || retains) && !lead_is_on_midge(&c->lead->placement_view, &c->old->group) &&
        lead_needs_midge(c->lead, client_info_owner(&c->old->client), c->next->name))
        return placement_refuse_settings(c->failure);
    if (g->has_desired)
        g->desired.cancel_move = false;
    else
        g->scale_up = false;
    if (moves ? !move(c) : scales && !scale(c))
        return false;
    if (!moves && !scales)
        g->preferred = SLICE_EMPTY;
    lead_note_origin(&c->builder, c->old);
    return !retains || change_retention(c);
}

/* A stream gets a tier only if all its present and future servers have one. */
static bool check_tier(const struct change *c)
{
    struct peer_set ids = {0};
    if (!stream_wants_tier(c->next) || stream_wants_tier(&c->old->config))
        return true;
    peer_set_add_all(&ids, &c->old->group.peers);
    peer_set_add_all(&ids, group_target(&c->old->group));
    for (size_t i = 0; i < ids.count; i++) {
        const struct placement_member *m = placement_member(&c->lead->placement_view, ids.ids[i]);
        bool known = m != NULL && m->peer != NULL;
        if (!known || !m->peer->has_tier)
            return placement_refuse(&(struct placement_refusal){.offline = !known, .no_tier = known}, NULL,
                                    c->failure);
    }
    return true;
}

/* A larger reservation must fit the servers that keep the stream. Placement has checked those that it adds.
 */
static bool check_room(const struct change *c, const struct asset_group *next)
{
    int64_t more = stream_reserved_bytes(c->next) - stream_reserved_bytes(&c->old->config);
    bool memory = c->next->storage == STORE_MEMORY;
    const struct peer_set before = group_target_or_peers(&c->old->group);
    const struct codec_json_strings *after = group_target(next);
    for (size_t i = 0; more > 0 && i < after->count; i++) {
        const struct placement_member *m = placement_member(&c->lead->placement_view, after->items[i]);
        if (m == NULL || m->peer == NULL || !peer_set_has(&before, after->items[i]))
            continue;
        int64_t most = memory ? m->peer->max_memory : m->peer->max_storage; /* 0: not reported yet */
        uint64_t promised = memory ? m->promised_memory : m->promised_storage;
        if (most > 0 && (more > most || promised > (uint64_t)(most - more)))
            return js_fail(c->failure,
                           memory ? JS_ERR_MEMORY_RESOURCES_EXCEEDED : JS_ERR_STORAGE_RESOURCES_EXCEEDED);
    }
    return true;
}

bool meta_lead_update_stream(struct meta_lead *l, const struct meta_request *req,
                             const struct stream_config *next, struct js_failure *f)
{
    const struct asset_stream *s = meta_engine_stream(l->ahead, client_info_owner(req->client), next->name);
    if (s == NULL)
        return js_fail(f, JS_ERR_STREAM_NOT_FOUND);
    struct change c = {.lead = l, .req = req, .old = s->now, .next = next, .failure = f};
    if (lead_is_offline(lead_refresh(l, true), &s->now->group))
        return js_fail(f, JS_ERR_STREAM_OFFLINE);
    if (next->has_mirror && (!s->now->config.has_mirror ||
                             !js_document_equal(&stream_source_table, &next->mirror, &s->now->config.mirror)))
        return js_fail(f, JS_ERR_STREAM_MIRROR_NOT_UPDATABLE);
    if (!regroup_begin(&c.builder, &s->now->group))
        return js_fail(f, JS_ERR_INSUFFICIENT_RESOURCES);
    if (!check_tier(&c) || !plan_reconfiguration(&c))
        return false;
    struct stream_assignment a = lead_assignment_for(req);
    a.created = s->now->created;
    a.config = *next;
    a.sync = s->now->sync;
    a.group = *regroup_done(&c.builder);
    return check_room(&c, &a.group) && lead_propose_stream(l, META_UPDATE_STREAM, &a, f);
}

/* ---- consumers ---- */

/* Sets a larger target for the consumer, adding randomly chosen servers of its stream. */
static bool grow_consumer(struct meta_lead *l, const struct stream_assignment *s,
                          const struct consumer_assignment *old, const struct consumer_assignment *a,
                          size_t replicas, struct group_builder *d, struct js_failure *f)
{
    struct peer_set stream = peer_set_of(&s->group.peers), peers = d->peers, counted, fresh;
    if (stream.count < replicas)
        return js_fail(f, JS_ERR_CONSUMER_REPLICAS_EXCEEDS_STREAM);
    if (consumer_needs_midge(&a->config))
        placement_keep_midge(&l->placement_view, &stream);
    if (stream.count < replicas)
        return placement_refuse_settings(f);
    while (peers.count < replicas && stream.count > 0) {
        slice id = placement_pick(&l->placement_view, &stream, lead_stream_key(s));
        peer_set_remove(&stream, id);
        peer_set_add(&peers, id);
    }
    fresh = peers;
    lead_ha_peers(s, old, &counted);
    for (size_t i = 0; i < counted.count; i++)
        peer_set_remove(&fresh, counted.ids[i]);
    if (lead_exceeds_ha(&l->placement_view, &fresh, 1))
        return js_fail(f, JS_ERR_INSUFFICIENT_RESOURCES);
    if (old->group.peers.count == 1 && !old->group.has_desired)
        regroup_name(d, 'C', peers.count, &l->placement_view);
    regroup_target(
        d, &(struct regroup_target){&peers, d->group.cluster, d->group.preferred, js_time_ns(a->created)},
        &l->placement_view);
    return true;
}

bool lead_change_consumer(struct meta_lead *l, const struct stream_assignment *s,
                          const struct consumer_assignment *old, struct consumer_assignment *a,
                          struct js_failure *f)
{
    int64_t before = consumer_config_replicas(&old->config, &s->config),
            after = consumer_config_replicas(&a->config, &s->config);
    struct group_builder d;
    if (lead_is_offline(&l->placement_view, &old->group))
        return js_fail(f, JS_ERR_CONSUMER_OFFLINE);
    if (consumer_needs_midge(&a->config) && !consumer_needs_midge(&old->config) &&
        (!lead_is_on_midge(&l->placement_view, &old->group) ||
         (s->group.has_desired && !lead_is_on_midge(&l->placement_view, &s->group))))
        return placement_refuse_settings(f);
    if (!regroup_begin(&d, &old->group))
        return js_fail(f, JS_ERR_INSUFFICIENT_RESOURCES);
    if (!d.group.has_desired)
        d.group.scale_up = false;
    if (before < after && !grow_consumer(l, s, old, a, (size_t)after, &d, f))
        return false;
    if (before > after) {
        const struct peer_set here = d.peers;
        regroup_target(
            &d, &(struct regroup_target){&here, d.group.cluster, d.group.preferred, js_time_ns(a->created)},
            &l->placement_view);
        d.group.desired.scale_down = true;
    }
    a->created = old->created;
    a->group = *regroup_done(&d);
    return lead_propose_consumer(l, META_ASSIGN_CONSUMER, a, f);
}
