#include "jetstream/node/replica/replica_private.h"
#include "jetstream/node/hosted/hosted_log.h"
#include "jetstream/stream/loss.h"
#include "jetstream/stream/restored.h"
#include "store/repair.h"

#define CATCHUP_STUCK   (20 * RAFT_S)
#define SCRUB_FIRST     (5 * RAFT_S) /* The delay of the first scrub after the stream was opened. */
#define SCRUB_PAUSE_MIN (30 * RAFT_S)
#define SCRUB_PAUSE_MAX (INT64_C(86400) * RAFT_S)
/* The pause between two scrub passes is one second for this many bytes of the stream. */
#define SCRUB_PAUSE_EACH 16384u

static struct hosted_stream *stream_of(const struct replica_repair *r)
{
    return r->reads->stream;
}

static struct store *store_of(const struct replica_repair *r)
{
    return store_local(stream_store(stream_of(r)->engine));
}

static struct net_loop *loop_of(const struct replica_repair *r)
{
    return stream_of(r)->shard->loop;
}

static struct js_cluster *cluster_of(const struct replica_repair *r)
{
    return stream_of(r)->shard->node->cluster;
}

/* ---- the engine's callbacks ---- */

static void on_log(void *ctx, int level, const char *line)
{
    const struct hosted_stream *h = stream_of(ctx);
    char text[1024];
    snprintf(text, sizeof text, "JetStream cluster stream '%.*s > %s' %s", LOG_SLICE(h->account->name),
             h->name, line);
    hosted_log_line(h, SLICE_EMPTY, level, text);
}

static void on_subscribe(void *ctx, slice subject, bool on)
{
    struct replica_repair *r = ctx;
    for (size_t i = 0; i < countof(r->subs); i++) {
        if (on && r->subs[i] == NULL) {
            if (!js_subscribe(r->reads->box, r->reads->system, &r->subs[i], REPAIR_TAG, "%.*s",
                              ROOT_TEXT(subject)))
                on_log(r, 3, "cannot listen for repairs: out of memory");
            return;
        }
        if (!on && r->subs[i] != NULL && slice_eq(sub_subject(r->subs[i]), subject))
            js_unsubscribe(r->reads->box, r->reads->system, &r->subs[i], 1);
    }
}

static bool on_send(void *ctx, slice subject, slice reply, slice body)
{
    const struct replica_repair *r = ctx;
    const struct js_outgoing out = {.to = subject, .reply = reply, .data = body};
    return js_shard_send(stream_of(r)->shard, r->reads->system, &out) == DELIVERY_YES;
}

static void on_step_down(void *ctx)
{
    const struct replica_repair *r = ctx;
    const struct raft_status s = js_group_state(r->reads->member->group);
    if (s.role == RAFT_LEADER && s.peers.count > 1)
        /* This fails only if this replica does not lead. */
        (void)js_group_step_down(cluster_of(r), r->reads->member->group, 0);
}

static void on_restored(void *ctx)
{
    struct hosted_stream *h = stream_of(ctx);
    stream_messages_restored(h->engine, js_shard_now(h->shard));
}

static void on_reset(void *ctx)
{
    js_replicas_reset(stream_of(ctx));
}

static bool hold_slot(void *ctx, bool hold)
{
    struct ledger *slots = &stream_of(ctx)->shard->node->member.repairs;
    if (!hold)
        ledger_release(slots, 1);
    return !hold || ledger_reserve(slots, 1);
}

/* ---- the background check ---- */

static int64_t scrub_pause(const struct replica_repair *r)
{
    struct store_state st;
    store_state(store_of(r), &st);
    uint64_t seconds = st.bytes / SCRUB_PAUSE_EACH;
    if (seconds > (uint64_t)(SCRUB_PAUSE_MAX / RAFT_S))
        return SCRUB_PAUSE_MAX;
    return (int64_t)seconds * RAFT_S > SCRUB_PAUSE_MIN ? (int64_t)seconds * RAFT_S : SCRUB_PAUSE_MIN;
}

