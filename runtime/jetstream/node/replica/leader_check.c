#include "jetstream/node/replica/replica.h"
#include "base/must.h"
#include "jetstream/node/replica/replica_private.h"
#include "jetstream/stream/owed.h"

#define REPLIES_MAX   4096
#define REPLIES_BYTES ((size_t)1 << 20)

struct waiter_queue {
    struct leader_waiter *first, *last;
};

struct leader_check {
    struct internal_sub box; /* Must be the first member. */
    struct js_shard *shard;
    struct group_member *member; /* NULL: the check is closed */
    struct term_probe probe;
    struct read_index point;   /* The state of the ReadIndex round. Its times are monotonic. */
    struct waiter_queue asked; /* The waiters that arrived before the probe in flight was sent. */
    struct waiter_queue later;
    struct net_timer timer;
};

static void call_all(struct waiter_queue *q, enum leader_verdict verdict)
{
    struct leader_waiter *w = q->first;
    *q = (struct waiter_queue){NULL, NULL};
    while (w != NULL) {
        struct leader_waiter *next = w->next;
        w->fn(w, verdict);
        w = next;
    }
}

static void send_probe(void *ctx, bool new_inbox)
{
    struct leader_check *c = ctx;
    term_probe_send(&c->probe, c->member, new_inbox);
}

/* Returns whether too many members are known to be offline for a quorum. A member that this server does not
 * know yet counts as online. */
static bool quorum_is_offline(const struct js_cluster *cluster, const struct raft_status *s)
{
    uint32_t reachable = 0;
    for (uint32_t i = 0; i < s->peers.count; i++) {
        const struct js_peer *p = js_peers_find(js_cluster_peers(cluster), s->peers.ids[i]);
        reachable += p == NULL || p->online;
    }
    return reachable < s->quorum;
}

/* Advances the check. Returns true if it has reached a verdict and called the waiters in `asked`. */
static bool decide(struct leader_check *c)
{
    const struct js_cluster *cluster = c->shard->node->cluster;
    /* A leader needs no other callback. */
    const struct read_link link = {.ctx = c, .request_terms = send_probe};
    if (c->member->stream == NULL) /* Look the meta group up again: joining another cluster replaces it. */
        c->member->group = js_cluster_meta(cluster);
    const struct raft_status s =
        c->member->group != NULL ? js_group_state(c->member->group) : (struct raft_status){};
    const struct read_view scene = {.leader = js_cluster_self(cluster),
                                    .term = s.term,
                                    .quorum = s.quorum,
                                    .self = js_cluster_self(cluster),
                                    .members = s.peers.ids,
                                    .member_count = s.peers.count,
                                    .leads = true};
    bool possible = s.leading && !quorum_is_offline(cluster, &s);
    if (possible && read_index_turn(&c->point, &link, &scene, c->shard->loop->now) == READ_NOW) {
        call_all(&c->asked, LEADER_CONFIRMED);
        return true;
    }
    if (possible && c->point.tries < READ_LEADERLESS_TICKS)
        return false;
    read_index_cancel(&c->point);
    call_all(&c->asked, LEADER_UNCONFIRMED);
    call_all(&c->later, LEADER_UNCONFIRMED);
    return true;
}

static void advance(void *ctx)
{
    struct leader_check *c = ctx;
    net_disarm(c->shard->loop, &c->timer);
    while (c->asked.first != NULL || c->later.first != NULL) {
        if (c->asked.first == NULL) {
            c->asked = c->later;
            c->later = (struct waiter_queue){NULL, NULL};
        }
        if (!decide(c)) {
            net_arm(c->shard->loop, &c->timer, read_index_deadline(&c->point), advance, c);
            return;
        }
    }
}

static bool on_internal_msg(struct internal_sub *box, const struct internal_msg *l)
{
    struct leader_check *c = (struct leader_check *)box;
    if (c->member != NULL) {
        term_probe_receive(&c->probe, l, &c->point);
        advance(c);
    }
    return true;
}

void leader_check_wait(struct group_member *m, struct leader_waiter *w)
{
    struct js_shard *s = m->stream != NULL ? m->stream->shard : m->node->api_shard;
    struct leader_check *c = m->check;
    JS_ASSERT_OWNER(s);
    if (c == NULL) {
        c = m->check = must_malloc(sizeof *c);
        *c = (struct leader_check){.shard = s, .member = m, .probe = {.shard = s, .box = &c->box}};
        internal_sub_init(&c->box, s->delivery, REPLIES_MAX, REPLIES_BYTES, on_internal_msg);
    }
    QUEUE_APPEND(&c->later, w, next);
    advance(c);
}

void leader_check_close(struct group_member *m)
{
    struct leader_check *c = m->check;
    if (c == NULL)
        return;
    m->check = NULL;
    c->member = NULL;
    net_disarm(c->shard->loop, &c->timer);
    term_probe_close(&c->probe);
    call_all(&c->asked, LEADER_CLOSED);
    call_all(&c->later, LEADER_CLOSED);
    internal_sub_free(&c->box, NULL);
}

/* ---- refusals of publishes ---- */

struct conflict {
    struct held_request held; /* Must be the first member. */
    struct leader_waiter waiter;
    struct hosted_stream *stream;
};

static void on_verdict(struct leader_waiter *w, enum leader_verdict verdict)
{
    struct conflict *c = CONTAINER_OF(w, struct conflict, waiter);
    const struct js_outgoing reply = {.to = c->held.msg.subject, .data = c->held.msg.data};
    if (verdict == LEADER_CONFIRMED || (verdict == LEADER_CLOSED && replica_is_leaving(c->stream)))
        js_shard_send(c->stream->shard, c->stream->account, &reply);
    else if (verdict == LEADER_UNCONFIRMED)
        stream_reply_unavailable(c->stream->engine, &(struct stream_message){.reply = reply.to}, false);
    held_free(&c->held);
}

void js_conflict_reply(void *hosted_stream, const struct stream_message *m)
{
    struct hosted_stream *h = hosted_stream;
    const struct internal_msg reply = {.subject = m->subject, .data = m->data};
    struct conflict *c = held_new(&h->role.conflicts, HELD_CONFLICTS, sizeof *c, &reply);
    if (c == NULL)
        return;
    c->waiter.fn = on_verdict;
    c->stream = h;
    replica_check_lead(h, &c->waiter);
}
