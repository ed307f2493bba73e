#include "jetstream/node/clustered/clustered_meta.h"

#include "base/must.h"
#include "jetstream/node/clustered/clustered_api.h"
#include "jetstream/node/clustered/clustered_deferred.h"
#include "jetstream/node/clustered/clustered_deleted.h"
#include "jetstream/node/clustered/clustered_holder.h"
#include "jetstream/node/clustered/clustered_leaving.h"
#include "jetstream/node/clustered/clustered_marks.h"
#include "jetstream/node/clustered/clustered_run.h"
#include "jetstream/node/clustered/clustered_sizes.h"
#include "jetstream/node/clustered/clustered_stored.h"
#include "jetstream/node/clustered/clustered_system.h"
#include "jetstream/node/hosted/hosted_stream.h"
#include "raft/rollback.h"

#define SNAPSHOT_EACH (60 * NS_PER_SECOND)
#define RETRY         (15 * NS_PER_SECOND)
#define REBUILD_CHECK (50 * NS_PER_MS)
#define RECOVER       NS_PER_SECOND /* The delay before `recover` runs after an allocation failure. */

const struct meta_engine *js_clustered_table(const struct js_clustered *c)
{
    return c->lead != NULL ? meta_lead_table(c->lead) : c->table;
}

/* ---- snapshots ---- */

static void on_snapshot_timer(void *ctx);

/* The periodic snapshot goes through the storage, because the API loop also watches for a disk that hangs. */
enum save_mode { SAVE_IN_BACKGROUND, SAVE_NOW, SAVE_FORCED };

static void save_table(struct js_clustered *c, enum save_mode mode)
{
    struct raft_group *g = js_cluster_meta(c->node->cluster);
    struct net_loop *l = c->node->api_loop;
    uint8_t *block;
    size_t len;
    enum raft_rc rc = RAFT_NO_MEMORY;
    if (g == NULL || !c->settled || c->failed || c->rebuilt != NULL)
        return;
    int64_t began = env_mono_ns(l->env);
    js_deleted_save(c);
    /* No snapshot is taken while a stream's marker file is not durable, because a restart must then derive
     * that marker from the log again. */
    if (!stream_marks_at_risk(c->node->stream_marks) && meta_engine_save(c->table, &block, &len)) {
        slice state = slice_make(block, len);
        rc = mode == SAVE_IN_BACKGROUND ? raft_node_snapshot_soon(raft_group_node(g), state)
                                        : js_group_snapshot(g, state, mode == SAVE_FORCED);
        free(block);
    }
    if (rc == RAFT_OK)
        js_cluster_note_snapshot(c->node->cluster, env_mono_ns(l->env) - began);
    /* RAFT_NO_SNAPSHOT means that no entry is new since the last snapshot. */
    bool ok = rc == RAFT_OK || rc == RAFT_NO_SNAPSHOT;
    /* The storage does not report a failed background save, so the count stays, and the next period checks
     * again. */
    if (rc == RAFT_NO_SNAPSHOT || (rc == RAFT_OK && mode != SAVE_IN_BACKGROUND))
        c->log->entries = 0;
    net_arm(l, &c->log->snapshot, l->now + (ok ? SNAPSHOT_EACH : RETRY), on_snapshot_timer, c);
}

/* Returns whether the log has passed the configured size for a snapshot. */
static bool log_needs_snapshot(const struct js_clustered *c)
{
    int64_t entries = atomic_load(&c->node->meta_entries), bytes = atomic_load(&c->node->meta_bytes);
    const struct raft_group *g = js_cluster_meta(c->node->cluster);
    if (g == NULL || (entries <= 0 && bytes <= 0))
        return true;
    const struct raft_status s = js_group_state(g);
    return s.snapshot_index == 0 || (entries > 0 && s.pindex - s.snapshot_index > (uint64_t)entries) ||
           (bytes > 0 && s.log_bytes > (uint64_t)bytes);
}

