#include "jetstream/node/clustered/clustered_leaving.h"

#include "jetstream/assignments/group_builder.h"
#include "jetstream/node/clustered/clustered_api.h"

/* These subjects follow "$SYS.JSC.". The body is the ID of a server process, so that a notice no longer
 * applies after a restart. */
#define LEAVING   "SERVER.LEAVING"
#define EVACUATED "SERVER.EVACUATED"

#define REPEAT (100 * NS_PER_MS)

static const struct js_peer *self_of(const struct js_clustered *c)
{
    return js_node_peer(c->node, js_cluster_self(c->node->cluster));
}

/* Returns whether this is a push consumer without a subscriber, as object reads and key listings leave them.
 * Nobody waits for such a consumer, and its move would cost a Raft group. A move that has begun is completed.
 * All servers of a cluster see the same subscriptions, so the meta leader and the server that stops agree. */
static bool is_abandoned(void *ctx, const struct asset_stream *s, const struct consumer_assignment *k)
{
    const struct js_clustered *c = ctx;
    const struct js_account *a = js_account_find(c->node, s->account);
    return k->config.deliver_subject.len > 0 && !k->group.has_desired && a != NULL &&
           a->state == JS_ACCOUNT_ON &&
           !sublist_has_interest(a->account->sublist, k->config.deliver_subject,
                                 c->node->api_shard->delivery->scratch);
}

/* Returns whether this server has a consumer that is moving away, or that the meta leader will move. */
static bool has_consumers_to_move(struct js_clustered *c)
{
    const struct js_peers *peers = js_cluster_peers(c->node->cluster);
    for (struct meta_walk w = {.table = c->table}; meta_walk_next(&w);) {
        for (size_t i = 0; i < w.stream->consumers.count; i++) {
            const struct asset_consumer *k = w.stream->consumers.items[i].value;
            const struct codec_json_strings *homes = meta_homes_of_ephemeral(w.stream, k, slice_str(c->self));
            if (homes == NULL || is_abandoned(c, w.stream, k->now))
                continue;
            for (size_t j = 0; j < homes->count; j++) {
                const struct js_peer *p = js_peers_named(peers, homes->items[j]);
                if (p != self_of(c) && js_peer_takes_handovers(p))
                    return true;
            }
        }
    }
    return false;
}

/* Returns whether the meta leader, or a member that may soon be elected, acts on a notice. */
static bool meta_group_can_move(const struct js_clustered *c, const struct raft_group *meta)
{
    const struct raft_status s = js_group_state(meta);
    bool able = false,
         changes = s.role == RAFT_LEADER || !js_peer_is_available(js_node_peer(c->node, s.leader));
    for (uint32_t i = 0; i < s.peers.count; i++) {
        if (changes || s.leader == s.peers.ids[i])
            able |= js_peer_takes_handovers(js_node_peer(c->node, s.peers.ids[i]));
    }
    return able && js_cluster_quorum_is_online(c->node->cluster, meta);
}

static void announce_leaving(struct js_clustered *c)
{
    js_clustered_publish(c, SLICE_LIT("$SYS.JSC." LEAVING), SLICE_EMPTY, self_of(c)->server_id);
}

/* Announces again that this server leaves, if ephemeral consumers still have to move away, and schedules the
 * next check. */
static void repeat_notice(void *ctx)
{
    struct js_clustered *c = ctx;
    const struct raft_group *meta = js_cluster_meta(c->node->cluster);
    bool moves = meta != NULL && meta_group_can_move(c, meta) && has_consumers_to_move(c);
    atomic_store(&c->leaving->moves_consumers, moves);
    if (moves)
        announce_leaving(c);
    js_node_arm(c->node, &c->leaving->timer, moves ? REPEAT : NS_PER_SECOND, repeat_notice, c);
}

/* The first check for consumers to move is delayed, so that it sees those which the meta leader placed here
 * before it got the notice. */
void js_leaving_begin(struct js_clustered *c)
{
    JS_ASSERT_API_LOOP(c->node);
    if (c->system == NULL || c->ended)
        return;
    atomic_store(&c->leaving->moves_consumers, true);
    announce_leaving(c);
    handover_leave(&c->handover, false);
    js_node_arm(c->node, &c->leaving->timer, REPEAT, repeat_notice, c);
}

void js_leaving_note_evacuation(struct js_clustered *c, const struct js_peer *p)
{
    if (p == NULL)
        return;
    js_clustered_publish(c, SLICE_LIT("$SYS.JSC." EVACUATED), SLICE_EMPTY, p->server_id);
    (void)js_cluster_mark_peer(c->node->cluster, p->server_id, JS_MARK_EVACUATED);
}

void js_leaving_on_new_leader(struct js_clustered *c)
{
    if (self_of(c)->evacuated)
        js_leaving_note_evacuation(c, self_of(c));
}

/* [meta leader] A server of another cluster may have subscriptions that are unknown here, so all of its
 * consumers move. */
static void move_consumers(struct js_clustered *c, raft_id id)
{
    struct js_failure why = {0};
    const struct js_peer *p = js_node_peer(c->node, id);
    bool is_local = p != NULL && slice_eq(p->cluster, self_of(c)->cluster);
    if (!meta_lead_move_ephemerals(c->lead, slice_make(&id, sizeof id), is_local ? is_abandoned : NULL, c,
                                   js_node_wall(c->node), &why))
        log_err(c->node->options.log, "JetStream cluster leader: %s", why.text);
}

bool js_leaving_receive(struct js_clustered *c, slice what, slice body)
{
    JS_ASSERT_API_LOOP(c->node);
    bool leaves = slice_eq_str(what, LEAVING);
    if (!leaves && !slice_eq_str(what, EVACUATED))
        return false;
    raft_id id = js_cluster_mark_peer(c->node->cluster, body, leaves ? JS_MARK_LEAVING : JS_MARK_EVACUATED);
    if (leaves && id != 0 && c->lead != NULL && c->handover.out.state == HANDOVER_STAYS)
        move_consumers(c, id);
    return true;
}
