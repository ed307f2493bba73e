/* Moves consumers so that they stay on the servers of their stream. */
#include "jetstream/assignments/meta_lead_private.h"

struct follow {
    struct meta_lead *lead;
    const struct stream_assignment *stream;
    struct peer_set target; /* The stream's target servers. */
    bool hold;              /* Too few of the target servers have the stream's data yet. */
};

/* How a consumer's servers compare with the target servers of its stream. */
struct stand {
    const struct consumer_assignment *consumer;
    const struct codec_json_strings *goal; /* The consumer's target servers. */
    struct peer_set kept;                  /* The servers of `goal` that are also targets of the stream. */
    size_t wanted, replicas;
    bool scaling, lost;
};

/* Returns whether all target servers are in the group, and a quorum of them has the data. */
static bool has_arrived(const struct asset_group *g)
{
    const struct group_desired *d = &g->desired;
    size_t members = 0;
    for (size_t i = 0; i < d->peers.count; i++) {
        if (!asset_group_has(g, d->peers.items[i]))
            return false;
        members += js_list_has(&d->members, d->peers.items[i]);
    }
    return members >= d->peers.count / 2 + 1;
}

/* Returns whether the consumer is on a server that the stream has lost or is about to lose. */
static bool is_on_lost_server(const struct asset_group *stream, const struct asset_group *consumer)
{
    for (size_t i = 0; i < consumer->peers.count; i++) {
        slice id = consumer->peers.items[i];
        if (!asset_group_has(stream, id) ||
            (js_list_has(&stream->desired.removed, id) && !js_list_has(&consumer->desired.removed, id)))
            return true;
    }
    return false;
}

static struct stand compare_with_stream(const struct follow *w, const struct consumer_assignment *c)
{
    struct stand s = {.consumer = c, .goal = group_target(&c->group)};
    int64_t replicas = lead_consumer_replicas(&w->stream->config, &c->config);
    s.replicas = s.wanted = replicas < 1 ? 1 : (size_t)replicas;
    /* The consumer's leader chooses which servers stay. */
    if (c->group.has_desired && c->group.desired.scale_down) {
        s.scaling = true;
        s.wanted = s.goal->count;
    }
    for (size_t i = 0; i < s.goal->count; i++) {
        if (peer_set_has(&w->target, s.goal->items[i]))
            peer_set_add(&s.kept, s.goal->items[i]);
    }
    s.lost = is_on_lost_server(&w->stream->group, &c->group);
    return s;
}

static bool is_on_target(const struct follow *w, const struct stand *s)
{
    size_t size = s->kept.count, most = w->target.count > size ? w->target.count : size;
    if (size < s->wanted)
        size = s->wanted < most ? s->wanted : most;
    else if (size > s->wanted)
        size = s->wanted;
    return s->kept.count == s->goal->count && s->kept.count == size && !s->lost;
}

/* Chooses the consumer's servers: those that it has, then others of the stream, first those with its data.
 * Among equals an offline server comes last, because the change would wait for it. */
static struct peer_set new_peers(const struct follow *w, const struct stand *s)
{
    struct peer_set home = s->kept, rest = w->target, second = {0};
    const struct codec_json_strings *members = &w->stream->group.desired.members;
    if (consumer_needs_midge(&s->consumer->config))
        placement_keep_midge(&w->lead->placement_view, &rest);
    for (size_t i = 0; i < s->kept.count && home.count > s->wanted; i++) {
        if (!placement_online(&w->lead->placement_view, s->kept.ids[i]))
            peer_set_remove(&home, s->kept.ids[i]);
    }
    placement_prefer_able(&w->lead->placement_view, &home, s->wanted, lead_stream_key(w->stream));
    while (home.count > s->wanted)
        home.count--;
    while (home.count < s->wanted && rest.count > 0) {
        slice id = placement_pick(&w->lead->placement_view, &rest, lead_stream_key(w->stream));
        peer_set_remove(&rest, id);
        if (members->count == 0 || js_list_has(members, id))
            peer_set_add(&home, id);
        else
            peer_set_add(&second, id);
    }
    for (size_t i = 0; i < second.count && home.count < s->wanted; i++)
        peer_set_add(&home, second.ids[i]);
    return home;
}

static struct peer_set not_in(const struct peer_set *ids, const struct asset_group *g)
{
    struct peer_set out = {0};
    for (size_t i = 0; i < ids->count; i++) {
        if (!asset_group_has(g, ids->ids[i]))
            peer_set_add(&out, ids->ids[i]);
    }
    return out;
}

/* If the consumer has no replica left, sets the initial state that makes it wait for a reset. Returns the
 * type of the meta group entry in which to propose the assignment. */