static void on_snapshot_timer(void *ctx)
{
    struct js_clustered *c = ctx;
    if (c->log->entries > 0 && log_needs_snapshot(c))
        save_table(c, SAVE_IN_BACKGROUND);
    else
        js_node_arm(c->node, &c->log->snapshot, SNAPSHOT_EACH, on_snapshot_timer, c);
}

/* ---- the leader's view ---- */

static void fill_placement_state(void *ctx, struct placement_state *out)
{
    struct js_clustered *c = ctx;
    struct raft_group *g = js_cluster_meta(c->node->cluster);
    const struct js_peers *peers = js_cluster_peers(c->node->cluster);
    *out = (struct placement_state){.members = c->log->members,
                                    .unique_tag = c->node->options.clustering.unique_tag,
                                    .max_ha_assets = atomic_load(&c->node->max_ha_assets)};
    const struct raft_status s = js_group_state(g);
    for (uint32_t i = 0; i < s.peers.count && out->count < RAFT_PEERS_MAX; i++) {
        struct placement_member *m = &c->log->members[out->count];
        struct raft_peer_status at;
        *m = (struct placement_member){.peer = js_peers_find(peers, s.peers.ids[i]),
                                       .caught_up = s.peers.ids[i] == js_cluster_self(c->node->cluster)};
        raft_id_text(s.peers.ids[i], m->text);
        for (size_t j = 0; raft_peer_at(raft_node_raft(raft_group_node(g)), j, &at); j++)
            m->caught_up |= at.id == s.peers.ids[i] && at.caught_up;
        out->count++;
    }
    env_random(c->node->options.env, &out->seed, sizeof(out->seed));
}

static bool propose(void *ctx, slice entry)
{
    struct js_clustered *c = ctx;
    bool queued = !c->failed && raft_group_propose(js_cluster_meta(c->node->cluster), entry);
    c->log->proposed += queued;
    return queued;
}

/* Records the online servers on which streams may be placed, and adds to `joined` those that the previous
 * call did not record. */
static void find_joined_servers(struct js_clustered *c, struct peer_set *joined)
{
    const struct js_peers *peers = js_cluster_peers(c->node->cluster);
    raft_id now[PEER_SET_MAX] = {0};
    size_t count = 0;
    const struct raft_status s = js_group_state(js_cluster_meta(c->node->cluster));
    for (uint32_t i = 0; i < s.peers.count && count < PEER_SET_MAX; i++) {
        const struct js_peer *p = js_peers_find(peers, s.peers.ids[i]);
        size_t at = 0;
        if (p == NULL || !p->selectable || !p->online)
            continue;
        while (at < c->log->met_count && c->log->met[at] != p->id)
            at++;
        if (at == c->log->met_count)
            peer_set_add(joined, slice_make(&p->id, sizeof p->id));
        now[count++] = p->id;
    }
    memcpy(c->log->met, now, count * sizeof *now);
    c->log->met_count = count;
}

void js_clustered_use_new_servers(struct js_clustered *c)
{
    JS_ASSERT_API_LOOP(c->node);
    struct peer_set joined = {0};
    struct js_failure why = {0};
    if (c->lead == NULL)
        return;
    find_joined_servers(c, &joined);
    if (joined.count > 0 && (!meta_lead_rename_clusters(c->lead, &why) ||
                             !meta_lead_repair(c->lead, &joined, js_node_wall(c->node), &why)))
        log_err(c->node->options.log, "JetStream cluster leader: %s", why.text);
}

static void lead_failed(void *ctx)
{
    js_clustered_out_of_memory(ctx);
}

