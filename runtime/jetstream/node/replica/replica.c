#include "jetstream/node/replica/replica.h"

#include "base/must.h"
#include "jetstream/node/hosted/hosted_log.h"
#include "jetstream/node/hosted/hosted.h"
#include "jetstream/node/replica/erasure.h"
#include "jetstream/node/replica/replica_private.h"
#include "jetstream/stream/epoch_facts.h"
#include "jetstream/stream/holder.h"
#include "jetstream/stream/sync.h"
#include "store/applied.h"
#include "store/format/hash.h"
#include "store/sync_mode.h"
#include "raft/shared_buffer.h"

#include <errno.h>

#define QUEUED_MSGS  ((size_t)1 << 20)
#define QUEUED_BYTES ((size_t)512 << 20)
#define RETRY_NS     (NS_PER_SECOND / 2)

/* ---- incoming messages ---- */

static bool on_internal_msg(struct internal_sub *box, const struct internal_msg *l)
{
    struct replica *r = CONTAINER_OF(box, struct replica, box);
    if (l->tag == HANDOVER_TAG) {
        struct group_member *m =
            r->engine != NULL ? group_member_find(r->member.stream, handover_addressee(l)) : NULL;
        return m == NULL || handover_receive(&m->handover, l);
    }
    if (l->tag == REPAIR_TAG)
        replica_repair_receive(&r->repair, l);
    else if (l->tag == REST_TAG)
        replica_rest_receive(r, l);
    else if (l->tag == READS_TAG && l->data.len == ERASURE_REPORT_LEN)
        erasure_on_report(r->member.stream, l->data);
    /* A ReadIndex request is empty, so this one is a follower's request to rest. */
    else if (l->tag == READS_TAG && l->data.len > 0)
        replica_rest_advise(r, l);
    else if (l->tag >= READS_TERM_TAG)
        reads_receive(&r->reads, l);
    else if (r->engine != NULL && stream_group_defers(r->engine, l->subject, l->data))
        return false;
    else if (r->engine != NULL)
        stream_group_message(r->engine, l->subject, l->reply, l->data, js_shard_now(r->member.stream->shard));
    return true;
}

/* ---- the engine's callbacks ---- */

/* Proposes entries, and adds their replication to the account's route statistics. As in the Go server, those
 * include the traffic that the system account carries for the account. */
static enum raft_rc on_propose(void *ctx, uint64_t term, const struct raft_entry *entries, size_t count)
{
    const struct replica *r = ctx;
    const struct hosted_stream *h = r->member.stream;
    enum raft_rc rc =
        group_member_propose(&r->member, term, entries, count, stream_group_must_sync(r->engine));
    if (rc != RAFT_OK || js_group_account(r->member.node->cluster, r->member.group) == h->account)
        return rc;
    struct account_peer_cell *routes = &h->account->cells[h->shard->delivery->slot].peers[ACCOUNT_ROUTES];
    uint64_t copies = (uint64_t)stream_config(h->engine)->num_replicas - 1, msgs = 0, bytes = 0;
    for (size_t i = 0; i < count; i++) {
        if (entries[i].type != RAFT_NORMAL || entries[i].data.len == 0 ||
            !entry_is_message(entries[i].data.ptr[0]))
            continue;
        msgs++;
        bytes += entries[i].data.len;
    }
    atomic_fetch_add(&routes->out_msgs, copies * msgs);
    atomic_fetch_add(&routes->out_bytes, copies * bytes);
    return rc;
}

static enum raft_rc on_snapshot(void *ctx, slice state, bool force)
{
    struct replica *r = ctx;
    return replica_repair_allows_snapshot(&r->repair) ? js_group_snapshot(r->member.group, state, force)
                                                      : RAFT_SNAPSHOT_BUSY;
}

static enum raft_rc on_draft(void *ctx, slice state)
{
    struct replica *r = ctx;
    return replica_repair_allows_snapshot(&r->repair)
               ? raft_node_draft(raft_group_node(r->member.group), state)
               : RAFT_SNAPSHOT_BUSY;
}

