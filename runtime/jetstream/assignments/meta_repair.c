/* Replaces servers that leave a stream, and adds servers to streams that have too few. */
#include "base/log.h"
#include "jetstream/assignments/meta_lead_private.h"
#include "store/format/hash.h"

#include <stdio.h>

/* The servers that leave a group, and how they are replaced. */
struct leaving {
    struct peer_set ids;
    bool wait;                   /* The servers stay until the others have the data. */
    bool may_return;             /* The servers remain members of the cluster. */
    bool gives_up;               /* An operator accepts losing data that only these servers have. */
    size_t replicas;             /* The group grows to this size if enough servers are available. */
    const struct peer_set *only; /* The only servers that may be added, or NULL for any. */
    int64_t now;
};

/* During a scale-down the targets are the servers among which the leader has yet to choose. */
static bool lacks_peers(const struct stream_config *c, const struct group_builder *d)
{
    return d->desired.count < (size_t)(c->num_replicas < 1 ? 1 : c->num_replicas);
}

/* Chooses as many servers as possible, up to `most`, with those of `stay` first. If placement fails, returns
 * false with `*out` set to `stay`. */
static bool choose(struct meta_lead *l, const struct stream_assignment *a, const struct leaving *w,
                   const struct peer_set *stay, const struct peer_set *excluded, size_t most, slice cluster,
                   struct peer_set *out)
{
    struct peer_set avoid = w->ids;
    struct placement_refusal why = {0};
    for (size_t i = 0; i < excluded->count; i++)
        peer_set_add(&avoid, excluded->ids[i]);
    for (size_t n = most;; n--) {
        const struct placement_request request = {
            .replicas = n,
            .cluster = cluster,
            .config = &a->config,
            .keep = stay,
            .avoid = &avoid,
            .only = w->only,
            .bytes = lead_bytes_of(l, client_info_owner(&a->client), &a->config),
            .must_fit = w->wait, /* For a lost replica, any server is better than none. */
            .needs_midge = lead_needs_midge(l, client_info_owner(&a->client), a->config.name)};
        if (placement_choose(&l->placement_view, &request, out, &why))
            return true;
        if (n <= stay->count + 1)
            break;
    }
    *out = *stay;
    return false;
}

/* Whether the replicas with a group's data are on servers that stay or that leave, and whether those are
 * online. */
struct copies {
    bool stays, stays_online, leaves, leaves_online;
};

static struct copies locate_replicas(const struct placement_state *placement_view,
                                     const struct asset_group *g, const struct peer_set *leaving)
{
    const struct codec_json_strings *holders =
        g->has_desired && g->desired.members.count > 0 ? &g->desired.members : &g->peers;
    struct copies c = {.stays = false};
    for (size_t i = 0; i < holders->count; i++) {
        bool online = placement_online(placement_view, holders->items[i]);
        bool leaves = peer_set_has(leaving, holders->items[i]);
        c.stays |= !leaves;
        c.stays_online |= !leaves && online;
        c.leaves |= leaves;
        c.leaves_online |= leaves && online;
    }
    return c;
}

/* Returns whether dropping the servers at once would leave the messages only on servers that are down
 * although one of the dropped ones is up, or nowhere although they can return. */
static bool has_last_replica(const struct placement_state *placement_view, struct group_builder *d,
                             const struct leaving *w)
{
    const struct copies c = locate_replicas(placement_view, regroup_done(d), &w->ids);
    return (c.leaves_online && !c.stays_online) || (!c.stays && w->may_return);
}

/* Works like has_last_replica for the state of a durable consumer. A consumer that is configured with a
 * single replica does not wait for a server that is down: it starts again on another server. */
static bool takes_last_state(const struct meta_lead *l, const struct consumer_assignment *a,
                             const struct peer_set *leaving)
{
    const struct copies c = locate_replicas(&l->placement_view, &a->group, leaving);
    return a->config.durable_name.len > 0 &&
           ((c.leaves_online && !c.stays_online) || (!c.stays && a->config.num_replicas != 1));
}