static void become_meta_leader(struct js_clustered *c)
{
    const struct meta_lead_options o = {.table = c->table,
                                        .ctx = c,
                                        .look = fill_placement_state,
                                        .bytes_of = js_sizes_get,
                                        .propose = propose,
                                        .failed = lead_failed,
                                        .follow = {c, js_clustered_update_view, NULL}};
    struct js_failure why = {0};
    meta_lead_free(c->lead);
    c->lead = meta_lead_new(&o);
    c->log->led_since = c->node->api_loop->now;
    served_repeat(&c->api->served, c->log->led_since);
    c->log->committed = c->log->proposed;
    if (!meta_lead_rename_clusters(c->lead, &why) ||
        !meta_lead_repair(c->lead, NULL, js_node_wall(c->node), &why))
        log_err(c->node->options.log, "out of memory to lead the JetStream cluster");
    find_joined_servers(c, &(struct peer_set){0});
    if (log_needs_snapshot(c))
        save_table(c, SAVE_NOW);
    leader_wait_serve(&c->api->for_lead);
    handover_wake(&c->handover);
}

/* Drops the leader's state, and takes its uncommitted proposals out of the view. */
static void follow(struct js_clustered *c)
{
    if (c->lead == NULL)
        return;
    meta_lead_free(c->lead);
    c->lead = NULL;
    js_clustered_rebuild_view(c, c->table);
    js_clustered_wake_deferred(c);
}

/* ---- the group ---- */

/* A Raft notification that is handled in a later turn, because the group's callbacks must not call the
 * group. */
struct queued_note {
    struct net_task post; /* Must be the first member. */
    struct js_clustered *clustered;
    enum raft_note note;
    raft_id peer;
    /* The table was current when the notification was queued. It is recorded because the table can become
     * current before this task runs. */
    bool was_current;
};

static void resign(void *ctx);

/* Handles a Raft notification of the meta group that queue_note has postponed, and frees it. */
static void run_note(struct net_task *t, struct net_loop *)
{
    struct queued_note *n = (struct queued_note *)t;
    struct js_clustered *c = n->clustered;
    if (js_cluster_meta(c->node->cluster) != NULL && !c->ended) {
        const struct raft_status s = js_group_state(js_cluster_meta(c->node->cluster));
        if (n->note == RAFT_NOTE_LEADER && s.leading && c->failed)
            resign(c);
        else if (n->note == RAFT_NOTE_LEADER && s.leading && c->settled && c->rebuilt == NULL)
            become_meta_leader(c);
        if (n->note == RAFT_NOTE_CAUGHT_UP || n->note == RAFT_NOTE_MEMBERS) {
            save_table(c, SAVE_FORCED);
            js_clustered_members_changed(c);
            js_clustered_wake_deferred(c);
        }
        if (n->note == RAFT_NOTE_REMOVED)
            js_clustered_server_removed(c, n->peer, n->was_current);
        if (n->note == RAFT_NOTE_NOT_LEADER) {
            js_clustered_server_removed(c, 0, n->was_current);
            js_leaving_on_new_leader(c);
        }
    }
    free(n);
}

static void queue_note(struct js_clustered *c, enum raft_note note, raft_id peer)
{
    struct queued_note *n = must_malloc(sizeof(*n));
    *n = (struct queued_note){.post = {.fn = run_note},
                              .clustered = c,
                              .note = note,
                              .peer = peer,
                              .was_current = note == RAFT_NOTE_REMOVED && js_stored_is_current(c)};
    net_post(c->node->api_loop, &n->post);
}

/* Wakes everything that waits for the meta log to be applied, and reports the applied index to the shards if
 * the table is current. */
static void publish_index(struct js_clustered *c)
{
    bool reported = c->settled && !c->staging && !c->failed;
    js_clustered_wake_deferred(c);
    handover_wake(&c->handover);
    leader_wait_serve_soon(&c->api->for_commit);
    if (reported)
        js_marks_report(c);
    atomic_store(&c->node->member.is_led, reported && c->log->leaderless == 0);
    js_stored_wake(c);
}

/* ---- failures ---- */