static enum meta_op mark_consumer_state_lost(struct consumer_assignment *a,
                                             const struct stream_assignment *stream,
                                             const struct group_builder *d)
{
    a->state = d->peers.count == 0 ? consumer_assignment_state_after_loss(a, &stream->config) : SLICE_EMPTY;
    return a->state.len > 0 ? META_ASSIGN_CONSUMER_COMPRESSED : META_ASSIGN_CONSUMER;
}

static bool move_consumer(const struct follow *w, const struct stand *s, struct js_failure *f)
{
    struct consumer_assignment a = *s->consumer;
    const struct asset_group *old = &s->consumer->group;
    struct peer_set home = new_peers(w, s);
    struct group_builder d;
    if (home.count == 0 && consumer_needs_midge(&a.config))
        return placement_refuse_settings(f);
    if (!regroup_begin(&d, old))
        return js_fail(f, JS_ERR_INSUFFICIENT_RESOURCES);
    bool grows = s->goal->count == 1 && s->kept.count == 1 && home.count > 1;
    if (old->peers.count == 1 && !old->has_desired)
        regroup_name(&d, 'C', home.count, &w->lead->placement_view);
    regroup_target(&d,
                   &(struct regroup_target){&home, old->cluster, grows ? s->goal->items[0] : SLICE_EMPTY,
                                            js_time_ns(w->stream->created)},
                   &w->lead->placement_view);
    d.group.desired.scale_down =
        s->scaling || (!w->stream->group.has_desired && s->kept.count > 0 && s->kept.count != s->goal->count);
    const struct peer_set gone = not_in(&d.peers, &w->stream->group);
    regroup_drop(&d, &gone);
    /* A target that the stream has not reached yet may still be a Raft member from earlier. The others can
     * evict it only while it is listed as removed. */
    for (size_t i = 0; i < gone.count; i++)
        peer_set_add(&d.removed, gone.ids[i]);
    if (d.peers.count == 0 && a.config.durable_name.len == 0)
        return lead_propose_consumer(w->lead, META_REMOVE_CONSUMER, &a, f);
    const enum meta_op op = mark_consumer_state_lost(&a, w->stream, &d);
    regroup_tidy(&d);
    for (size_t i = 0; i < d.peers.count; i++) /* the targets are the peers if none was left */
        peer_set_remove(&d.removed, d.peers.ids[i]);
    if (a.config.num_replicas != 0 && a.config.num_replicas != (int64_t)s->replicas) {
        a.config.num_replicas = (int64_t)s->replicas;
        a.consumer = SLICE_EMPTY; /* An empty text makes the writer generate the JSON from `config`. */
    }
    a.group = *regroup_done(&d);
    return lead_propose_consumer(w->lead, op, &a, f);
}

bool lead_move_consumers(struct meta_lead *l, const struct stream_assignment *stream, bool carry_out,
                         bool *settled, struct js_failure *f)
{
    const struct asset_group *g = &stream->group;
    const struct asset_stream *s =
        meta_engine_stream(l->ahead, client_info_owner(&stream->client), stream->config.name);
    struct follow w = {.lead = l, .stream = stream};
    w.hold = g->has_desired && !g->desired.scale_down && g->desired.members.count > 0 && !has_arrived(g);
    lead_stream_target(stream, &w.target);
    *settled = true;
    for (size_t i = s == NULL ? 0 : s->consumers.count; i-- > 0;) {
        const struct asset_consumer *c = s->consumers.items[i].value;
        if (c->stopped != NULL)
            continue;
        const struct stand stand = compare_with_stream(&w, c->now);
        *settled = *settled && !c->now->group.has_desired;
        if (is_on_target(&w, &stand))
            continue;
        *settled = false;
        if (carry_out && (stand.lost || !w.hold) && !move_consumer(&w, &stand, f))
            return false;
    }
    return true;
}

/* ---- one server of one consumer ---- */

/* Returns another server of the stream, an online one if possible, or an empty slice if there is none. */
static slice successor(struct placement_state *placement_view, const struct stream_assignment *stream,
                       const struct consumer_config *c, const struct peer_set *stay, slice peer)
{
    struct peer_set all, others = {0};
    lead_stream_target(stream, &all);
    if (consumer_needs_midge(c))
        placement_keep_midge(placement_view, &all);
    for (size_t i = 0; i < all.count; i++) {
        if (!slice_eq(all.ids[i], peer) && !peer_set_has(stay, all.ids[i]))
            peer_set_add(&others, all.ids[i]);
    }
    return placement_pick(placement_view, &others, lead_stream_key(stream));
}

