#include "jetstream/node/hosted/hosted.h"
#include "jetstream/node/hosted/hosted_log.h"
#include "jetstream/node/replica/replica.h"
#include "jetstream/node/replica/replica_private.h"
#include "jetstream/stream/holder.h"
#include "jetstream/stream/sync.h"

#include <errno.h>

static bool has_had_no_message(const struct hosted_stream *h)
{
    uint64_t last = hosted_store_state(h).last;
    return last == 0 || last < stream_config(h->engine)->first_seq;
}

/* Returns true, and reports JS_EVENT_UNRESTORED, if an interrupted restore has left the stream without
 * messages. An elected replica that has never had a message proves that no other replica has one. */
static bool lacks_backup(const struct replica *r)
{
    struct hosted_stream *h = r->member.stream;
    if (!r->unrestored || r->member.group == NULL || !js_group_state(r->member.group).leading ||
        !has_had_no_message(h))
        return false;
    hosted_stream_report(h, JS_EVENT_UNRESTORED, SLICE_EMPTY, stream_created(h->engine));
    return true;
}

/* Returns whether a stream that is scaled up is still syncing its messages and its new meta.inf. With the old
 * meta.inf, a restart would serve the stream as R1. The stream's tasks are paused during that update. */
static bool prepares_for_log(const struct replica *r)
{
    const struct hosted_stream *h = r->member.stream;
    return replica_role(r) == GROUP_ALONE && (h->tasks.is_paused || stream_awaits_sync(h->engine));
}

/* The founder announces its messages only after its first election, which makes the other members electable
 * too. Any of those would serve the stream without its messages. */
bool replica_awaits_founder(const struct replica *r)
{
    if (r->founder == 0 || r->founder == js_cluster_self(r->member.node->cluster) || r->member.group == NULL)
        return false;
    const struct raft_status s = js_group_state(r->member.group);
    return s.leading && js_group_has_member(&s, r->founder) && has_had_no_message(r->member.stream);
}

/* Steps down in favour of the founder once it is current. The founder then announces its messages. */
bool replica_follow_founder(struct replica *r)
{
    struct raft_peer_status p;
    for (size_t i = 0;
         replica_awaits_founder(r) && raft_peer_at(raft_node_raft(raft_group_node(r->member.group)), i, &p);
         i++) {
        if (p.id == r->founder && p.current)
            /* This fails only if this replica does not lead. */
            (void)js_group_step_down(r->member.node->cluster, r->member.group, r->founder);
    }
    return replica_awaits_founder(r);
}

bool replica_may_lead(void *ctx)
{
    return !prepares_for_log(ctx) && !replica_repair_blocks_lead(&((const struct replica *)ctx)->repair) &&
           !lacks_backup(ctx) && !replica_awaits_founder(ctx);
}

/* Records that the stream has had a leader. If that is another server, this replica can get the messages from
 * it, so an interrupted restore on this server no longer takes the stream offline. */
void replica_note_served(struct replica *r)
{
    r->founder = 0;
    r->unrestored &= atomic_load(&r->member.stream->role.leader) == 0;
}

void replica_on_note(void *ctx, const struct raft_effect *note)
{
    struct replica *r = ctx;
    struct hosted_stream *h = r->member.stream;
    struct log *log = r->member.node->options.log;
    switch (note->note) {
    case RAFT_NOTE_LEADER:
        atomic_store(&h->role.leader, 0);
        atomic_store(&h->role.leaderless, 0);
        stream_group_on_leader_change(r->engine, true, note->term);
        group_member_check_peers(&r->member);
        if (r->founder == js_cluster_self(r->member.node->cluster))
            stream_group_announce_again(r->engine);
        return;
    case RAFT_NOTE_NOT_LEADER:
        atomic_store(&h->role.leader, note->peer);
        if (note->peer != 0) {
            leader_wait_drop(&r->member.unled);
            atomic_store(&h->role.leaderless, 0);
            /* Until the founder has served, another leader proves nothing, because it only returns the
             * leadership to the founder. */
            r->unrestored &= r->founder != 0;
            js_waiters_drop(&h->tasks.clients); /* the leader replies */
            stream_group_new_leader(r->engine);
        }
        stream_group_on_leader_change(r->engine, false, note->term);
        return;
    case RAFT_NOTE_LEADER_LOST:
        atomic_store(&h->role.leader, 0);
        if (atomic_load(&h->role.leaderless) == 0)
            atomic_store(&h->role.leaderless, h->shard->loop->now);
        group_member_check_peers(&r->member);
        return;
    case RAFT_NOTE_DIVERGED:
        replica_yield_to_rollback(r);
        return;
    case RAFT_NOTE_MEMBERS:
        r->regrouped = true;
        hosted_stream_wake(h);
        return;
    case RAFT_NOTE_LOST_QUORUM:
        log_about(log, LOG_WRN, hosted_names(h, SLICE_EMPTY),
                  "JetStream cluster stream '%.*s > %s' has NO quorum, stalled", LOG_SLICE(h->account->name),
                  h->name);
        atomic_store(&h->role.leaderless, h->shard->loop->now - HOSTED_LEADERLESS_NS - 1);
        group_advise(&r->member, NULL, GROUP_QUORUM_LOST);
        return;
    case RAFT_NOTE_CAUGHT_UP:
        stream_group_delayed(r->engine, js_group_state(r->member.group).pindex);
        return;
    case RAFT_NOTE_WAITING:
        js_group_log_waiting(r->member.node->cluster, r->member.group, h->account->name, slice_str(h->name),
                             SLICE_EMPTY);
        return;
    case RAFT_NOTE_CLOSED:
        if (raft_node_error(raft_group_node(r->member.group)) ==
            -ECANCELED) /* replica_check_copied_snapshot has discarded the log on purpose. */
            return;
        log_about(log, LOG_ERR, hosted_names(h, SLICE_EMPTY),
                  "JetStream cluster stream '%.*s > %s': its log could not be written: %s",
                  LOG_SLICE(h->account->name), h->name,
                  strerror(-raft_node_error(raft_group_node(r->member.group))));
        group_advise_full(h);
        return;
    case RAFT_NOTE_REOPENED:
        log_about(log, LOG_INF, hosted_names(h, SLICE_EMPTY),
                  "JetStream cluster stream '%.*s > %s': its log is open again", LOG_SLICE(h->account->name),
                  h->name);
        return;
    default:
        return;
    }
}