static void on_save_draft(void *ctx)
{
    raft_node_save_draft(raft_group_node(((struct group_member *)ctx)->group));
}

static void on_flow(void *ctx, slice reply, slice hdr)
{
    struct replica *r = ctx;
    const struct js_outgoing out = {.to = reply, .hdr = hdr};
    if (replica_is_leader(r))
        js_shard_send(r->member.stream->shard, r->member.stream->account, &out);
}

static bool is_in_memory(const struct hosted_stream *h)
{
    return h->replica->member.config.memory;
}

static void on_replica_failure(void *ctx, enum stream_group_trouble trouble, const char *why)
{
    struct replica *r = ctx;
    struct hosted_stream *h = r->member.stream;
    log_about(r->member.node->options.log, LOG_ERR, hosted_names(h, SLICE_EMPTY),
              "JetStream cluster stream '%.*s > %s': %s", LOG_SLICE(h->account->name), h->name, why);
    /* A memory stream is not reset, because that would empty it at once, and every replica may have failed on
     * the same entry. */
    if (trouble == STREAM_GROUP_RESET && !is_in_memory(h)) {
        r->awaits_reset = true;
        js_replicas_reset(h);
        return;
    }
    group_advise_full(h);
    group_member_give_up(&r->member);
}

static bool has_leader(void *ctx)
{
    const struct replica *r = ctx;
    return r->member.group != NULL && js_group_state(r->member.group).leader != 0;
}

static bool has_settled(void *ctx)
{
    const struct replica *r = ctx;
    const struct raft_status s = js_group_state(r->member.group);
    return s.applied == s.pindex;
}

/* Returns false if a known JetStream server is older than 2.15. */
static bool may_extend(void *ctx)
{
    const struct js_peers *peers = js_cluster_peers(((const struct group_member *)ctx)->node->cluster);
    for (size_t i = 0; i < peers->count; i++) {
        if (peers->list[i].jetstream && js_peer_is_older(&peers->list[i], 2015000))
            return false;
    }
    return true;
}

/* Pauses or resumes the Raft group while this replica fetches messages. A leader steps down first, because
 * the other members would leave the stream's requests to a replica that cannot serve them. */
static void on_pause(void *ctx, bool on)
{
    if (on && js_group_state(((struct group_member *)ctx)->group).role == RAFT_LEADER)
        group_member_step_down(ctx);
    js_group_notify(((struct group_member *)ctx)->group,
                    (struct raft_event){.type = on ? RAFT_EV_PAUSE : RAFT_EV_RESUME});
}

static void on_wake(void *ctx)
{
    hosted_stream_wake(((struct group_member *)ctx)->stream);
}

/* ---- from the Raft group ---- */

static void on_apply(void *ctx, uint64_t index, uint64_t, const struct raft_entry *entries, size_t count)
{
    struct replica *r = ctx;
    const struct raft_status s = js_group_state(r->member.group);
    if (s.catching_up || s.leader == 0)
        stream_group_delayed(r->engine, s.pindex);
    for (size_t i = 0; r->founder != 0 && i < count; i++) {
        if (entries[i].type == RAFT_NORMAL || entries[i].type == RAFT_SNAPSHOT)
            replica_note_served(r);
    }
    stream_group_committed(r->engine, index, entries, count,
                           raft_node_buffer(raft_group_node(r->member.group)));
}

static void on_state(void *ctx, uint64_t index, slice data)
{
    struct replica *r = ctx;
    if (index > 1) /* The first entry is that of the election. */
        replica_note_served(r);
    r->checks_snapshot = storage_origin(r->member.node->writer.storage) != STORAGE_IN_PLACE && !has_leader(r);
    stream_group_state(r->engine, index, data);
}

/* ---- turns ---- */

/* Passes changes of the group's members on to the stream and its tier. The stream must learn that it is the
 * only member before the meta leader can learn that and delete the log. */
