#include "jetstream/node/replica/group_member.h"

#include "base/letter_case.h"
#include "base/must.h"
#include "jetstream/config/metadata.h"
#include "jetstream/group_log/role.h"
#include "jetstream/node/hosted/dormant.h"
#include "jetstream/node/replica/replica.h"
#include "jetstream/stream/tiering.h"

static uint64_t sum_of(const raft_id *ids, size_t count)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < count; i++)
        sum += ids[i];
    return sum;
}

void group_member_check_peers(const struct group_member *m)
{
    if (m->group == NULL)
        return;
    const struct raft_status s = js_group_state(m->group);
    if ((s.leading || s.leader == 0) && sum_of(s.peers.ids, s.peers.count) != m->assigned)
        hosted_stream_report(m->stream, JS_EVENT_MEMBERS_DIFFER,
                             m->consumer != NULL ? slice_str(m->consumer) : SLICE_EMPTY, 0);
}

void group_member_init(struct group_member *m, struct hosted_stream *h, const struct replica_config *c,
                       raft_id *room)
{
    uint8_t *name = (uint8_t *)(room + c->group.peer_count);
    *m = (struct group_member){.stream = h, .node = h->shard->node, .config = c->group};
    m->config.peers = memcpy(room, c->group.peers, c->group.peer_count * sizeof(raft_id));
    m->config.name = bytes_keep(&name, c->group.name);
    m->config.account = h->account->name;
    m->config.stream = slice_str(h->name);
    m->config.ctx = m;
    m->awaits_copy = c->awaits_copy;
    m->assignment = c->assignment;
    m->assigned = sum_of(c->group.peers, c->group.peer_count);
    m->handover = (struct handover){.ctx = m,
                                    .shard = h->shard,
                                    .account = h->account,
                                    .channel = slice_make(h->channel, sizeof h->channel)};
}

static void update_observer(const struct group_member *m)
{
    bool on = m->barred || m->gave_up || m->awaits_copy;
    js_group_notify(m->group, (struct raft_event){.type = RAFT_EV_OBSERVER, .on = on});
}

static void update_assignment(const struct group_member *m)
{
    struct raft_assignment a = m->assignment;
    a.lost_copy = m->awaits_copy;
    js_group_notify(m->group, (struct raft_event){.type = RAFT_EV_ASSIGNMENT, .assignment = &a});
}

static void set_awaits_copy(struct group_member *m, bool on)
{
    m->awaits_copy = on;
    if (m->consumer == NULL)
        atomic_store(&m->stream->role.awaits_copy, on);
}

static void begin_wait_for_copy(struct group_member *m)
{
    const struct group_member *of_stream = replica_member(m->stream);
    set_awaits_copy(m, of_stream != NULL && of_stream->awaits_copy && (m == of_stream || !m->config.fresh) &&
                           js_group_state(m->group).pindex == 0 && hosted_store_state(m->stream).msgs == 0);
    if (m->awaits_copy)
        update_observer(m);
    update_assignment(m);
}

static void end_wait_for_copy(struct group_member *m)
{
    bool waited = m->awaits_copy;
    set_awaits_copy(m, false);
    if (waited && m->group != NULL)
        update_assignment(m);
    if (waited && m->group != NULL && !atomic_load(&m->node->lame_duck))
        update_observer(m);
}

void group_member_check_copy(struct group_member *m)
{
    if (!m->awaits_copy || js_group_state(m->group).pindex == 0)
        return;
    end_wait_for_copy(m);
    for (size_t i = 0; i < m->stream->consumers.members.count; i++)
        end_wait_for_copy(m->stream->consumers.members.items[i].value);
}

/* Returns whether a key that resembles midge.replica_ack asks for `synced`. A stream accepts any metadata
 * key, so a misspelt one cannot be refused. */
static bool asks_for_synced(const struct codec_json_map *metadata)
{
    for (size_t i = 0; i < metadata->count; i++) {
        slice key = metadata->items[i].key;
        if (text_equal_lower(metadata->items[i].value, SLICE_LIT("synced")) &&
            (text_equal_lower(slice_first(key, 5), SLICE_LIT("midge")) ||
             memmem(slice_ptr(key), key.len, "replica_ack", 11) != NULL))
            return true;
    }
    return false;
}

/* Returns whether the stream acknowledges entries once they are written, before their fsync. That is never so
 * for a stream with a tier, a mirror, sources or MQTT sessions, which rely on state elsewhere that a lost
 * entry would contradict. An unknown value of the setting means `synced`, because earlier releases have
 * stored any value. */
static bool stream_commits_written(const struct hosted_stream *h)
{
    const struct stream_config *c = stream_config(h->engine);
    slice mode = js_metadata_get(&c->metadata, "midge.replica_ack");
    bool wanted = mode.len > 0 ? slice_eq_str(mode, "written")
                               : atomic_load(&h->shard->node->acks_written) && !asks_for_synced(&c->metadata);
    return wanted && !stream_traits(h->engine)->must_sync && stream_tier(h->engine) == NULL;
}