static void stop_serving(struct replica *r)
{
    struct hosted_stream *h = r->member.stream;
    hosted_stream_publish_role(h, replica_leads(h->replica));
    reads_lead(&r->reads, false);
    hosted_stream_resubscribe(h);
    hosted_source_close(h);
    hosted_stream_report(h, JS_EVENT_LEAD_LOST, SLICE_EMPTY, 0);
}

static void start_serving(struct replica *r, int64_t now)
{
    struct hosted_stream *h = r->member.stream;
    stream_group_serve(r->engine);
    hosted_stream_publish_role(h, replica_leads(h->replica));
    reads_lead(&r->reads, true);
    hosted_stream_resubscribe(h);
    r->member.since = stream_wall(r->member.stream->engine, now);
    log_about(r->member.node->options.log, LOG_INF, hosted_names(h, SLICE_EMPTY),
              "JetStream cluster new stream leader for '%.*s > %s'", LOG_SLICE(h->account->name), h->name);
    group_advise(&r->member, NULL, GROUP_LEADER_ELECTED);
    leader_wait_serve(&r->member.unled);
}

/* A stream that has served as R1 during a scale-up continues without a break if it is ready to lead. */
void replica_follow_role(struct replica *r, enum group_role before, int64_t now)
{
    struct hosted_stream *h = r->member.stream;
    struct stream_group_status s;
    stream_group_status(r->engine, &s);
    bool starts = replica_role(r) == GROUP_ELECTED && !s.broken && !stream_group_lags_meta(r->engine) &&
                  !handover_delays_lead(&r->member.handover);
    if (replica_role(r) != before && (before == GROUP_LEADER || (before == GROUP_ALONE && !starts)))
        stop_serving(r);
    if (starts)
        start_serving(r, now);
    if (group_lead_is_due(stream_group_lead(r->engine)) && stream_ready(h->engine) && replica_may_lead(r))
        hosted_stream_wake(h); /* A repair has ended in this turn. */
}

void replica_check_role(const struct hosted_stream *h)
{
    const struct replica *r = h->replica;
    bool serves = replica_leads(r);
    assert(h->role.raft == replica_group(h) && (r != NULL || !h->role.leaves_gets));
    assert(stream_leads(h->engine) == (r == NULL || replica_role(r) != GROUP_FOLLOWER));
    assert(hosted_stream_leads(h) == serves);
    assert(serves || h->source == NULL);
    assert(h->lacks_memory ||
           atomic_load(&h->ingest.accepts) == (serves || atomic_load(&h->role.hands_over)));
    if (replica_group(h) == NULL)
        return;
    group_member_check(&r->member, stream_group_lead(r->engine));
    assert(!group_lead_is_lost(stream_group_lead(r->engine)) || h->turn_queued || !stream_ready(h->engine));
}

bool replica_serves_alone(const struct replica *r)
{
    return replica_role(r) == GROUP_ALONE;
}

bool replica_is_configured_leader(const struct replica *r)
{
    return r == NULL || (replica_is_leader(r) && stream_group_is_configured(r->engine));
}

bool replica_leads(const struct replica *r)
{
    return r == NULL || group_role_serves(replica_role(r));
}

bool replica_has_leader(const struct replica *r)
{
    return replica_leads(r) || (r->member.group != NULL && js_group_is_led_elsewhere(r->member.group));
}
