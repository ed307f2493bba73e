/* The meta leader's engine: its proposals, and the placement and deletion of streams and consumers. */
#include "jetstream/assignments/meta_lead_private.h"
#include "base/must.h"
#include "jetstream/config/document.h"

#include <assert.h>
#include <stdlib.h>

/* ---- lifecycle ---- */

struct meta_lead *meta_lead_new(const struct meta_lead_options *options)
{
    struct meta_lead *l = must_calloc(1, sizeof(*l));
    l->options = *options;
    l->ahead = meta_engine_fork(options->table, &options->follow);
    return l;
}

void meta_lead_free(struct meta_lead *l)
{
    if (l == NULL)
        return;
    meta_engine_free(l->ahead);
    free(l);
}

const struct meta_engine *meta_lead_table(const struct meta_lead *l)
{
    return l->ahead;
}

/* ---- proposals ---- */

bool meta_entry_fits(size_t size, size_t json, bool has_older_member, struct js_failure *f)
{
    size_t limit = has_older_member ? META_ENTRY_OLDER_MAX : META_ENTRY_MAX;
    if (json > limit)
        return js_fail_text(f, JS_ERR_RAFT_GENERAL,
                            "too large to replicate: its JSON has %zu bytes, and the limit is %zu%s", json,
                            limit, has_older_member ? " until all servers are upgraded" : "");
    return size <= RAFT_DATA_MAX ||
           js_fail_text(f, JS_ERR_RAFT_GENERAL,
                        "too large to replicate: its Raft entry has %zu bytes, and the limit is %u", size,
                        RAFT_DATA_MAX);
}

static bool has_older_member(const struct placement_state *s)
{
    for (size_t i = 0; i < s->count; i++) {
        if (s->members[i].peer == NULL || !s->members[i].peer->is_midge)
            return true;
    }
    return false;
}

/* Every proposal passes here, so none reaches the log that a member could not read. `json` is the size before
 * the compression, or 0. The caller of a compressed entry has called lead_refresh. */
static bool propose(struct meta_lead *l, struct codec_out *entry, size_t json, struct js_failure *f)
{
    bool ok = (codec_out_ok(entry) || js_fail(f, JS_ERR_INSUFFICIENT_RESOURCES)) &&
              meta_entry_fits(entry->len, json, json > 0 && has_older_member(&l->placement_view), f) &&
              (l->options.propose(l->options.ctx, codec_out_slice(entry)) ||
               js_fail(f, JS_ERR_INSUFFICIENT_RESOURCES));
    if (ok && !(ok = meta_engine_apply(l->ahead, codec_out_slice(entry), f)) && l->options.failed != NULL)
        l->options.failed(l->options.ctx);
    free(entry->ptr);
    return ok;
}

/* Makes an interest stream use limits retention during a reconfiguration, by noting its real retention in
 * `desired.origin`. A Go server would otherwise drop its messages while its consumers are being moved. */
static void suspend_interest_retention(struct stream_assignment *a)
{
    struct group_desired *d = &a->group.desired;
    if (a->config.retention != RETENTION_INTEREST || !a->group.has_desired ||
        (d->has_origin && d->origin.has_retention))
        return;
    if (!d->has_origin) /* A repair cannot be rolled back, so a cancellation keeps its target. */
        d->origin = (struct group_origin){.peers = d->peers,
                                          .cluster = d->cluster,
                                          .replicas = a->config.num_replicas,
                                          .placement = a->config.placement,
                                          .has_placement = a->config.has_placement};
    d->has_origin = d->origin.has_retention = true;
    d->origin.retention = RETENTION_INTEREST;
}

bool lead_propose_stream(struct meta_lead *l, enum meta_op op, const struct stream_assignment *a,
                         struct js_failure *f)
{
    struct codec_out entry = js_out();
    struct stream_assignment held = *a;
    suspend_interest_retention(&held);
    stream_assignment_write(&entry, op, &held);
    return propose(l, &entry, 0, f);
}

bool lead_propose_consumer(struct meta_lead *l, enum meta_op op, const struct consumer_assignment *a,
                           struct js_failure *f)
{
    struct codec_out entry = js_out();
    size_t json = consumer_assignment_write(&entry, op, a);
    return propose(l, &entry, json, f);
}

slice lead_sync(struct meta_lead *l, char to[LEAD_SYNC_LEN])
{
    static const char prefix[] = "$JSC.SYNC.";
    memcpy(to, prefix, sizeof(prefix) - 1);
    regroup_random_text(&l->placement_view, to + sizeof(prefix) - 1, LEAD_SYNC_LEN - (sizeof(prefix) - 1));
    return slice_make(to, LEAD_SYNC_LEN);
}