static bool has_last_state(const struct meta_lead *l, const struct asset_stream *s,
                           const struct peer_set *leaving)
{
    for (size_t i = 0; i < s->consumers.count; i++) {
        const struct asset_consumer *consumer = s->consumers.items[i].value;
        if (consumer->stopped == NULL && takes_last_state(l, consumer->now, leaving))
            return true;
    }
    return false;
}

/* Returns whether the server can hand over an ephemeral consumer that would end with its replica. A replica
 * that is already leaving may be stuck, so a repeated request drops it. */
static bool can_hand_over_ephemeral(const struct meta_lead *l, const struct asset_stream *s, slice peer)
{
    const struct placement_member *m = placement_member(&l->placement_view, peer);
    const struct peer_set target = group_target_or_peers(&s->now->group);
    if (m == NULL || !js_peer_takes_handovers(m->peer) || !peer_set_has(&target, peer))
        return false;
    for (size_t i = 0; i < s->consumers.count; i++) {
        const struct asset_consumer *c = s->consumers.items[i].value;
        if (c->stopped == NULL && c->now->config.durable_name.len == 0 &&
            group_target(&c->now->group)->count == 1 && group_touches(&c->now->group, peer))
            return true;
    }
    return false;
}

/* Returns whether a file stream has all its copies on servers that have left the cluster. It then keeps its
 * assignment, so that it stays offline until one of them returns. */
static bool is_only_on_removed_servers(const struct meta_lead *l, const struct stream_assignment *a,
                                       const struct leaving *w)
{
    const struct copies c = locate_replicas(&l->placement_view, &a->group, &w->ids);
    return a->config.storage == STORE_FILE && !w->wait && !w->may_return && !w->gives_up && c.leaves &&
           !c.stays;
}

/* Builds the stream's group without the leaving servers. Returns false if nothing would change, if no server
 * would be left, or if only removed servers have the stream's data. */
static bool build_replacement_group(struct meta_lead *l, const struct stream_assignment *a,
                                    const struct leaving *w, struct group_builder *d)
{
    const struct asset_group *g = &a->group;
    struct peer_set base = group_target_or_peers(g), stay = base, excluded = {0}, next;
    slice cluster = g->has_desired ? g->desired.cluster : g->cluster;
    if (is_only_on_removed_servers(l, a, w) || !regroup_begin(d, g))
        return false;
    for (size_t i = 0; i < w->ids.count; i++)
        peer_set_remove(&stay, w->ids.ids[i]);
    for (size_t i = 0; i < d->excluded.count; i++) {
        if (placement_member(&l->placement_view, d->excluded.ids[i]) != NULL)
            peer_set_add(&excluded, d->excluded.ids[i]);
    }
    choose(l, a, w, &stay, &excluded, base.count > w->replicas ? base.count : w->replicas, cluster, &next);
    bool scale_down = g->has_desired && g->desired.scale_down;
    regroup_target(d, &(struct regroup_target){&next, cluster, g->preferred, w->now}, &l->placement_view);
    d->group.desired.scale_down = scale_down;
    if (lead_is_legacy_move(a)) {
        d->group.desired.move = true;
        d->members.count = (size_t)a->config.num_replicas;
    }
    /* Otherwise the servers leave after others have the data. */
    if (!w->wait && !has_last_replica(&l->placement_view, d, w))
        regroup_drop(d, &w->ids);
    if (d->desired.count == 0)
        return false;
    struct peer_set there = peer_set_of(&g->peers);
    if (peer_set_equal(&there, &d->peers) && peer_set_equal(&base, &d->desired))
        return false;
    if (d->peers.count == 0)
        d->group.cluster = d->group.desired.cluster;
    regroup_tidy(d);
    d->excluded = excluded;
    if (!lacks_peers(&a->config, d))
        d->excluded.count = 0;
    return true;
}