bool lead_replace_in_consumer(struct meta_lead *l, const struct stream_assignment *stream,
                              const struct consumer_assignment *c, slice peer, bool wait, int64_t now,
                              struct js_failure *f)
{
    const struct asset_group *g = &c->group;
    struct consumer_assignment a = *c;
    struct peer_set base = group_target_or_peers(g), stay, gone = {0};
    struct group_builder d;
    peer_set_add(&gone, peer);
    stay = base;
    peer_set_remove(&stay, peer);
    slice next = stay.count < base.count ? successor(&l->placement_view, stream, &c->config, &stay, peer)
                                         : SLICE_EMPTY;
    if (next.len > 0)
        peer_set_add(&stay, next);
    int64_t replicas = lead_consumer_replicas(&stream->config, &c->config);
    if (stay.count == 0 || (int64_t)stay.count < replicas || !regroup_begin(&d, g) ||
        (peer_set_equal(&stay, &base) && !peer_set_has(&d.peers, peer)))
        return js_fail(f, JS_ERR_PEER_REMAP);
    regroup_target(&d, &(struct regroup_target){&stay, g->cluster, g->preferred, now}, &l->placement_view);
    d.group.desired.scale_down = g->has_desired && g->desired.scale_down;
    if (!wait)
        regroup_drop(&d, &gone);
    const enum meta_op op = mark_consumer_state_lost(&a, stream, &d);
    regroup_tidy(&d);
    a.group = *regroup_done(&d);
    return lead_propose_consumer(l, op, &a, f);
}

/* ---- the ephemeral consumers of a server that leaves ---- */

const struct codec_json_strings *meta_homes_of_ephemeral(const struct asset_stream *s,
                                                         const struct asset_consumer *c, slice peer)
{
    const struct consumer_assignment *a = c->now;
    if (a == NULL || s->stopped != NULL || c->stopped != NULL || a->config.durable_name.len > 0 ||
        !asset_group_has(&a->group, peer) || group_target(&a->group)->count != 1)
        return NULL;
    return !s->now->group.has_desired ? &s->now->group.peers
           : a->group.has_desired     ? &a->group.desired.peers
                                      : NULL;
}

static bool move_ephemeral(struct meta_lead *l, struct consumer_assignment a,
                           const struct codec_json_strings *homes, int64_t now, struct js_failure *f)
{
    struct peer_set able = {0}, home = {0};
    struct group_builder d;
    for (size_t i = 0; i < homes->count; i++) {
        const struct placement_member *m = placement_member(&l->placement_view, homes->items[i]);
        if (m != NULL && js_peer_takes_handovers(m->peer) && !asset_group_has(&a.group, homes->items[i]))
            peer_set_add(&able, homes->items[i]);
    }
    if (able.count == 0 || !regroup_begin(&d, &a.group))
        return true;
    peer_set_add(&home, able.ids[placement_random(&l->placement_view, able.count)]);
    regroup_name(&d, 'C', 1, &l->placement_view);
    regroup_target(&d, &(struct regroup_target){&home, a.group.cluster, SLICE_EMPTY, now},
                   &l->placement_view);
    a.group = *regroup_done(&d);
    return lead_propose_consumer(l, META_ASSIGN_CONSUMER, &a, f);
}

static size_t count_moving(const struct meta_lead *l, slice peer)
{
    size_t count = 0;
    for (struct meta_walk w = {.table = l->ahead}; meta_walk_next(&w);) {
        for (size_t i = 0; i < w.stream->consumers.count; i++) {
            const struct asset_consumer *c = w.stream->consumers.items[i].value;
            count += meta_homes_of_ephemeral(w.stream, c, peer) != NULL && c->now->group.has_desired;
        }
    }
    return count;
}

/* A server that has begun to stop since it was chosen would never take the lead. */
static bool target_is_leaving(const struct meta_lead *l, const struct asset_group *g)
{
    const struct placement_member *m = placement_member(&l->placement_view, g->desired.peers.items[0]);
    return m != NULL && !js_peer_takes_handovers(m->peer);
}

/* Each move needs a Raft group for a while. Too many at once would all be unfinished when the server stops.
 */
bool meta_lead_move_ephemerals(struct meta_lead *l, slice peer, meta_may_stay_fn *may_stay, void *ctx,
                               int64_t now, struct js_failure *f)
{
    enum { MOVING_MAX = 100 };
    size_t moving = count_moving(l, peer);
    lead_refresh(l, false);
    for (struct meta_walk w = {.table = l->ahead}; meta_walk_next(&w);) {
        for (size_t i = 0; i < w.stream->consumers.count && moving < MOVING_MAX; i++) {
            const struct asset_consumer *c = w.stream->consumers.items[i].value;
            const struct codec_json_strings *homes = meta_homes_of_ephemeral(w.stream, c, peer);
            bool was_moving = homes != NULL && c->now->group.has_desired;
            if (homes == NULL || (was_moving && !target_is_leaving(l, &c->now->group)) ||
                (may_stay != NULL && may_stay(ctx, w.stream, c->now)))
                continue;
            if (!move_ephemeral(l, *c->now, homes, now, f))
                return false;
            moving += !was_moving && c->now->group.has_desired;
        }
    }
    return true;
}