static void follow_members(struct replica *r)
{
    const struct raft_status s = js_group_state(r->member.group);
    stream_epochs(r->member.stream->engine)->log_term = s.pterm;
    stream_tier_set_members(r->member.stream->engine, s.peers.ids, s.peers.count);
    if (!r->regrouped || !stream_ready(r->member.stream->engine))
        return;
    r->regrouped = false;
    bool is_member = js_group_has_member(&s, js_cluster_self(r->member.node->cluster));
    /* A replica that was removed from the group is about to close. */
    hosted_stream_withdraw_gets(r->member.stream, !is_member && s.leader != 0);
    stream_log_may_end(r->member.stream->engine, s.peers.count == 1);
}

static int64_t earlier(int64_t a, int64_t b)
{
    return a == STORE_TIME_NONE || (b != STORE_TIME_NONE && b < a) ? b : a;
}

bool replica_lacks_tier(const struct replica *r)
{
    return stream_tier(r->member.stream->engine) != NULL &&
           tier_service_is_unusable(r->member.node->options.tier);
}

/* Returns whether the replica cannot serve its stream: it lacks room or its tier, or is not current. A
 * reopened replica counts as lagging until it has seen a leader, because it cannot know what it has
 * missed. */
static bool is_lagging(const struct replica *r)
{
    if (r->member.group == NULL)
        return false;
    if (r->rest.rests || replica_lacks_tier(r) ||
        js_quota_is_reached(r->member.node, stream_config(r->member.stream->engine)->storage))
        return true;
    if (replica_leads(r))
        return false;
    const struct raft_status s = js_group_state(r->member.group);
    struct stream_group_status applier;
    stream_group_status(r->engine, &applier);
    bool fetches = applier.catching_up || s.catching_up || s.paused || s.learner || r->member.awaits_copy;
    bool fails = applier.broken || s.role == RAFT_CLOSED || replica_repair_blocks_lead(&r->repair);
    return fetches || fails || !s.keeps_pace || (!s.had_leader && !r->member.config.fresh);
}

const struct js_lag *replica_check_lag(struct replica *r)
{
    js_cluster_set_lag(r->member.node->cluster, &r->lag, is_lagging(r), r->member.stream->shard->loop->now);
    return &r->lag;
}

bool replica_turn(struct hosted_stream *h, int64_t now)
{
    JS_ASSERT_OWNER(h->shard);
    struct replica *r = h->replica;
    enum group_role before = replica_role(r);
    if (r->member.group == NULL) {
        stream_turn(h->engine, now);
        return false;
    }
    group_member_check_copy(&r->member);
    replica_check_copied_snapshot(r);
    follow_members(r);
    group_member_follow_replica_ack(&r->member, false);
    config_watch_before(&r->watch, h, r->engine);
    bool waits = r->awaits_consumers && r->watch.informed_mark == 0;
    stream_group_hold(r->engine, replica_repair_before(&r->repair) || waits);
    stream_group_turn(r->engine, now);
    erasure_check_log_for_new_erases(h);
    replica_note_applied(r);
    replica_repair_after(&r->repair);
    replica_follow_role(r, before, now);
    int64_t rest_at = replica_rest_turn(r, now);
    if (!replica_is_leader(r) || r->lag.since != 0)
        replica_check_lag(r);
    reads_turn(&r->reads, now);
    handover_wake(&r->member.handover);
    internal_sub_resume(&r->box);
    int64_t at = waits ? STORE_TIME_NONE : stream_group_deadline(r->engine);
    at = earlier(at, config_watch_after(&r->watch, h, r->engine, r->member.group, now));

    if (replica_follow_founder(r))
        at = earlier(at, now + RETRY_NS);
    js_shard_arm(h->shard, &r->timer, earlier(earlier(at, rest_at), reads_at(&r->reads)), on_wake, r);
    return stream_ready(h->engine) && config_watch_interest_changed(&r->watch, r->engine);
}

void replica_updated(struct replica *r, uint64_t meta_index)
{
    JS_ASSERT_OWNER(r->member.stream->shard);
    stream_group_updated(r->engine, meta_index);
}

bool replica_knows_consumer(const struct replica *r, uint64_t meta_index)
{
    return r == NULL || meta_index <= stream_group_interest_index(r->engine);
}

/* ---- queries ---- */

bool replica_has_proposals(const struct replica *r)
{
    return stream_group_has_proposals(r->engine);
}