/* Makes up for what an allocation failure has left undone. Another failure schedules it again. */
static void recover(void *ctx)
{
    struct js_clustered *c = ctx;
    if (c->applied < c->log->refused_index || !c->settled || c->staging) {
        js_node_arm(c->node, &c->log->snapshot, RECOVER, recover, c);
        return;
    }
    c->failed = false;
    js_node_arm(c->node, &c->log->snapshot, SNAPSHOT_EACH, on_snapshot_timer, c);
    js_clustered_rebuild_view(c, c->table);
    if (!meta_engine_settle(c->table))
        js_clustered_out_of_memory(c);
    if (c->log->lost_goal && !c->failed) {
        c->log->lost_goal = false;
        js_clustered_run_all_again(c);
    }
    if (!c->failed)
        log_inf(c->node->options.log, "JetStream cluster has caught up with its meta entries");
    publish_index(c);
    queue_note(c, RAFT_NOTE_NOT_LEADER, 0);
    queue_note(c, RAFT_NOTE_MEMBERS, 0);
    queue_note(c, RAFT_NOTE_LEADER, 0);
}

/* Gives up the meta leadership after a failure. Becomes an observer if the table is damaged, and otherwise
 * schedules `recover`. No snapshot is saved after a failure, so both functions use the snapshot's timer. */
static void resign(void *ctx)
{
    struct js_clustered *c = ctx;
    struct raft_group *g = js_cluster_meta(c->node->cluster);
    follow(c);
    if (g == NULL)
        return;
    (void)js_group_step_down(c->node->cluster, g, 0); /* This fails only if this replica does not lead. */
    if (meta_engine_has_failed(c->table))
        js_group_notify(g, (struct raft_event){.type = RAFT_EV_OBSERVER, .on = true});
    else if (c->log->snapshot.slot == 0)
        js_node_arm(c->node, &c->log->snapshot, RECOVER, recover, c);
}

/* Logs that this server's table, or the assets that it runs, now differ from the meta log, and schedules a
 * step-down. */
static void fail(struct js_clustered *c, const char *why)
{
    if (c->ended)
        return;
    log_err(c->node->options.log, "JetStream cluster could not apply meta entries: %s", why);
    c->failed = true;
    js_node_arm(c->node, &c->log->snapshot, 0, resign, c);
}

void js_clustered_out_of_memory(struct js_clustered *c)
{
    JS_ASSERT_API_LOOP(c->node);
    if (!c->failed)
        fail(c, "out of memory; it tries again");
}

void js_clustered_lost_goal(struct js_clustered *c)
{
    c->log->lost_goal = true;
    js_clustered_out_of_memory(c);
}

/* ---- a log that is fetched again ---- */

/* A new leader knows what is committed only after it has committed an entry of its own term. */
bool js_clustered_has_all_commits(const struct js_clustered *c)
{
    struct raft_group *g = js_cluster_meta(c->node->cluster);
    const struct raft_status s = js_group_state(g);
    return s.current && c->applied >= s.commit &&
           raft_term_at(raft_node_raft(raft_group_node(g)), s.commit) == s.term;
}

/* Ends a catch-up of the meta log: acts on the changes that were collected meanwhile, and wakes what has
 * waited for them. */
static void caught_up(struct js_clustered *c)
{
    if (!c->settled)
        js_stored_find_unassigned_raft_logs(c);
    /* After an earlier failure, `recover` settles the table instead. */
    if (!c->failed && !meta_engine_settle(c->table))
        js_clustered_out_of_memory(c);
    c->settled = true;
    c->staging = false;
    publish_index(c);
    queue_note(c, RAFT_NOTE_CAUGHT_UP, 0);
    queue_note(c, RAFT_NOTE_LEADER, 0); /* This server may have been elected during the catch-up. */
}

/* Once the log has been fetched again, replaces the table with the rebuilt table in one step, as a snapshot
 * does, so that no stream sees the intermediate history. Until then it rearms its timer. */
static void end_rebuild(void *ctx)
{
    struct js_clustered *c = ctx;
    struct js_failure why = {0};
    uint8_t *block = NULL;
    size_t len;
    assert(c->rebuilt != NULL && c->staging);
    bool ready = js_clustered_has_all_commits(c) &&
                 !js_group_state(js_cluster_meta(c->node->cluster)).forgot &&
                 !meta_engine_has_failed(c->rebuilt);
    bool done = ready && meta_engine_save(c->rebuilt, &block, &len) &&
                meta_engine_restore(c->table, slice_make(block, len), &why);
    free(block);
    if (!done) {
        js_node_arm(c->node, &c->log->rebuild, REBUILD_CHECK, end_rebuild, c);
        return;
    }
    /* This comes before the free, because the verdicts on stored replicas still read `rebuilt`. */
    caught_up(c);
    meta_engine_free(c->rebuilt);
    c->rebuilt = NULL;
}