struct stream_assignment lead_assignment_for(const struct meta_request *req)
{
    return (struct stream_assignment){.client = *req->client,
                                      .has_client = true,
                                      .created = js_time_at(req->now),
                                      .subject = req->subject,
                                      .reply = req->reply,
                                      .has_group = true};
}

/* ---- where a stream goes ---- */

/* Lists in `out` the clusters for a stream whose placement names none: the client's cluster, then its
 * alternates, which only a Go server sends. Without alternates, all other clusters follow if the placement
 * has tags or the client's cluster has no JetStream. */
static void list_candidate_clusters(const struct placement_state *placement_view,
                                    const struct client_info *client, bool has_tags, struct peer_set *out)
{
    struct peer_set all = {0};
    for (size_t i = 0; i < placement_view->count; i++) {
        const struct js_peer *p = placement_view->members[i].peer;
        if (p != NULL && p->cluster.len > 0)
            peer_set_add(&all, p->cluster);
    }
    peer_set_add(out, client->cluster);
    peer_set_add_all(out, &client->alternates);
    const bool uses_any = client->alternates.count == 0 && (has_tags || !peer_set_has(&all, client->cluster));
    for (size_t i = 0; uses_any && i < all.count; i++)
        peer_set_add(out, all.ids[i]);
}

/* Uses the cluster of the stream's placement if it names one. Otherwise it tries the request's `home`, the
 * client's cluster, and then the nearest others. */
bool lead_place_stream(struct meta_lead *l, const struct meta_request *req, const struct stream_config *c,
                       const struct stream_assignment *old, uint64_t bytes, struct group_builder *d,
                       struct js_failure *f)
{
    struct placement_state *placement_view = &l->placement_view;
    const struct client_info *client = req->client;
    bool fixed = c->has_placement && c->placement.cluster.len > 0;
    struct peer_set clusters = {0}, holders = {0};
    struct placement_refusal why = {0};
    struct asset_count has[PEER_SET_MAX];
    struct placement_request request = {.replicas = c->num_replicas < 1 ? 1 : (size_t)c->num_replicas,
                                        .config = c,
                                        .ha_cost = lead_ha_cost(l, client_info_owner(client), c),
                                        .needs_midge =
                                            lead_needs_midge(l, client_info_owner(client), c->name),
                                        .bytes = bytes,
                                        .must_fit = old != NULL || req->may_wait,
                                        .holders = &holders,
                                        .has = has,
                                        .has_count = old == NULL ? 0 : lead_ha_of_stream(l, old, has)};
    *d = (struct group_builder){.group = {.store = c->storage}};
    if (old != NULL)
        peer_set_add_all(&holders, &old->group.peers);
    if (!fixed && req->home.len > 0)
        peer_set_add(&clusters, req->home);
    if (fixed)
        peer_set_add(&clusters, c->placement.cluster);
    else
        list_candidate_clusters(placement_view, client, c->has_placement && c->placement.tags.count > 0,
                                &clusters);
    for (size_t i = 0; i < clusters.count && !(why.is_provisional && req->may_wait); i++) {
        request.cluster = clusters.ids[i];
        if (!placement_choose(placement_view, &request, &d->peers, &why))
            continue;
        d->group.cluster = request.cluster;
        d->group.preferred = placement_pick(placement_view, &d->peers, JS_NO_STREAM);
        regroup_name(d, 'S', d->peers.count, placement_view);
        return true;
    }
    return placement_refuse(&why, c, f);
}

/* ---- streams ---- */

/* Repeats the existing assignment for a second create request. The stream stays on its servers, and that
 * request also gets a reply. */
static bool create_again(struct meta_lead *l, const struct meta_request *req,
                         const struct stream_assignment *old, struct js_failure *f)
{
    struct stream_assignment a = lead_assignment_for(req);
    a.created = old->created;
    a.stream = old->stream;
    a.group = old->group;
    a.sync = old->sync;
    return lead_propose_stream(l, META_ASSIGN_STREAM, &a, f);
}

/* Lets only the server that gets the backup lead first. That server should be current, because one that is
 * still catching up after its start takes the restore for an old one. */
static void choose_receiver(struct placement_state *s, struct group_builder *b)
{
    b->group.scale_up = true;
    for (size_t i = 0; i < b->peers.count && !placement_member(s, b->group.preferred)->caught_up; i++) {
        const struct placement_member *m = placement_member(s, b->peers.ids[i]);
        if (js_peer_can_serve(m->peer, JS_NO_STREAM) && m->caught_up)
            b->group.preferred = b->peers.ids[i];
    }
}