void replica_put(const struct hosted_stream *h, struct codec_json_writer *w)
{
    JS_ASSERT_OWNER(h->shard);
    const struct replica *r = h->replica;
    raft_id leader = js_group_state(r->member.group).leader;
    /* An elected server is not named until it has subscribed to the stream's subjects. */
    bool unready = !replica_is_leader(r) && leader == js_cluster_self(r->member.node->cluster);
    group_member_put(&r->member, unready ? 0 : leader, replica_is_leader(r), w);
    replica_repair_put(&r->repair, w);
    codec_json_object_end(w);
}

/* ---- lifecycle ---- */

const char *replica_health_error(const struct replica *r, char text[JS_HEALTH_TEXT])
{
    struct stream_group_status s;
    if (r->member.group == NULL)
        return NULL;
    stream_group_status(r->engine, &s);
    const char *damage = replica_repair_health_error(&r->repair, text);
    const char *lag = config_watch_health_error(r->engine);
    const char *full = replica_rest_health_error(r);
    return r->awaits_reset  ? "stream has diverged from its leader"
           : s.broken       ? "stream write error"
           : full != NULL   ? full
           : damage != NULL ? damage
           : replica_awaits_founder(r)
               ? "stream waits for the server that has received its backup; start that, or delete the stream"
           : s.catching_up ? "stream catching up"
           : lag != NULL   ? lag
                           : group_member_health_error(&r->member, text);
}

void replica_apply_reloaded_features(struct replica *r)
{
    const struct js_features now = atomic_load(&r->member.node->features);
    if (r->engine != NULL)
        stream_group_set_log_formats(r->engine, now.snapshots_sources, now.no_ranges);
}

bool replica_is_broken(const struct replica *r)
{
    struct stream_group_status s;
    if (r->member.group == NULL)
        return false;
    stream_group_status(r->engine, &s);
    return s.broken || js_group_state(r->member.group).role == RAFT_CLOSED;
}

struct replica_damage replica_damage_of(const struct replica *r)
{
    struct repair_status repair = {0};
    if (r->member.group == NULL)
        return (struct replica_damage){.lost = 0};
    if (r->repair.engine != NULL)
        repair_status(r->repair.engine, r->member.stream->shard->loop->now, &repair);
    return (struct replica_damage){replica_is_broken(r),         repair.damaged, repair.lost, r->rest.rests,
                                   replica_rest_awaits_limit(r), r->awaits_reset};
}

uint64_t replica_lag(const struct replica *r, slice peer)
{
    return stream_group_lag(r->engine, peer);
}

struct stream_log replica_log(struct replica *r)
{
    return stream_group_log(r->engine);
}

static void make_engine(struct replica *r, slice sync)
{
    struct js_node *n = r->member.node;
    struct stream_group_options o = {.sink = {.ctx = r,
                                              .propose = on_propose,
                                              .applied = group_member_applied,
                                              .snapshot = on_snapshot,
                                              .draft = on_draft,
                                              .save_pending_snapshot = on_save_draft,
                                              .purged = replica_on_purged,
                                              .removed = replica_on_removed,
                                              .flow = on_flow,
                                              .trouble = on_replica_failure,
                                              .has_leader = has_leader,
                                              .may_lead = replica_may_lead,
                                              .check_epochs = replica_check_epochs,
                                              .has_settled = has_settled,
                                              .may_extend = may_extend,
                                              .step_down = group_member_step_down,
                                              .pause = on_pause,
                                              .wake = on_wake},
                                     .link = replica_link(r),
                                     .sync = sync,
                                     .decides = true,
                                     .snapshots_sources = atomic_load(&n->features).snapshots_sources,
                                     .one_by_one = atomic_load(&n->features).no_ranges,
                                     .outstanding = &n->member.catchups};
    char self[sizeof(raft_id) + 1];
    raft_id_text(js_cluster_self(n->cluster), self);
    memcpy(o.self, self, CATCHUP_NAME);
    r->engine = stream_group_new(&o);
}