static bool begin_table_rebuild(void *ctx)
{
    struct js_clustered *c = ctx;
    if (c->ended)
        return false;
    meta_engine_free(c->rebuilt);
    c->rebuilt = meta_engine_new(slice_str(c->self), &(struct meta_sink){.ctx = NULL});
    meta_engine_stage(c->table, true);
    c->staging = true;
    c->log->entries_are_new = false;
    c->applied = c->log->refused_index = 0;
    js_node_arm(c->node, &c->log->rebuild, REBUILD_CHECK, end_rebuild, c);
    return true;
}

/* ---- entries ---- */

static struct meta_engine *log_table(const struct js_clustered *c)
{
    return c->rebuilt != NULL ? c->rebuilt : c->table;
}

static bool apply_entry(struct js_clustered *c, const struct raft_entry *e, struct js_failure *why)
{
    if (e->type == RAFT_REMOVE_PEER && e->data.len == 8) {
        queue_note(c, RAFT_NOTE_REMOVED, raft_id_of((const char *)e->data.ptr));
        return true;
    }
    if (e->type != RAFT_NORMAL || js_marks_take_barrier(c, e->data))
        return true;
    const struct raft_status s = js_group_state(js_cluster_meta(c->node->cluster));
    if (!tombstones_note(&c->deleted->tombstones, log_table(c), e->data, &s.peers) ||
        !meta_engine_apply(log_table(c), e->data, why))
        return false;
    c->log->committed += c->lead != NULL && c->log->committed < c->log->proposed;
    return true;
}

/* Finishes applying the log index c->applied. After an allocation failure it refuses the index, and Raft
 * delivers it again. */
static void end_index(struct js_clustered *c, bool complete, const struct js_failure *why)
{
    struct raft_group *g = js_cluster_meta(c->node->cluster);
    if (!complete && !meta_engine_has_failed(log_table(c))) {
        c->log->refused_index = c->applied--;
        raft_node_refuse(raft_group_node(g));
        js_clustered_out_of_memory(c);
        return;
    }
    if (!complete)
        fail(c, why->text);
    publish_index(c);
    js_group_applied(g, c->applied, c->applied);
}

static void on_apply(void *ctx, uint64_t index, uint64_t term, const struct raft_entry *entries, size_t count)
{
    struct js_clustered *c = ctx;
    struct js_failure why = {0};
    if (c->ended)
        return;
    const struct raft *raft = raft_node_raft(raft_group_node(js_cluster_meta(c->node->cluster)));
    /* The flag is kept here, because a Raft member that reopens forgets which entries are new. */
    c->log->entries_are_new |= raft_entry_is_new(raft, term, index);
    meta_engine_old_entries(c->table, !c->log->entries_are_new);
    /* That flag trusts the stored log, which may be a volume's snapshot. Waiting again for a backup that an
     * earlier process has received would end with the deletion of the stream. */
    meta_engine_old_restores(c->table,
                             raft_entry_follows_start(raft, term, index) ? 0 : c->node->writer.run.now);
    c->applied = index;
    if (index != c->log->refused_index)
        c->log->next_entry = 0;
    for (; c->log->next_entry < count && apply_entry(c, &entries[c->log->next_entry], &why);
         c->log->next_entry++)
        c->log->entries++;
    end_index(c, c->log->next_entry >= count, &why);
}

static void on_snapshot(void *ctx, uint64_t index, slice data)
{
    struct js_clustered *c = ctx;
    struct js_failure why = {0};
    if (c->ended)
        return;
    c->applied = index;
    c->log->next_entry = 0;
    end_index(c, meta_engine_restore(log_table(c), data, &why), &why);
}