static bool propose(struct meta_lead *l, const struct stream_assignment *old, struct group_builder *d,
                    struct js_failure *f)
{
    struct stream_assignment a = *old;
    a.restore_state = SLICE_EMPTY; /* The restore state applies only to the first assignment. */
    a.group = *regroup_done(d);
    return lead_propose_stream(l, META_ASSIGN_STREAM, &a, f);
}

/* Proposes the stream's new group and moves its consumers, which can only run on servers of the stream. */
static bool propose_with_consumers(struct meta_lead *l, const struct stream_assignment *old,
                                   struct group_builder *d, struct js_failure *f)
{
    struct stream_assignment *kept = stream_assignment_ref((struct stream_assignment *)(uintptr_t)old);
    bool settled, ok = propose(l, old, d, f);
    if (ok) {
        const struct asset_stream *s =
            meta_engine_stream(l->ahead, client_info_owner(&kept->client), kept->config.name);
        ok = lead_move_consumers(l, s->now, true, &settled, f);
    }
    stream_assignment_free(kept);
    return ok;
}

/* ---- one stream ---- */

/* Returns the ID of the group's server that `peer` identifies by name or by ID, or an empty slice. An ID is
 * the hash of the name. */
static slice id_in(const struct asset_group *g, slice peer, char hashed[8])
{
    hash_name8(peer, hashed);
    slice by_name = slice_make(hashed, 8);
    return group_touches(g, by_name) ? by_name : group_touches(g, peer) ? peer : SLICE_EMPTY;
}

static bool replace_in_stream(struct meta_lead *l, const struct asset_stream *s, slice peer, bool wait,
                              int64_t now, struct js_failure *f)
{
    const struct stream_assignment *a = s->now;
    struct leaving w = {.may_return = true, .now = now};
    struct group_builder d;
    peer_set_add(&w.ids, peer);
    w.wait = wait || has_last_state(l, s, &w.ids) || can_hand_over_ephemeral(l, s, peer);
    if (!build_replacement_group(l, a, &w, &d) || lacks_peers(&a->config, &d))
        return js_fail(f, JS_ERR_PEER_REMAP);
    return w.wait ? propose(l, a, &d, f) : propose_with_consumers(l, a, &d, f);
}

bool meta_lead_replace_peer(struct meta_lead *l, const struct meta_request *req, slice stream, slice consumer,
                            slice peer, bool wait, struct js_failure *f)
{
    const struct asset_stream *s = meta_engine_stream(l->ahead, client_info_owner(req->client), stream);
    const struct consumer_assignment *c =
        s == NULL || consumer.len == 0 ? NULL : meta_engine_consumer(s, consumer);
    char hashed[8];
    if (s == NULL)
        return js_fail(f, JS_ERR_STREAM_NOT_FOUND);
    if (consumer.len > 0 && c == NULL)
        return js_fail(f, JS_ERR_CONSUMER_NOT_FOUND);
    slice id = id_in(c != NULL ? &c->group : &s->now->group, peer, hashed);
    if (id.len == 0)
        return js_fail(f, JS_ERR_CLUSTER_PEER_NOT_MEMBER);
    lead_refresh(l, true);
    if (c == NULL)
        return replace_in_stream(l, s, id, wait, req->now, f);
    struct peer_set leaving = {0};
    peer_set_add(&leaving, id);
    bool hands_over = !c->group.has_desired && c->group.peers.count == 1 && can_hand_over_ephemeral(l, s, id);
    return lead_replace_in_consumer(l, s->now, c, id, wait || hands_over || takes_last_state(l, c, &leaving),
                                    req->now, f);
}

/* ---- all streams ---- */

typedef bool (*stream_fn)(struct meta_lead *, const struct asset_stream *, const struct leaving *,
                          struct js_failure *);