bool meta_lead_create_stream(struct meta_lead *l, const struct meta_request *req,
                             const struct stream_config *c, slice restore, struct js_failure *f)
{
    const struct asset_stream *there = meta_engine_stream(l->ahead, client_info_owner(req->client), c->name);
    struct stream_assignment a = lead_assignment_for(req);
    struct group_builder builder;
    char sync[LEAD_SYNC_LEN];
    if (there != NULL)
        return create_again(l, req, there->now, f);
    lead_refresh(l, true);
    uint64_t bytes = restore.len > 0 ? lead_bytes_of(l, client_info_owner(req->client), c) : 0;
    if (!lead_place_stream(l, req, c, NULL, bytes, &builder, f))
        return false;
    if (restore.len > 0)
        choose_receiver(&l->placement_view, &builder);
    a.group = *regroup_done(&builder);
    a.sync = lead_sync(l, sync);
    a.restore_state = restore;
    a.config = *c;
    return lead_propose_stream(l, META_ASSIGN_STREAM, &a, f);
}

bool meta_lead_delete_stream(struct meta_lead *l, const struct meta_request *req, slice stream,
                             struct js_failure *f)
{
    const struct asset_stream *s = meta_engine_stream(l->ahead, client_info_owner(req->client), stream);
    struct stream_assignment a = lead_assignment_for(req);
    if (s == NULL)
        return js_fail(f, JS_ERR_STREAM_NOT_FOUND);
    a.created = s->now->created;
    a.stream = s->now->stream;
    a.group = s->now->group;
    return lead_propose_stream(l, META_REMOVE_STREAM, &a, f);
}

/* ---- consumers ---- */

uint64_t lead_stream_key(const struct stream_assignment *s)
{
    return js_stream_key(client_info_owner(&s->client), s->config.name);
}

/* Gets the servers on which a new consumer may be placed. While the stream moves, these are the old servers
 * until a quorum of the new ones has the data, and then the new ones. */
static void servers_for_new_consumer(const struct asset_group *g, struct peer_set *out)
{
    const struct group_desired *d = &g->desired;
    size_t there = 0, ready = 0;
    *out = (struct peer_set){0};
    for (size_t i = 0; i < d->peers.count; i++) {
        there += asset_group_has(g, d->peers.items[i]);
        ready += js_list_has(&d->members, d->peers.items[i]);
    }
    bool settled = !g->has_desired || d->scale_down || d->members.count == 0;
    bool arrived = there == d->peers.count && ready >= d->peers.count / 2 + 1;
    for (size_t i = 0; i < g->peers.count; i++) {
        slice id = g->peers.items[i];
        bool old = !d->move || !d->has_origin || js_list_has(&d->origin.peers, id);
        if (settled || (arrived ? js_list_has(&d->peers, id) : old))
            peer_set_add(out, id);
    }
}

/* Reduces `ids` to `count` random servers. It prefers those that have the stream's data, and among equals
 * those that have caught up. */
static void choose_consumer_servers(struct placement_state *s, const struct asset_group *stream,
                                    struct peer_set *ids, size_t count)
{
    struct peer_set order[4] = {{0}}, chosen = {0};
    while (ids->count > 0) {
        slice id = ids->ids[placement_random(s, ids->count)];
        bool has_data = stream->has_desired && js_list_has(&stream->desired.peers, id) &&
                        js_list_has(&stream->desired.members, id);
        peer_set_add(&order[(has_data ? 0 : 2) + !placement_member(s, id)->caught_up], id);
        peer_set_remove(ids, id);
    }
    for (size_t i = 0; i < 4; i++) {
        for (size_t j = 0; j < order[i].count && chosen.count < count; j++)
            peer_set_add(&chosen, order[i].ids[j]);
    }
    *ids = chosen;
}

