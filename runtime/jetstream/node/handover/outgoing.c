/* The old leader's side of a handover. */
#include "jetstream/node/handover/handover_private.h"

enum { RELAY_STEP = 4096 }; /* The most requests that one turn relays. */

#define STAYS JS_TO(HANDOVER_STAYS)

static const struct js_state states[] = {
    [HANDOVER_STAYS] = {"staying leader", STAYS | JS_TO(HANDOVER_WANTED)},
    [HANDOVER_WANTED] = {"leaving leader", STAYS | JS_TO(HANDOVER_DRAINING)},
    [HANDOVER_DRAINING] = {"draining leader", STAYS | JS_TO(HANDOVER_ELECTION)},
    [HANDOVER_ELECTION] = {"former leader", STAYS | JS_TO(HANDOVER_BACKLOG)},
    [HANDOVER_BACKLOG] = {"former leader with a backlog", STAYS | JS_TO(HANDOVER_RELAYING)},
    [HANDOVER_RELAYING] = {"relaying former leader", STAYS},
};

static void enter(struct handover *h, enum handover_out state)
{
    js_check_transition(h->shard, states, h->out.state, state, "a handover");
    assert(state != HANDOVER_STAYS || (h->out.held.first == NULL && h->out.budget.count == 0));
    if (h->out.state == HANDOVER_STAYS)
        atomic_fetch_add(&h->shard->node->handovers, 1);
    if (state == HANDOVER_STAYS)
        atomic_fetch_sub(&h->shard->node->handovers, 1);
    h->out.state = state;
    h->out.deadline = handover_now(h) + HANDOVER_TIMEOUT;
}

static enum delivery_verdict send_to(const struct handover *h, raft_id peer, enum handover_kind kind)
{
    return handover_send(h, (struct handover_msg){.kind = kind, .peer = peer, .term = h->out.term});
}

/* Steps down in favour of the preferred successor. In lame duck mode it also keeps this server from being
 * elected again. */
static void step_down(struct handover *h)
{
    struct raft_group *g = h->ops->group(h->ctx);
    (void)js_group_step_down(h->shard->node->cluster, g,
                             h->out.peer); /* It may have lost the lead already. */
    if (atomic_load(&h->shard->node->lame_duck))
        js_group_notify(g, (struct raft_event){.type = RAFT_EV_STOP});
}

/* Sends a message to the other members that can succeed. Returns their number, or 0 if one of them is not
 * subscribed. */
static unsigned send_to_members(const struct handover *h, const struct raft_status *s,
                                enum handover_kind kind)
{
    const struct js_node *n = h->shard->node;
    unsigned available = 0;
    bool all = true;
    for (uint32_t i = 0; i < s->peers.count; i++) {
        if (s->peers.ids[i] == js_cluster_self(n->cluster) ||
            !js_peer_is_available(js_node_peer(n, s->peers.ids[i])))
            continue;
        available++;
        all &= send_to(h, s->peers.ids[i], kind) == DELIVERY_YES;
    }
    return all ? available : 0;
}

/* Ends the held requests after relaying has failed or has not begun. If this member `leads` again, it queues
 * them to be served; otherwise it refuses them. Returns the number of refused requests. */
static size_t end_held(struct handover *h, bool leads)
{
    size_t refused = 0;
    for (; h->out.held.first != NULL; held_drop_first(&h->out.held)) {
        if (leads && incoming_add(h, &h->out.held.first->msg))
            continue;
        h->ops->refuse(h->ctx, &h->out.held.first->msg);
        refused++;
    }
    return refused;
}

/* Ends the handover. A leader that was elected again serves the requests that it still holds. */
static void finish(struct handover *h)
{
    assert(h->out.state != HANDOVER_STAYS);
    const struct raft_status s = js_group_state(h->ops->group(h->ctx));
    if (h->out.state >= HANDOVER_BACKLOG)
        (void)send_to(h, h->out.peer, KIND_END); /* If END is lost, the successor's wait times out. */
    else
        (void)send_to_members(h, &s, KIND_END);
    size_t refused = end_held(h, s.role == RAFT_LEADER && h->out.state <= HANDOVER_ELECTION);
    if (refused > 0)
        log_limited_key(
            h->shard->node->options.log, LOG_WRN, SLICE_LIT("handover"),
            "JetStream cluster: %zu requests have failed, because no new leader has taken them over",
            refused);
    h->out.by_operator = false;
    enter(h, HANDOVER_STAYS);
    h->ops->changed(h->ctx);
}

static void offer(struct handover *h, const struct raft_status *s)
{
    assert(h->out.state == HANDOVER_WANTED && h->in.state == HANDOVER_NONE);
    bool possible = s->leading && h->ops->serves(h->ctx) &&
                    js_cluster_quorum_is_online(h->shard->node->cluster, h->ops->group(h->ctx));
    h->out.term = s->term;
    h->out.index = 0;
    h->out.candidates = possible ? send_to_members(h, s, KIND_OFFER) : 0;
    if (h->out.candidates == 0) {
        step_down(h);
        finish(h);
        return;
    }
    enter(h, HANDOVER_DRAINING);
    h->ops->changed(h->ctx);
}

static void offer_when_ready(struct handover *h)
{
    const struct raft_group *g = h->ops->group(h->ctx);
    const struct raft_status s = js_group_state(g);
    if (h->in.state == HANDOVER_NONE && ((s.leading && h->ops->serves(h->ctx)) ||
                                         js_group_is_led_elsewhere(g) || handover_now(h) >= h->out.deadline))
        offer(h, &s);
}