struct replica *replica_new(struct hosted_stream *h, const struct replica_config *c,
                            const struct handover_ops *ops)
{
    JS_ASSERT_OWNER(h->shard);
    struct replica *r = must_calloc(1, sizeof *r + group_member_room(c));
    struct account *system = js_node_system(h->shard->node);
    group_member_init(&r->member, h, c, r->room);
    if (system == NULL) {
        free(r);
        return NULL;
    }
    make_engine(r, c->sync);
    r->system = account_ref(system);
    r->reads = (struct replica_reads){
        .stream = h, .box = &r->box, .system = r->system, .member = &r->member, .engine = r->engine};
    r->reads.terms = (struct term_probe){.shard = h->shard, .box = &r->box, .tag = READS_TERM_TAG};
    if (c->sync.len > sizeof r->reads.name)
        memcpy(r->reads.name, c->sync.ptr + c->sync.len - sizeof r->reads.name, sizeof r->reads.name);
    replica_repair_init(&r->repair, &r->reads, c->sync);
    r->member.creates = c->creates;
    r->member.handover.ops = ops;
    r->lag.stream = js_stream_key(h->account->name, slice_str(h->name));
    r->regrouped = true;
    r->unrestored = c->unrestored;
    r->founder = c->founder;
    r->awaits_consumers = c->awaits_consumers;
    internal_sub_init(&r->box, h->shard->delivery, QUEUED_MSGS, QUEUED_BYTES, on_internal_msg);
    return r;
}

static bool join(struct hosted_stream *h)
{
    static const struct raft_upper upper = {
        .apply = on_apply, .apply_snapshot = on_state, .note = replica_on_note};
    struct replica *r = h->replica;
    atomic_store(&h->role.leaderless, h->shard->loop->now);
    stream_epochs_reset(h->engine, r->member.config.name);
    int rc = handover_subscribe(&r->member.handover, &r->box, r->system, &r->handovers, HANDOVER_TAG)
                 ? group_member_join(&r->member, &upper)
                 : -ENOMEM;
    h->role.raft = r->member.group;
    if (rc == 0) {
        const struct raft_status s = js_group_state(r->member.group);
        r->opened =
            (struct stream_epoch){s.forgot ? 0 : s.pterm, s.commit, hosted_store_state(h).last, false};
        replica_load_applied(r);
        group_member_follow_replica_ack(&r->member, false);
        replica_check_lag(r);
    }
    if (rc != 0)
        log_err(r->member.node->options.log,
                "JetStream cluster could not open the group of stream '%.*s > %s': %s",
                LOG_SLICE(h->account->name), h->name, strerror(-rc));
    return rc == 0;
}

bool replica_open(struct hosted_stream *h)
{
    JS_ASSERT_OWNER(h->shard);
    assert(hosted_stream_is_open(h) && h->replica->member.group == NULL);
    stream_group_join(h->replica->engine, h->engine);
    return join(h);
}

bool replica_adopt(struct hosted_stream *h, const struct replica_config *c, const struct handover_ops *ops,
                   struct js_failure *why)
{
    JS_ASSERT_OWNER(h->shard);
    assert(hosted_stream_is_open(h) && h->replica == NULL);
    h->replica = replica_new(h, c, ops);
    if (h->replica == NULL)
        return js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
    stream_group_adopt(h->replica->engine, h->engine);
    if (join(h))
        return true;
    replica_close(h, true);
    return js_fail_text(why, JS_ERR_RAFT_GENERAL, "%s", "the group of the stream could not be opened");
}

bool replica_release(struct hosted_stream *h)
{
    JS_ASSERT_OWNER(h->shard);
    struct replica *r = h->replica;
    if (!stream_group_release(r->engine, js_shard_now(h->shard)))
        return false;
    if (r->member.group != NULL && !store_syncs_each_commit(stream_store(h->engine)))
        raft_group_sync_removal(r->member.group);
    replica_close(h, true);
    stream_epochs_reset(h->engine, SLICE_EMPTY);
    atomic_store(&h->role.leaderless, 0);
    hosted_stream_publish_role(h, replica_leads(h->replica));
    hosted_stream_withdraw_gets(h, false);
    hosted_stream_resubscribe(h);
    return true;
}