bool lead_place_consumer(struct meta_lead *l, const struct stream_assignment *s,
                         const struct consumer_config *c, struct group_builder *d, struct js_failure *f)
{
    struct placement_state *placement_view = &l->placement_view;
    int64_t wanted = consumer_config_replicas(c, &s->config);
    size_t replicas = wanted < 1 ? 1 : (size_t)wanted;
    struct peer_set all, online = {0}, ready = {0};
    *d = (struct group_builder){
        .group = {.store = c->mem_storage ? STORE_MEMORY : s->config.storage, .cluster = s->group.cluster}};
    servers_for_new_consumer(&s->group, &all);
    if (consumer_needs_midge(c)) {
        /* While the stream changes its servers, the consumer may have to follow it to any of them. */
        placement_keep_midge(placement_view, &all);
        if (all.count < replicas || (s->group.has_desired && !lead_is_on_midge(placement_view, &s->group)))
            return placement_refuse_settings(f);
    }
    for (size_t i = 0; i < all.count; i++) {
        if (placement_online(placement_view, all.ids[i]))
            peer_set_add(&online, all.ids[i]);
    }
    bool some = replicas < all.count;
    if (all.count == 0 || replicas > all.count ||
        (size_t)(c->num_replicas < 0 ? 0 : c->num_replicas) > s->group.peers.count ||
        online.count < (some ? replicas : replicas / 2 + 1))
        return js_fail(f, JS_ERR_INSUFFICIENT_RESOURCES);
    placement_prefer_able(placement_view, &online, replicas, lead_stream_key(s));
    if (some)
        choose_consumer_servers(placement_view, &s->group, &online, replicas);
    d->peers = some ? online : all;
    assert(d->peers.count == replicas);
    for (size_t i = 0; i < d->peers.count; i++) {
        const struct codec_json_strings *members = &s->group.desired.members;
        if (!s->group.has_desired || members->count == 0 || js_list_has(members, d->peers.ids[i]))
            peer_set_add(&ready, d->peers.ids[i]);
    }
    d->group.preferred = placement_pick(placement_view, &ready, lead_stream_key(s));
    regroup_name(d, 'C', d->peers.count, placement_view);
    return true;
}

static struct consumer_assignment consumer_assignment_for(const struct meta_request *req, slice stream,
                                                          slice name)
{
    return (struct consumer_assignment){.client = *req->client,
                                        .has_client = true,
                                        .created = js_time_at(req->now),
                                        .name = name,
                                        .stream_name = stream,
                                        .subject = req->subject,
                                        .reply = req->reply,
                                        .has_group = true};
}

/* Returns whether all members support midge.backoff, which a Go server would ignore. A member that has not
 * reported since this server started counts as supporting it, so an outage does not block new consumers. */
static bool do_all_members_support_backoff(const struct placement_state *s)
{
    for (size_t i = 0; i < s->count; i++) {
        const struct js_peer *p = s->members[i].peer;
        if (p != NULL && p->selectable && !p->is_midge)
            return false;
    }
    return true;
}

bool meta_lead_put_consumer(struct meta_lead *l, const struct meta_request *req, slice stream, slice name,
                            const struct consumer_config *c, struct js_failure *f)
{
    const struct asset_stream *s = meta_engine_stream(l->ahead, client_info_owner(req->client), stream);
    struct consumer_assignment a = consumer_assignment_for(req, stream, name);
    struct group_builder builder;
    struct peer_set counted;
    if (s == NULL)
        return js_fail(f, JS_ERR_STREAM_NOT_FOUND);
    const struct consumer_assignment *old = meta_engine_consumer(s, name);
    /* A consumer is placed on its stream's servers whatever their load, so only the limit needs the count. */
    if (lead_refresh(l, false)->max_ha_assets > 0 && lead_consumer_replicas(&s->now->config, c) > 1)
        lead_count_loads(l);
    if (consumer_settings_of(c).backoff.len > 0 &&
        (old == NULL || consumer_settings_of(&old->config).backoff.len == 0) &&
        !do_all_members_support_backoff(&l->placement_view))
        return js_fail_text(f, JS_ERR_CONSUMER_INVALID_POLICY, "%s",
                            "consumer metadata \"midge.backoff\" is unknown to a server of the cluster");
    a.config = *c;
    if (old != NULL)
        return lead_change_consumer(l, s->now, old, &a, f);
    if (!lead_place_consumer(l, s->now, c, &builder, f))
        return false;
    a.group = *regroup_done(&builder);
    lead_ha_peers(s->now, &a, &counted);
    if (lead_exceeds_ha(&l->placement_view, &counted, 1))
        return js_fail(f, JS_ERR_INSUFFICIENT_RESOURCES);
    return lead_propose_consumer(l, META_ASSIGN_CONSUMER, &a, f);
}

bool meta_lead_delete_consumer(struct meta_lead *l, const struct meta_request *req, slice stream, slice name,
                               struct js_failure *f)
{
    const struct asset_stream *s = meta_engine_stream(l->ahead, client_info_owner(req->client), stream);
    const struct consumer_assignment *old = s == NULL ? NULL : meta_engine_consumer(s, name);
    struct consumer_assignment a = consumer_assignment_for(req, stream, name);
    if (old == NULL)
        return js_fail(f, s == NULL ? JS_ERR_STREAM_NOT_FOUND : JS_ERR_CONSUMER_NOT_FOUND);
    a.created = old->created;
    a.consumer = old->consumer;
    a.group = old->group;
    return lead_propose_consumer(l, META_REMOVE_CONSUMER, &a, f);
}