/* Each block takes two steps: a share of the loop's budget is reserved, and the block is checked when it is
 * due. */
static void on_scrub(void *ctx)
{
    struct replica_repair *r = ctx;
    struct net_loop *l = loop_of(r);
    bool more = !r->scrub_reserved || store_scrub_next(store_of(r));
    uint64_t bytes = more ? store_scrub_size(store_of(r)) : 0;
    r->scrub_reserved = bytes > 0;
    if (more && bytes == 0)
        (void)store_scrub_next(store_of(r)); /* No block is left, so this call ends the pass. */
    int64_t at =
        bytes > 0 ? js_cluster_reserve_scrub(cluster_of(r), l->index, bytes) : l->now + scrub_pause(r);
    net_arm(l, &r->scrub, at, on_scrub, r);
}

/* ---- turns ---- */

static uint32_t offline_members(const struct replica_repair *r, const struct raft_status *s)
{
    uint32_t offline = 0;
    for (size_t i = 0; i < s->peers.count && i < REPAIR_PEERS_MAX; i++) {
        const struct js_peer *p = js_peers_find(js_cluster_peers(cluster_of(r)), s->peers.ids[i]);
        offline |= (uint32_t)(p == NULL || !p->online) << i;
    }
    return offline;
}

/* Returns the replica's state for the repair engine. A restart or a catch-up can leave the store ahead of the
 * log, but not ahead of an index that the leader has committed since. That index becomes `current_at`, and
 * peers that have applied it can be compared with this store. */
static struct repair_view make_repair_view(struct replica_repair *r)
{
    struct stream_group_status g;
    const struct raft_status s = js_group_state(r->reads->member->group);
    stream_group_status(r->reads->engine, &g);
    bool complete = !g.catching_up && !g.broken;
    if (!complete)
        r->current_at = 0;
    else if (r->current_at == 0 && s.leader != 0 && !s.catching_up && !s.paused && !s.learner &&
             raft_term_at(raft_node_raft(raft_group_node(r->reads->member->group)), s.commit) == s.term)
        r->current_at = s.commit;
    if (r->was_catching_up && !g.catching_up)
        repair_recheck(r->engine);
    r->was_catching_up = g.catching_up;
    return (struct repair_view){
        .now = loop_of(r)->now,
        .wall = js_shard_wall(stream_of(r)->shard),
        .leader = s.leader,
        .members = s.peers.ids,
        .member_count = s.peers.count,
        .offline = g.catching_up || repair_is_blocked(r->engine) ? offline_members(r, &s) : 0,
        .processed = g.processed,
        .begun = g.begun,
        .complete = complete,
        .leads = g.leads,
        .current = r->current_at != 0 && g.processed >= r->current_at};
}

static void open_engine(struct replica_repair *r)
{
    const struct repair_sink sink = {r,           on_subscribe, on_send,  on_log, on_step_down,
                                     on_restored, on_reset,     hold_slot};
    struct net_loop *l = loop_of(r);
    uint64_t random;
    env_random(l->env, &random, sizeof random);
    r->engine =
        repair_new(&sink, stream_of(r)->engine, js_cluster_self(cluster_of(r)), slice_str(r->sync), random);
    net_arm(l, &r->scrub, l->now + SCRUB_FIRST, on_scrub, r);
}

/* Sets which reads the store holds back. An unverified replica without a leader keeps serving, because it
 * cannot verify itself and probably has no gap. */
static void set_guard(struct replica_repair *r)
{
    const struct raft_status s = js_group_state(r->reads->member->group);
    store_repair_guard(store_of(r), !stream_ready(stream_of(r)->engine) ? STORE_GUARD_WATCH
                                    : s.leader == 0                     ? STORE_GUARD_DAMAGED
                                                                        : STORE_GUARD_ALL);
}

bool replica_repair_blocks_lead(const struct replica_repair *r)
{
    return r->engine != NULL && repair_is_blocked(r->engine);
}