/* A leader that fails on an entry steps down. So a leader that still sends heartbeats well after this member
 * first saw it, in the same term, has applied the entry on which this member failed. */
bool replica_may_reopen(struct hosted_stream *h)
{
    JS_ASSERT_OWNER(h->shard);
    struct replica *r = h->replica;
    struct raft_peer_status peer;
    if (r == NULL || r->member.group == NULL || !is_in_memory(h) || !hosted_stream_is_open(h) ||
        hosted_store_state(h).last == 0)
        return true;
    const struct raft_status s = js_group_state(r->member.group);
    struct stream_group_status applier;
    stream_group_status(r->engine, &applier);
    /* The failure was that of a consumer or of the log, not of applying an entry. */
    if (!applier.broken || s.role == RAFT_CLOSED)
        return true;
    if (s.leader == 0 || s.term != r->witness.term) {
        r->witness.term = s.leader != 0 ? s.term : 0;
        r->witness.since = h->shard->loop->now;
        return false;
    }
    for (size_t i = 0; raft_peer_at(raft_node_raft(raft_group_node(r->member.group)), i, &peer); i++) {
        if (peer.id == s.leader)
            return peer.last_heard > r->witness.since + RETRY_NS;
    }
    return false;
}

bool replica_is_leaving(const struct hosted_stream *h)
{
    return h->replica != NULL && stream_group_is_leaving(h->replica->engine);
}

static void free_replica(struct epoch_node *n)
{
    free(CONTAINER_OF(n, struct replica, dead));
}

static void on_queue_closed(struct internal_sub *box)
{
    struct replica *r = CONTAINER_OF(box, struct replica, box);
    epoch_retire(&box->mail.owner->reader, &r->dead, free_replica);
}

static void on_group_closed(void *ctx, enum store_rc rc)
{
    struct js_shard *s = ctx;
    js_shard_group_closed(s);
    if (rc != STORE_OK)
        log_err(s->node->options.log, "JetStream could not remove the raft group of a stream: %s",
                store_rc_text(rc));
}

void replica_condemn_log(struct replica *r)
{
    if (r != NULL)
        r->diverged = true;
}

void replica_close(struct hosted_stream *h, bool destroy)
{
    JS_ASSERT_OWNER(h->shard);
    struct replica *r = h->replica;
    if (r == NULL)
        return;
    assert(r->engine != NULL && h->role.raft == r->member.group);
    destroy |= r->diverged;
    if (r->member.group != NULL && !destroy)
        stream_group_save_at_shutdown(r->engine, js_shard_now(h->shard));
    /* The peers then elect a leader without waiting for a timeout. */
    if (r->member.group != NULL && destroy && replica_is_leader(r) && !replica_is_leaving(h))
        group_member_step_down(r);
    if (!replica_is_leaving(h))
        js_waiters_drop(&h->tasks.clients);
    js_cluster_set_lag(r->member.node->cluster, &r->lag, false, 0);
    js_marks_watch(&r->watch.watcher, NULL);
    leader_check_close(&r->member);
    handover_close(&r->member.handover);
    leader_wait_drop(&r->member.unled);
    atomic_store(&h->role.hands_over, false);
    atomic_store(&h->role.awaits_copy, false);
    atomic_store(&h->role.leader, 0);
    js_unsubscribe(&r->box, r->system, &r->handovers, 1);
    replica_rest_close(r);
    replica_repair_close(&r->repair);
    reads_close(&r->reads, replica_is_leaving(h));
    stream_group_free(r->engine);
    r->engine = NULL;
    if (r->member.group != NULL)
        raft_group_close(r->member.group, destroy, on_group_closed, h->shard);
    r->member.group = h->role.raft = NULL;
    while (r->subs.count > 0)
        replica_link_subscribe(r, r->subs.items[0].name, false);
    free(r->subs.items);
    net_disarm(h->shard->loop, &r->timer);
    account_unref(r->system, &h->shard->loop->reader);
    h->replica = NULL;
    h->role.leaves_gets = false;
    internal_sub_close(&r->box, on_queue_closed);
}
