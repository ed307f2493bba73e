#include "jetstream/node/consumers/beside_leader.h"

#define BUSY_FOR (10 * NS_PER_SECOND) /* A consumer counts as busy for this long after a delivery. */

static raft_id stream_leader(const struct consumer_replica *r)
{
    const struct raft_group *g = replica_group(r->member.stream);
    return g != NULL ? js_group_state(g).leader : 0;
}

bool beside_leader_has_active_consumer(const struct consumer_replica *r)
{
    return consumer_store_state(r->instance.state)->delivered_at > js_shard_wall(r->shard) - BUSY_FOR &&
           stream_leader(r) != 0 && consumer_replica_leader(r) == stream_leader(r);
}

/* Returns whether leadership may move to `to`. Every member must be an available midge server. */
static bool may_transfer_leadership_to(const struct group_member *m, raft_id to)
{
    const struct raft_status s = js_group_state(m->group);
    for (uint32_t i = 0; i < s.peers.count; i++) {
        const struct js_peer *p = js_node_peer(m->node, s.peers.ids[i]);
        if (!js_peer_is_available(p) || !p->is_midge)
            return false;
    }
    return !s.changing && m->handover.placed_term != s.term && js_group_has_member(&s, to) &&
           js_peer_can_serve(js_node_peer(m->node, to), JS_NO_STREAM) && !group_member_is_catching_up(m, to);
}

void beside_leader_move_consumer_if_due(struct consumer_replica *r)
{
    /* Let Raft delay commit notices to followers only while this server leads the consumer and its stream. */
    group_member_allow_late_commit_notice(&r->member, !consumer_replica_is_follower(r) &&
                                                          hosted_stream_leads(r->member.stream));
    const uint64_t delivered = consumer_store_state(r->instance.state)->delivered.consumer;
    if (consumer_replica_is_follower(r) || delivered < r->checked_at_delivery)
        r->checked_at_delivery = delivered;
    if (delivered - r->checked_at_delivery < BESIDE_DELIVERIES)
        return;
    r->checked_at_delivery = delivered;
    struct group_member *m = &r->member;
    const raft_id to = stream_leader(r);
    if (to == 0 || to == js_cluster_self(m->node->cluster) || handover_is_active(&m->handover) ||
        !may_transfer_leadership_to(m, to) ||
        consumer_has_pinned_client(hosted_consumer_find(m->stream, slice_str(r->name))->engine))
        return;
    unsigned settled = 0;
    for (const struct consumer_replica *other = m->stream->consumers.replicas;
         other != NULL && settled < BESIDE_MAX; other = other->next)
        settled += beside_leader_has_active_consumer(other);
    if (settled < BESIDE_MAX)
        (void)handover_begin(&m->handover, to); /* A failure means that this member no longer leads. */
}