bool replica_repair_before(struct replica_repair *r)
{
    if (r->engine == NULL && store_of(r)->kind == STORE_FILE && r->sync[0] != 0)
        open_engine(r);
    if (r->engine == NULL)
        return false;
    set_guard(r);
    return repair_holds_log(r->engine);
}

/* Returns whether no member can serve this replica's catch-up. Without a leader, any intact replica that has
 * the messages serves one; a damaged replica serves none. The leader is checked against the members, because
 * a replica that is catching up does not campaign, and so remembers a leader that has left the group. */
static bool no_peer_serves_catchup(const struct replica_repair *r, const struct repair_view *v)
{
    struct repair_status s;
    bool has_leader = false;
    for (size_t i = 0; i < v->member_count; i++)
        has_leader |= v->members[i] == v->leader;
    repair_status(r->engine, v->now, &s);
    for (size_t i = 0; i < s.damaged_peer_count; i++) {
        if (!has_leader || v->leader == s.damaged_peers[i])
            return true;
    }
    return !has_leader && v->offline == 0;
}

/* Hands the rest of a stuck catch-up to the repair, which damaged replicas serve too. The messages are then
 * recorded as missing, so this timeout gives up no data. It needs no timer, because the catch-up's own
 * retries cause turns. */
static void end_stuck_catchup(struct replica_repair *r, const struct repair_view *v)
{
    struct store_state st;
    struct stream_group_status g;
    stream_group_status(r->reads->engine, &g);
    if (!g.catching_up || g.fetch_postponed) {
        r->stuck_since = 0;
        return;
    }
    store_state(store_of(r), &st);
    if (r->stuck_since == 0 || st.last != r->stuck_at) {
        r->stuck_since = v->now;
        r->stuck_at = st.last;
    } else if (v->now - r->stuck_since >= CATCHUP_STUCK && no_peer_serves_catchup(r, v)) {
        stream_group_abandon_catchup(r->reads->engine, v->now);
    }
}

static void on_time(void *ctx)
{
    struct replica_repair *r = ctx;
    r->timer_at = 0;
    hosted_stream_wake(stream_of(r));
}

static void publish_intact_range(struct hosted_stream *h, bool whole)
{
    const struct store_state st = hosted_store_state(h);
    atomic_store_explicit(&h->role.whole_since, st.msgs > 0 ? st.first_ts : 0, memory_order_relaxed);
    atomic_store_explicit(&h->role.whole_below, whole ? st.last + 1 : 0, memory_order_release);
}

void replica_repair_after(struct replica_repair *r)
{
    struct store_damage d;
    if (r->engine == NULL || !stream_ready(stream_of(r)->engine))
        return;
    bool held = repair_holds_log(r->engine);
    const struct repair_view v = make_repair_view(r);
    replica_room_turn(r, &v);
    end_stuck_catchup(r, &v);
    bool awaited = repair_awaited(r->engine) != 0;
    int64_t at = repair_turn(r->engine, &v);
    /* While the repair waits for a member, no elected replica can lead, so the API must not leave requests to
     * a leader. */
    if (repair_awaited(r->engine) != 0)
        atomic_store(&stream_of(r)->role.leaderless, v.now - HOSTED_LEADERLESS_NS - 1);
    else if (awaited && v.leader != 0)
        atomic_store(&stream_of(r)->role.leaderless, 0);
    set_guard(r);
    store_repair_status(store_of(r), &d);
    r->reads->damaged = d.damaged;
    publish_intact_range(stream_of(r), v.current && !d.damaged && !d.unverified &&
                                           store_loss_of(store_of(r)).span.first == 0);
    if (held && !repair_holds_log(r->engine))
        hosted_stream_wake(stream_of(r));
    if (at == r->timer_at)
        return;
    r->timer_at = at;
    net_disarm(loop_of(r), &r->timer);
    if (at != REPAIR_NEVER)
        net_arm(loop_of(r), &r->timer, at, on_time, r);
}

