/* The steps of a migration that run on the stream's loop, where they inspect or change the Raft group. */
#include "jetstream/node/clustered/clustered_converge_private.h"
#include "jetstream/node/hosted/hosted_stream.h"
#include "jetstream/node/node_state.h"
#include "jetstream/node/replica/consumer_replica.h"
#include "jetstream/node/replica/replica.h"

static struct raft_group *group_of(const struct converging *g)
{
    if (g->consumer.len > 0)
        return consumer_replica_group(consumer_replica_find(g->stream, g->consumer));
    return replica_group(g->stream->replica);
}

static void add_peer(struct converging *g, const struct raft_status *s, const struct raft_peer_status *p,
                     int64_t now)
{
    struct converge_view *v = &g->view;
    struct converge_peer *to = &v->peers[v->count];
    if (v->count == PEER_SET_MAX)
        return;
    *to = (struct converge_peer){.member = p->member,
                                 .current = p->current,
                                 .caught_up = p->caught_up,
                                 .silent = p->last_heard > 0 ? now - p->last_heard : INT64_MAX,
                                 .lag = p->lag};
    to->live = to->silent <= RAFT_LIVE;
    for (uint32_t i = 0; i < s->peers.count; i++)
        to->member |= s->peers.ids[i] == p->id;
    raft_id_text(p->id, to->id);
    if (g->consumer.len == 0)
        to->fetching = replica_lag(g->stream->replica, slice_make(to->id, 8)) > 0;
    v->count++;
}

static void look(struct converging *g, struct raft_group *group)
{
    struct raft_status s;
    struct raft_peer_status p;
    raft_id self = js_cluster_self(g->stream->shard->node->cluster);
    int64_t now = raft_group_now(group);
    js_group_status(group, &s);
    g->view.term = s.leading ? s.term : 0;
    g->view.leaderless = s.leader == 0;
    g->view.changing = s.changing;
    for (uint32_t i = 0; i < s.peers.count; i++) {
        if (s.peers.ids[i] == self)
            add_peer(
                g, &s,
                &(struct raft_peer_status){.id = self, .current = true, .caught_up = true, .last_heard = now},
                now);
    }
    for (size_t i = 0; raft_peer_at(raft_node_raft(raft_group_node(group)), i, &p); i++)
        add_peer(g, &s, &p, now);
}

static void act(const struct converging *g, struct raft_group *group)
{
    struct js_cluster *c = g->stream->shard->node->cluster;
    if (g->act == CONVERGE_ADD)
        js_group_event(group, (struct raft_event){.type = RAFT_EV_ADD_PEER, .peer = g->peers[0]});
    else if (g->act == CONVERGE_REMOVE)
        js_group_event(group, (struct raft_event){.type = RAFT_EV_REMOVE_PEER, .peer = g->peers[0]});
    else if (g->act == CONVERGE_STEP_DOWN)
        js_group_step_down(c, group, g->peers[0]);
    else if (g->act == CONVERGE_HEARTBEAT)
        js_group_event(group, (struct raft_event){.type = RAFT_EV_HEARTBEAT});
    else if (g->act == CONVERGE_EVICT)
        js_group_event(group, (struct raft_event){.type = RAFT_EV_EVICT,
                                                  .peers = {.count = g->peer_count, .ids = g->peers}});
}

void js_converge_run_step(struct net_task *task, struct net_loop *l)
{
    struct converging *g = (struct converging *)task;
    struct hosted_stream *h = g->stream;
    struct store_state st;
    (void)l;
    if (h->shard->stopped)
        return; /* it is freed with the node */
    struct raft_group *group = hosted_stream_is_open(h) && stream_ready(h->engine) ? group_of(g) : NULL;
    bool acts = g->act != CONVERGE_WAIT;
    g->view = (struct converge_view){.leaderless = false};
    if (group != NULL && acts)
        act(g, group);
    else if (group != NULL)
        look(g, group);
    if (group != NULL && !acts) {
        store_state(stream_store(h->engine), &st);
        g->view.last = st.last;
    }
    g->post.fn = js_converge_step_done;
    net_post(h->shard->node->api_loop, &g->post);
}