/* Calls `fn` for each stream that is not stopped, until it fails. The walk is safe because these proposals
 * remove no stream. */
static bool each_stream(struct meta_lead *l, stream_fn fn, const struct leaving *w, struct js_failure *f)
{
    for (struct meta_walk at = {.table = l->ahead}; meta_walk_next(&at);) {
        if (at.stream->stopped == NULL && !fn(l, at.stream, w, f))
            return false;
    }
    return true;
}

/* Adds the stream's bytes to its new servers, so that the next stream of the walk finds less room there. */
static void count_arrival(struct meta_lead *l, const struct asset_stream *s, const struct group_builder *d)
{
    uint64_t bytes = lead_bytes_of(l, s->account, &s->now->config);
    for (size_t i = 0; i < l->placement_view.count; i++) {
        struct placement_member *m = &l->placement_view.members[i];
        if (peer_set_has(&d->desired, placement_id(m)) && !group_touches(&s->now->group, placement_id(m)))
            *(s->now->config.storage == STORE_MEMORY ? &m->held_memory : &m->held_storage) += bytes;
    }
}

static bool leave(struct meta_lead *l, const struct asset_stream *s, const struct leaving *w,
                  struct js_failure *f)
{
    struct group_builder d;
    if (!group_touches(&s->now->group, w->ids.ids[0]) || !build_replacement_group(l, s->now, w, &d))
        return true;
    count_arrival(l, s, &d);
    if (!w->wait)
        return propose_with_consumers(l, s->now, &d, f);
    /* Exclude the server, so that the next repair does not add it again. */
    if (lacks_peers(&s->now->config, &d))
        peer_set_add(&d.excluded, w->ids.ids[0]);
    return propose(l, s->now, &d, f);
}

bool meta_lead_leave_server(struct meta_lead *l, slice peer, bool wait, int64_t now, struct js_failure *f)
{
    struct leaving w = {.wait = wait, .now = now};
    peer_set_add(&w.ids, peer);
    lead_refresh(l, true);
    return each_stream(l, leave, &w, f);
}

bool meta_lead_abandon_server_data(struct meta_lead *l, slice peer, int64_t now, struct js_failure *f)
{
    struct leaving w = {.gives_up = true, .now = now};
    peer_set_add(&w.ids, peer);
    lead_refresh(l, true);
    return each_stream(l, leave, &w, f);
}

/* Appends a name to the failure's list. Returns false when the list is full. */
static bool list_asset(struct js_failure *f, const struct stream_assignment *a, slice consumer)
{
    static const char more[] = " and more";
    size_t at = strlen(f->text), room = sizeof f->text - sizeof more - at;
    slice account = client_info_owner(&a->client);
    int len =
        snprintf(f->text + at, room, "%s %.*s > %.*s%s%.*s", f->error == JS_OK ? "" : ",", LOG_SLICE(account),
                 LOG_SLICE(a->config.name), consumer.len > 0 ? " > " : "", LOG_SLICE(consumer));
    f->error = JS_ERR_PEER_REMAP;
    if ((size_t)len < room)
        return true;
    memcpy(f->text + at, more, sizeof more);
    return false;
}

static bool loses_only_replica(const struct meta_lead *l, const struct asset_group *g,
                               const struct leaving *w)
{
    const struct copies c = locate_replicas(&l->placement_view, g, &w->ids);
    return c.leaves && !c.stays;
}

static bool list_only_replicas(struct meta_lead *l, const struct asset_stream *s, const struct leaving *w,
                               struct js_failure *f)
{
    if (loses_only_replica(l, &s->now->group, w))
        return list_asset(f, s->now, SLICE_EMPTY);
    for (size_t i = 0; i < s->consumers.count; i++) {
        const struct asset_consumer *c = s->consumers.items[i].value;
        if (c->stopped == NULL && c->now->config.durable_name.len > 0 &&
            loses_only_replica(l, &c->now->group, w) && !list_asset(f, s->now, c->now->name))
            return false;
    }
    return true;
}