void replica_repair_receive(struct replica_repair *r, const struct internal_msg *l)
{
    if (r->engine == NULL || !stream_ready(stream_of(r)->engine))
        return;
    const struct repair_view v = make_repair_view(r);
    bool full = false;
    raft_id notifier = repair_notice_from(r->engine, l->subject, l->data, &full);
    if (notifier != 0)
        replica_room_notified(r, notifier, full, v.now);
    else
        repair_message(r->engine, &v, l->subject, l->reply, l->data);
    hosted_stream_wake(stream_of(r));
}

/* ---- queries ---- */

bool replica_repair_allows_snapshot(const struct replica_repair *r)
{
    return r->engine == NULL || !repair_is_blocked(r->engine);
}

const char *replica_repair_health_error(const struct replica_repair *r, char text[JS_HEALTH_TEXT])
{
    char command[STREAM_LOSS_COMMAND_MAX], id[9];
    struct repair_status s = {0};
    if (r->engine != NULL)
        repair_status(r->engine, loop_of(r)->now, &s);
    if (!s.damaged)
        return s.blocked ? "stream is being compared with its replicas" : NULL;
    raft_id awaited = repair_awaited(r->engine);
    if (awaited == 0)
        return "stream is damaged and is being repaired";
    const struct js_peer *p = js_peers_find(js_cluster_peers(cluster_of(r)), awaited);
    raft_id_text(awaited, id);
    slice name = p != NULL && p->name.len > 0 ? p->name : slice_str(id);
    snprintf(text, JS_HEALTH_TEXT,
             "stream is damaged and waits for the copy on %.*s; to give the missing messages up, run: %s",
             (int)(name.len < 64 ? name.len : 64), (const char *)name.ptr,
             stream_loss_command(stream_of(r)->engine, command));
    return text;
}

void replica_repair_put(const struct replica_repair *r, struct codec_json_writer *w)
{
    struct repair_status s = {0};
    if (r->engine != NULL)
        repair_status(r->engine, loop_of(r)->now, &s);
    if (!s.damaged && s.repaired == 0 && s.lost == 0 && s.supplied == 0 && s.damaged_peer_count == 0)
        return;
    codec_json_key(w, SLICE_LIT("repair"));
    codec_json_object(w);
    codec_json_put_bool(w, "damaged", s.damaged);
    codec_json_put_uint(w, "missing", s.missing);
    codec_json_put_uint(w, "repaired", s.repaired);
    codec_json_put_uint(w, "lost", s.lost);
    codec_json_put_uint(w, "supplied", s.supplied);
    codec_json_key(w, SLICE_LIT("damaged_peers"));
    codec_json_array(w);
    for (size_t i = 0; i < s.damaged_peer_count; i++) {
        const struct js_peer *p = js_peers_find(js_cluster_peers(cluster_of(r)), s.damaged_peers[i]);
        if (p != NULL)
            codec_json_string(w, p->name);
    }
    codec_json_array_end(w);
    codec_json_object_end(w);
}

/* ---- lifecycle ---- */

void replica_repair_init(struct replica_repair *r, struct replica_reads *reads, slice sync)
{
    r->reads = reads;
    snprintf(r->sync, sizeof r->sync, "%.*s", (int)sync.len, (const char *)slice_ptr(sync));
}

/* The guard stays on the store while it closes, so that it writes no index.db with holes. */
void replica_repair_close(struct replica_repair *r)
{
    if (r->engine == NULL)
        return;
    net_disarm(loop_of(r), &r->timer);
    net_disarm(loop_of(r), &r->scrub);
    replica_room_close(r);
    atomic_store(&stream_of(r)->role.whole_below, 0);
    store_repair_guard(store_of(r),
                       hosted_stream_is_open(stream_of(r)) ? STORE_GUARD_OFF : STORE_GUARD_WATCH);
    repair_free(r->engine);
    r->engine = NULL;
}
