#include "jetstream/node/replica/replica_private.h"

#define REPLIES_MAX   4096
#define REPLIES_BYTES ((size_t)1 << 20)

struct waiter_queue {
    struct leader_waiter *first, *last;
};

struct leader_check {
    struct internal_sub box; /* first */
    struct js_shard *shard;
    const struct raft_group *group; /* NULL: it is closed */
    slice group_name;
    struct term_probe probe;
    struct read_index point;   /* on the monotonic clock */
    struct waiter_queue asked; /* they came before the probe that is in flight */
    struct waiter_queue later;
    struct net_timer timer;
    struct epoch_node dead;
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
    term_probe_send(&c->probe, c->group, c->group_name, new_inbox);
}

/* A member that this server has not heard of yet may be online. */
static bool quorum_is_offline(const struct js_cluster *cluster, const struct raft_status *s)
{
    uint32_t reachable = 0;
    for (uint32_t i = 0; i < s->peers.count; i++) {
        const struct js_peer *p = js_peers_find(js_cluster_peers(cluster), s->peers.ids[i]);
        reachable += p == NULL || p->online;
    }
    return reachable < s->quorum;
}

/* Returns whether it has called the waiters in `asked`. */
static bool decide(struct leader_check *c)
{
    const struct js_cluster *cluster = c->shard->node->cluster;
    const struct read_link link = {.ctx = c, .request_terms = send_probe}; /* a leader sends nothing else */
    struct raft_status s;
    js_group_status(c->group, &s);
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
    if (c->group != NULL) {
        term_probe_receive(&c->probe, l, &c->point);
        advance(c);
    }
    return true;
}

static struct leader_check *check_new(struct js_shard *s, const struct raft_group *g, slice group_name)
{
    struct leader_check *c = calloc(1, sizeof *c);
    if (c == NULL)
        return NULL;
    c->shard = s;
    c->group = g;
    c->group_name = group_name;
    c->probe = (struct term_probe){.shard = s, .box = &c->box};
    internal_sub_init(&c->box, s->delivery, REPLIES_MAX, REPLIES_BYTES, on_internal_msg);
    return c;
}

void leader_check_wait(struct leader_check **check, struct js_shard *s, const struct raft_group *g,
                       slice group_name, struct leader_waiter *w)
{
    JS_ASSERT_OWNER(s);
    struct leader_check *c = *check != NULL ? *check : check_new(s, g, group_name);
    *check = c;
    if (c == NULL) {
        w->fn(w, LEADER_UNCONFIRMED);
        return;
    }
    w->next = NULL;
    *(c->later.first == NULL ? &c->later.first : &c->later.last->next) = w;
    c->later.last = w;
    advance(c);
}

static void free_check(struct epoch_node *n)
{
    free(CONTAINER_OF(n, struct leader_check, dead));
}

static void box_gone(struct internal_sub *box)
{
    epoch_retire(&box->mail.owner->reader, &((struct leader_check *)box)->dead, free_check);
}

void leader_check_close(struct leader_check **check)
{
    struct leader_check *c = *check;
    if (c == NULL)
        return;
    *check = NULL;
    c->group = NULL;
    net_disarm(c->shard->loop, &c->timer);
    term_probe_close(&c->probe);
    call_all(&c->asked, LEADER_CLOSED);
    call_all(&c->later, LEADER_CLOSED);
    internal_sub_close(&c->box, box_gone);
}

/* ---- refusals of publishes ---- */

#define HELD_BYTES_MAX ((size_t)64 << 20)

struct conflict {
    struct leader_waiter waiter; /* first */
    struct hosted_stream *stream;
    struct js_outgoing reply; /* its slices lie in `bytes` */
    size_t size;
    uint8_t bytes[];
};

static void on_verdict(struct leader_waiter *w, enum leader_verdict verdict)
{
    struct conflict *c = (struct conflict *)w;
    if (verdict == LEADER_CONFIRMED)
        js_shard_send(c->stream->shard, c->stream->account, &c->reply);
    c->stream->conflict_bytes -= c->size;
    free(c);
}

void js_conflict_reply(void *hosted_stream, const struct stream_message *m)
{
    struct hosted_stream *h = hosted_stream;
    JS_ASSERT_OWNER(h->shard);
    size_t size = sizeof(struct conflict) + m->subject.len + m->data.len;
    struct conflict *c = h->conflict_bytes + size <= HELD_BYTES_MAX ? malloc(size) : NULL;
    if (c == NULL)
        return;
    *c = (struct conflict){.waiter = {.fn = on_verdict}, .stream = h, .size = size};
    uint8_t *to = c->bytes;
    c->reply.to = bytes_keep(&to, m->subject);
    c->reply.data = bytes_keep(&to, m->data);
    h->conflict_bytes += size;
    replica_check_lead(h, &c->waiter);
}