static bool list_unreplaced(struct meta_lead *l, const struct asset_stream *s, const struct leaving *w,
                            struct js_failure *f)
{
    const struct peer_set target = group_target_or_peers(&s->now->group);
    struct group_builder d;
    if (!peer_set_has(&target, w->ids.ids[0]))
        return true;
    if (!build_replacement_group(l, s->now, w, &d) ||
        (d.desired.count < target.count && lacks_peers(&s->now->config, &d)))
        return list_asset(f, s->now, SLICE_EMPTY);
    count_arrival(l, s, &d);
    return true;
}

bool meta_lead_check_leave(struct meta_lead *l, slice peer, bool wait, struct js_failure *f)
{
    struct leaving w = {.wait = wait};
    struct js_failure list = {.error = JS_OK};
    snprintf(list.text, sizeof list.text, "%s",
             wait ? "no other server of its cluster can take" : "it has the only copy of");
    peer_set_add(&w.ids, peer);
    lead_refresh(l, true);
    each_stream(l, wait ? list_unreplaced : list_only_replicas, &w, &list);
    if (list.error != JS_OK)
        *f = list;
    return list.error == JS_OK;
}

/* Returns the group's servers that are not members of the meta group. */
static struct peer_set peers_outside_meta_group(const struct placement_state *s, const struct asset_group *g)
{
    struct peer_set all = peer_set_of(&g->peers), out = {0};
    peer_set_add_all(&all, &g->desired.peers);
    for (size_t i = 0; i < all.count; i++) {
        if (placement_member(s, all.ids[i]) == NULL)
            peer_set_add(&out, all.ids[i]);
    }
    return out;
}

bool meta_lead_stream_awaits_removed_server(struct meta_lead *l, const struct stream_assignment *a)
{
    const struct leaving w = {.ids = peers_outside_meta_group(lead_refresh(l, false), &a->group)};
    return is_only_on_removed_servers(l, a, &w);
}

bool meta_lead_recreate_stream_empty(struct meta_lead *l, const struct stream_assignment *a, int64_t now,
                                     struct js_failure *f)
{
    const struct leaving w = {
        .ids = peers_outside_meta_group(lead_refresh(l, true), &a->group), .gives_up = true, .now = now};
    struct group_builder d;
    return build_replacement_group(l, a, &w, &d) ? propose_with_consumers(l, a, &d, f)
                                                 : js_fail(f, JS_ERR_PEER_REMAP);
}

static bool repair(struct meta_lead *l, const struct asset_stream *s, const struct leaving *how,
                   struct js_failure *f)
{
    struct leaving w = *how;
    struct peer_set target;
    struct group_builder d;
    bool settled;
    lead_stream_target(s->now, &target);
    w.ids = peers_outside_meta_group(&l->placement_view, &s->now->group);
    w.replicas = s->now->config.num_replicas < 1 ? 1 : (size_t)s->now->config.num_replicas;
    bool wrong = w.ids.count > 0 || target.count < w.replicas;
    if (wrong && build_replacement_group(l, s->now, &w, &d) && !propose(l, s->now, &d, f))
        return false;
    return lead_move_consumers(l, s->now, true, &settled, f);
}

bool meta_lead_repair(struct meta_lead *l, const struct peer_set *joined, int64_t now, struct js_failure *f)
{
    const struct leaving w = {.only = joined, .now = now};
    const struct placement_state *placement_view = lead_refresh(l, true);
    bool any = joined == NULL;
    for (size_t i = 0; i < placement_view->count; i++)
        any = any || peer_set_has(joined, placement_id(&placement_view->members[i]));
    /* There is nothing to do if no server of `joined` is in the meta group yet. */
    return !any || each_stream(l, repair, &w, f);
}