static void request_handover(struct handover *h, raft_id preferred)
{
    if (h->out.state >= HANDOVER_ELECTION)
        finish(h);
    if (h->out.state != HANDOVER_STAYS)
        return;
    h->out.peer = preferred;
    enter(h, HANDOVER_WANTED);
    offer_when_ready(h);
    handover_wake(h);
}

bool handover_begin(struct handover *h, raft_id preferred)
{
    JS_ASSERT_OWNER(h->shard);
    const struct raft_group *g = h->ops->group(h->ctx);
    if (g == NULL || js_group_state(g).role != RAFT_LEADER)
        return false;
    request_handover(h, preferred);
    return true;
}

void handover_leave(struct handover *h, bool chosen)
{
    struct raft_group *g = h->ops->group(h->ctx);
    if (g == NULL || js_group_state(g).peers.count <= 1 || handover_begin(h, 0))
        return;
    if (chosen && js_group_state(g).pindex == 0)
        request_handover(h, 0);
    else
        js_group_notify(g, (struct raft_event){.type = RAFT_EV_STOP});
}

/* Returns whether all accepted requests are complete. It waits only for the log entries that existed when the
 * host was first drained, because sources and retention keep proposing. */
static bool is_drained(struct handover *h, const struct raft_status *s)
{
    if (!h->ops->is_drained(h->ctx))
        return false;
    if (h->out.index == 0)
        h->out.index = s->pindex;
    return s->processed >= h->out.index;
}

/* Relays up to `most` held requests to the successor. Returns whether none is left. */
static bool relay(struct handover *h, size_t most)
{
    size_t sent = 0;
    assert(h->out.state >= HANDOVER_BACKLOG);
    for (; h->out.held.first != NULL && sent < most; sent++) {
        const struct handover_msg m = {.kind = KIND_REQUEST,
                                       .peer = h->out.peer,
                                       .term = h->out.term,
                                       .request = &h->out.held.first->msg};
        if (handover_send(h, m) != DELIVERY_YES)
            break;
        held_drop_first(&h->out.held);
    }
    if (sent == most)
        handover_wake(h);
    return h->out.held.first == NULL;
}

void outgoing_turn(struct handover *h, const struct raft_status *s)
{
    bool overdue = handover_now(h) >= h->out.deadline;
    const size_t held = h->out.budget.count;
    switch (h->out.state) {
    case HANDOVER_STAYS:
        return;
    case HANDOVER_WANTED:
        offer_when_ready(h);
        return;
    case HANDOVER_DRAINING:
        if (overdue || !s->leading || h->out.candidates == 0 || is_drained(h, s)) {
            enter(h, HANDOVER_ELECTION);
            step_down(h);
        }
        return;
    case HANDOVER_ELECTION:
        if (overdue || s->role == RAFT_LEADER || h->out.candidates == 0 ||
            !js_cluster_quorum_is_online(h->shard->node->cluster, h->ops->group(h->ctx)))
            finish(h);
        return;
    case HANDOVER_BACKLOG:
        if (relay(h, RELAY_STEP) && send_to(h, h->out.peer, KIND_GO) == DELIVERY_YES)
            enter(h, HANDOVER_RELAYING);
        else if (overdue || s->role == RAFT_LEADER)
            finish(h);
        break;
    case HANDOVER_RELAYING:
        if ((relay(h, RELAY_STEP) && overdue) || handover_now(h) >= h->out.deadline + HANDOVER_TIMEOUT ||
            s->role == RAFT_LEADER)
            finish(h);
        break;
    }
    if (h->out.budget.count < held)
        h->ops->changed(h->ctx);
}

/* Returns how long the old leader stays subscribed after LISTENING. The time grows with the round trip to a
 * hub, which sends to the old leader until it learns of the successor. It is capped, because the successor
 * waits for END no longer than HANDOVER_TIMEOUT. */
static int64_t overlap(const struct handover *h)
{
    int64_t wanted = HANDOVER_OVERLAP + (h->account != NULL ? 2 * atomic_load(&h->account->hub_rtt) : 0);
    return wanted < HANDOVER_TIMEOUT / 2 ? wanted : HANDOVER_TIMEOUT / 2;
}

void outgoing_receive(struct handover *h, const struct handover_msg *m)
{
    bool current = handover_holds(h) && m->term == h->out.term;
    if (m->kind == KIND_ACCEPT && current && h->out.state == HANDOVER_ELECTION) {
        h->out.peer = m->peer;
        enter(h, HANDOVER_BACKLOG);
    } else if (m->kind == KIND_ACCEPT) {
        (void)handover_send(h, (struct handover_msg){.kind = KIND_END, .peer = m->peer, .term = m->term});
    } else if (m->kind == KIND_DECLINE && current) {
        h->out.candidates -= h->out.candidates > 0;
    } else if (m->kind == KIND_LISTENING && current && h->out.state == HANDOVER_RELAYING) {
        h->out.deadline = handover_now(h) + overlap(h);
    }
}

bool handover_hold(struct handover *h, const struct internal_msg *m)
{
    assert(h->out.state != HANDOVER_STAYS); /* Nothing would release the request. */
    if (held_add(&h->out.held, &h->out.budget, HELD_HANDOVER, sizeof(struct held_request), m) == NULL)
        return false;
    handover_wake(h);
    return true;
}

void outgoing_close(struct handover *h)
{
    if (h->out.state >= HANDOVER_BACKLOG) {
        (void)relay(h, SIZE_MAX);
        (void)send_to(h, h->out.peer, KIND_END);
    }
    if (!h->shard->stopped && !h->ops->broadcast)
        (void)end_held(h, false);
    held_drop_all(&h->out.held);
    enter(h, HANDOVER_STAYS);
}