static void on_note(void *ctx, const struct raft_effect *note)
{
    struct js_clustered *c = ctx;
    if (c->ended)
        return;
    switch (note->note) {
    case RAFT_NOTE_LEADER:
        c->log->leaderless = 0;
        queue_note(c, RAFT_NOTE_LEADER, 0);
        break;
    case RAFT_NOTE_NOT_LEADER:
        if (note->peer != 0) {
            c->log->leaderless = 0;
            leader_wait_drop(&c->api->for_lead);
        }
        follow(c);
        queue_note(c, RAFT_NOTE_NOT_LEADER, 0);
        break;
    case RAFT_NOTE_LEADER_LOST:
        if (c->log->leaderless == 0)
            c->log->leaderless = c->node->api_loop->now;
        break;
    /* The group has had no working leader for a while already, so the time is backdated. */
    case RAFT_NOTE_LOST_QUORUM:
        if (c->log->leaderless == 0)
            c->log->leaderless = c->node->api_loop->now - HOSTED_LEADERLESS_NS - 1;
        break;
    case RAFT_NOTE_CATCHUP:
        meta_engine_stage(c->table, !c->settled);
        c->staging = true;
        break;
    case RAFT_NOTE_CAUGHT_UP:
        if (c->rebuilt == NULL)
            caught_up(c);
        break;
    case RAFT_NOTE_MEMBERS:
        queue_note(c, RAFT_NOTE_MEMBERS, 0);
        break;
    default:
        break;
    }
    js_stored_wake(c);
    atomic_store(&c->node->member.is_led, c->log->leaderless == 0 && c->settled && !c->staging && !c->failed);
}

static void on_refused(void *ctx, slice, enum raft_rc)
{
    struct js_clustered *c = ctx;
    if (c->ended)
        return;
    follow(c);
    /* Rebuilds the leader's state if this server still leads, or leads again. */
    queue_note(c, RAFT_NOTE_LEADER, 0);
}

static int64_t oldest_stream(void *ctx)
{
    int64_t oldest = 0;
    for (struct meta_walk w = {.table = ((struct js_clustered *)ctx)->table}; meta_walk_next(&w);) {
        int64_t created = js_time_ns(w.stream->now->created);
        oldest = created > 0 && (oldest == 0 || created < oldest) ? created : oldest;
    }
    return oldest;
}

/* Returns whether this server has compared its stored streams with a current table. The other members then
 * forget this server's former volume, so the stream marks must be durable too. */
static bool has_compared(void *ctx)
{
    const struct js_clustered *c = ctx;
    return js_stored_is_current(c) && c->rebuilt == NULL && !stream_marks_at_risk(c->node->stream_marks);
}

const struct js_meta_upper js_clustered_upper = {
    .raft = {.apply = on_apply, .apply_snapshot = on_snapshot, .note = on_note, .refused = on_refused},
    .peers_changed = js_clustered_wake_deferred,
    .has_compared = has_compared,
    .review_outdated = js_holder_close_rolled_back_streams,
    .begin_again = begin_table_rebuild,
    .oldest_stream = oldest_stream,
    .kept_out_changed = js_clustered_exclusion_changed};

/* ---- lifecycle ---- */

void js_clustered_open_table(struct js_clustered *c)
{
    JS_ASSERT_API_LOOP(c->node);
    const struct meta_sink sink = {c, js_clustered_run, NULL};
    c->table = meta_engine_new(slice_str(c->self), &sink);
    meta_engine_stage(c->table, true);
    c->log->leaderless = c->node->api_loop->now;
    js_node_arm(c->node, &c->log->snapshot, SNAPSHOT_EACH, on_snapshot_timer, c);
}

void js_clustered_close_table(struct js_clustered *c)
{
    JS_ASSERT_API_LOOP(c->node);
    net_disarm(c->node->api_loop, &c->log->snapshot);
    net_disarm(c->node->api_loop, &c->log->rebuild);
    meta_lead_free(c->lead);
    c->lead = NULL;
}
