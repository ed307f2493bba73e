/* Goes through a shard's Raft groups while this server cannot serve (raft_groups/fitness.h) or balances its
 * leaders (raft_groups/balance.h), and begins the handovers that those ask for. */
#include "jetstream/node/consumers/beside_leader.h"
#include "jetstream/node/control/control.h"
#include "jetstream/raft_groups/balance.h"

/* Returns whether leader balancing may move this member's leadership. It skips a consumer with a pinned
 * client, and a busy consumer on its stream leader's server, because beside_leader.c keeps it there. */
static bool may_move_leadership(const struct group_member *m)
{
    if (handover_is_active(&m->handover) || !m->handover.ops->serves(m->handover.ctx))
        return false;
    const struct hosted_consumer *c =
        m->consumer != NULL ? hosted_consumer_find(m->stream, slice_str(m->consumer)) : NULL;
    return c == NULL ||
           !(consumer_has_pinned_client(c->engine) || beside_leader_has_active_consumer(c->replica));
}

static void review(struct group_member *m, const struct js_lag *lag, uint32_t leads[JS_LEAD_KINDS])
{
    struct js_cluster *c = m->node->cluster;
    enum js_lead_kind kind = m->consumer != NULL ? JS_LEAD_CONSUMER : JS_LEAD_STREAM;
    if (m->group == NULL)
        return;
    if (js_group_review(c, m->group, lag)) {
        if (m->handover.out.state == HANDOVER_STAYS)
            (void)handover_begin(&m->handover, 0); /* The call cannot fail, because this member leads. */
        return;
    }
    const struct raft_status s = js_group_state(m->group);
    if (!s.leading || s.peers.count < 2)
        return;
    leads[kind]++;
    raft_id to = may_move_leadership(m) ? js_balance_take_turn(c, m->group, kind) : 0;
    if (to != 0)
        (void)handover_begin(&m->handover, to); /* The call cannot fail, because this member leads. */
}

/* Sends the mirrors and sources that read from this replica to the leader, if the replica is suspended or its
 * log has failed. Such a replica gets no more messages, so its heartbeats would tell them that nothing is
 * missing while the other replicas advance. */
static void redirect_mirrors_and_sources(struct hosted_stream *h)
{
    if (replica_group(h) == NULL ||
        (js_group_state(replica_group(h)).role != RAFT_CLOSED && !replica_damage_of(h->replica).rests))
        return;
    for (size_t i = 0; i < h->consumers.hosted.count; i++)
        hosted_consumer_redirect_mirror_or_source(h->consumers.hosted.items[i].value);
}

void group_members_review(struct js_shard *s)
{
    JS_ASSERT_OWNER(s);
    uint32_t leads[JS_LEAD_KINDS] = {0};
    for (struct hosted_stream *h = s->streams; h != NULL; h = h->next) {
        const struct js_lag *lag = h->replica != NULL ? replica_check_lag(h->replica) : NULL;
        if (h->replica != NULL) {
            review(replica_member(h), lag, leads);
            redirect_mirrors_and_sources(h);
            if (replica_is_broken(h->replica) || replica_lacks_tier(h->replica) || h->role.leaves_gets)
                hosted_stream_wake(h); /* Whether it serves direct gets depends on the other members. */
        }
        stranded_review(h);
        for (struct consumer_replica *r = h->consumers.replicas; r != NULL; r = r->next)
            review(&r->member, lag, leads);
    }
    js_balance_set_counts(s->node->cluster, s->loop->index, leads);
}