void group_member_follow_replica_ack(struct group_member *m, bool always_synced)
{
    bool on = !always_synced && !m->config.memory && stream_commits_written(m->stream);
    if (on == m->commits_written)
        return;
    m->commits_written = on;
    js_group_notify(m->group, (struct raft_event){.type = RAFT_EV_COMMIT_WRITTEN, .on = on});
}

static bool all_members_are_midge(const struct group_member *m)
{
    const struct raft_status s = js_group_state(m->group);
    for (uint32_t i = 0; i < s.peers.count; i++) {
        const struct js_peer *p = js_node_peer(m->node, s.peers.ids[i]);
        if (p == NULL || !p->is_midge)
            return false;
    }
    return true;
}

void group_member_allow_late_commit_notice(struct group_member *m, bool on)
{
    on = on && all_members_are_midge(m);
    if (on == m->announces_late)
        return;
    m->announces_late = on;
    js_group_notify(m->group, (struct raft_event){.type = RAFT_EV_ANNOUNCE_LATE, .on = on});
}

int group_member_join(struct group_member *m, const struct raft_upper *upper)
{
    m->config.upper = upper;
    m->config.former_log = dormant_find_log(m->stream->dormant, m->config.name);
    int rc = js_group_open(m->node->cluster, m->stream->shard->loop->index, &m->config, &m->group);
    m->config.former_log = NULL;
    if (rc == 0)
        dormant_drop_log(m->stream->dormant, m->config.name);
    if (rc == 0)
        begin_wait_for_copy(m);
    if (rc == 0 && atomic_load(&m->node->lame_duck))
        handover_leave(&m->handover, m->config.preferred);
    if (rc == 0)
        group_member_check_peers(m);
    return rc;
}

bool group_member_stays(struct group_member *m, const struct replica_config *wanted)
{
    if (m == NULL || wanted == NULL || !slice_eq(m->config.name, wanted->group.name))
        return false;
    m->assignment = wanted->assignment;
    if (m->group != NULL)
        update_assignment(m);
    if (wanted->awaits_copy && !m->awaits_copy &&
        m->group != NULL) { /* The member was opened under an older assignment. */
        m->awaits_copy = true;
        begin_wait_for_copy(m);
    }
    if (wanted->assignment.may_begin_again)
        end_wait_for_copy(m);
    if (!wanted->group.learner && m->group != NULL)
        js_group_notify(m->group, (struct raft_event){.type = RAFT_EV_LEARNER});
    m->assigned = sum_of(wanted->group.peers, wanted->group.peer_count);
    group_member_check_peers(m);
    return true;
}

void group_member_apply_log_tail(const struct group_member *m)
{
    if (m == NULL || m->group == NULL || js_group_state(m->group).leading)
        return;
    int rc = raft_node_hand_up_rest(raft_group_node(m->group));
    if (rc != 0)
        log_limited_key(m->node->options.log, LOG_ERR, m->config.name,
                        "JetStream cluster '%.*s > %s' could not read the end of log %.*s: %s",
                        LOG_SLICE(m->config.account), m->stream->name, LOG_SLICE(m->config.name),
                        store_rc_text(files_rc(rc)));
}

void group_member_put(const struct group_member *m, raft_id leader, bool leads, struct codec_json_writer *w)
{
    const struct js_peer *p = js_node_peer(m->node, leader);
    codec_json_object(w);
    codec_json_put_string(w, "name", m->node->options.clustering.name);
    codec_json_put_string(w, "raft_group", m->config.name);
    if (p != NULL)
        codec_json_put_string(w, "leader", p->name);
    if (leads)
        js_time_put(w, "leader_since", m->since);
    if (m->commits_written)
        codec_json_put_string(w, "midge_replica_ack", SLICE_LIT("written"));
    js_group_put_traffic(m->node->cluster, m->group, w);
    codec_json_key(w, SLICE_LIT("replicas"));
    js_group_put_replicas(m->node->cluster, m->group, false, w);
}

const char *group_member_health_error(const struct group_member *m, char text[JS_HEALTH_TEXT])
{
    if (m->awaits_copy && m->awaited == 0 && js_group_state(m->group).leader == 0) {
        snprintf(
            text, JS_HEALTH_TEXT,
            "group waits for a replica with its data, because this volume has none. If no volume has any, "
            "delete the stream, or let it begin again with `midge cluster begin-again`, or at the next start "
            "with " VOLUME_LOSS_ADVICE);
        /* If a member has not replied yet, this replaces the text with an error that names it, which is
         * better advice. */
        (void)js_group_health_error(m->node->cluster, m->group, text);
        return text;
    }
    if (m->awaited == 0 || js_group_state(m->group).leader != 0)
        return js_group_health_error(m->node->cluster, m->group, text);
    const struct js_peer *p = js_node_peer(m->node, m->awaited);
    slice name = p != NULL ? p->name : slice_make(&m->awaited, sizeof m->awaited);
    snprintf(text, JS_HEALTH_TEXT,
             "group waits for its removed replica %.*s, which may have the only copy of acknowledged data; "
             "start that "
             "server, or give the data up with `midge cluster remove %s%.*s`",
             LOG_SLICE(name), p != NULL ? "" : "--id ", LOG_SLICE(name));
    return text;
}

void group_member_check(const struct group_member *m, const struct group_lead *lead)
{
    const struct raft_status s = js_group_state(m->group);
    assert(s.applied <= s.processed && s.processed <= s.commit && s.commit <= s.pindex);
    assert(!s.leading || (s.role == RAFT_LEADER && s.leader == js_cluster_self(m->node->cluster)));
    /* A member that has failed is about to close, and no longer reports an election. */
    assert(lead->won == (s.leading ? s.term : 0) || raft_node_error(raft_group_node(m->group)) != 0);
}

bool group_member_is_catching_up(const struct group_member *m, raft_id id)
{
    struct raft_peer_status p;
    if (js_peer_can_serve(js_node_peer(m->node, id), js_stream_key(m->config.account, m->config.stream)))
        return false;
    if (m->consumer == NULL && replica_lag(m->stream->replica, slice_make(&id, sizeof id)) > 0)
        return true;
    for (size_t i = 0; raft_peer_at(raft_node_raft(raft_group_node(m->group)), i, &p); i++) {
        if (p.id == id)
            return !p.caught_up;
    }
    return false;
}

struct group_member *group_member_find(const struct hosted_stream *h, slice consumer)
{
    return consumer.len > 0 ? names_get(&h->consumers.members, consumer) : replica_member(h);
}

void js_replicas_reset(struct hosted_stream *h)
{
    /* A stream that was in no Raft group has messages that no peer can supply, so its whole directory is set
     * aside. */
    enum js_removal_reason why = h->replica == NULL                   ? JS_REMOVAL_ELSEWHERE
                                 : replica_is_rolled_back(h->replica) ? JS_REMOVAL_ROLLED_BACK
                                                                      : JS_REMOVAL_DIVERGED;
    hosted_stream_report(h, JS_EVENT_DIVERGED, SLICE_EMPTY, why);
}

/* ---- the engines' callbacks ---- */

enum raft_rc group_member_propose(const struct group_member *m, uint64_t term,
                                  const struct raft_entry *entries, size_t count, bool must_sync)
{
    const struct raft_event e = {
        .type = RAFT_EV_PROPOSE, .must_sync = must_sync, .term = term, .entries = entries, .count = count};
    return js_group_event(m->group, e);
}

void group_member_applied(void *ctx, uint64_t processed, uint64_t applied)
{
    js_group_applied(((struct group_member *)ctx)->group, processed, applied);
}

void group_member_step_down(void *ctx)
{
    const struct group_member *m = ctx;
    /* This fails only if this replica does not lead. */
    (void)js_group_step_down(m->node->cluster, m->group, 0);
}

/* ---- permission to lead ---- */

static void allow_leadership(struct group_member *m, bool on)
{
    if (m->group == NULL)
        return;
    if (!on)
        group_member_step_down(m);
    m->barred = !on;
    update_observer(m);
}

void group_member_give_up(struct group_member *m)
{
    m->gave_up = true;
    hosted_stream_report(m->stream, JS_EVENT_WRITE_FAILED, SLICE_EMPTY, 0);
    allow_leadership(m, false);
}

/* A call of js_node_allow_leadership, for all shards. A server must not lead an account's streams while the
 * account's clients on other servers cannot reach it. */
struct permission {
    struct js_node *node;
    bool on;
    slice account; /* stored after the struct */
};

static void apply_permission_on_loop(struct net_loop *l, void *ctx)
{
    const struct permission *p = ctx;
    for (struct hosted_stream *h = p->node->shards[l->index].streams; h != NULL; h = h->next) {
        if (h->replica == NULL || !slice_eq(h->account->name, p->account))
            continue;
        allow_leadership(replica_member(h), p->on);
        for (size_t i = 0; i < h->consumers.members.count; i++)
            allow_leadership(h->consumers.members.items[i].value, p->on);
    }
}

void js_node_allow_leadership(struct js_node *n, slice account, bool on)
{
    if (n->cluster == NULL)
        return;
    struct permission *p = must_malloc(sizeof *p + account.len);
    *p = (struct permission){.node = n, .on = on, .account = {(uint8_t *)(p + 1), account.len}};
    memcpy(p + 1, account.ptr, account.len);
    net_gather(n->options.loops, apply_permission_on_loop, free, p);
}
