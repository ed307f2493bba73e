#include "jetstream/node/handover/leader_wait.h"

#include "jetstream/node/core/node_state.h"

#define TIMEOUT (4 * NS_PER_SECOND)
/* An older request is not served, because another member may be refusing it. */
#define SERVED_WITHIN (TIMEOUT - NS_PER_SECOND / 2)

bool leader_wait_is_needed(const struct js_node *n, raft_id leader)
{
    const struct js_peer *p = js_node_peer(n, leader);
    return leader == 0 || leader == js_cluster_self(n->cluster) || (p != NULL && !p->online);
}

static void refuse_overdue(void *ctx)
{
    struct leader_wait *w = ctx;
    for (; w->queue.first != NULL && w->shard->loop->now >= w->queue.first->msg.came + TIMEOUT;
         held_drop_first(&w->queue))
        js_report_request(w->shard, &w->queue.first->msg, REQUEST_OVERDUE);
    if (w->queue.first != NULL)
        js_shard_arm(w->shard, &w->timer, w->queue.first->msg.came + TIMEOUT, refuse_overdue, w);
}

void leader_wait_add(struct leader_wait *w, struct js_shard *s, const struct internal_msg *m)
{
    JS_ASSERT_OWNER(s);
    w->shard = s;
    if (held_add(&w->queue, &w->budget, HELD_FOR_LEAD, sizeof(struct held_request), m) == NULL)
        log_limited_key(s->node->options.log, LOG_WRN, SLICE_LIT("requests for the leader"),
                        "JetStream request dropped: too many wait for a new leader");
    else if (w->queue.first == w->queue.last)
        js_shard_arm(s, &w->timer, m->came + TIMEOUT, refuse_overdue, w);
}

static bool serve(void *ctx, struct held_request *r)
{
    const struct js_shard *s = ctx;
    js_report_request(s, &r->msg,
                      s->loop->now - r->msg.came < SERVED_WITHIN ? REQUEST_FETCHED : REQUEST_OVERDUE);
    return true;
}

void leader_wait_serve(struct leader_wait *w)
{
    held_release(&w->queue, serve, w->shard);
}

static void serve_all(void *ctx)
{
    leader_wait_serve(ctx);
}

void leader_wait_retry_after_delay(struct leader_wait *w, int64_t delay)
{
    if (w->queue.first != NULL)
        js_shard_arm(w->shard, &w->timer, w->shard->loop->now + delay, serve_all, w);
}

void leader_wait_serve_soon(struct leader_wait *w)
{
    leader_wait_retry_after_delay(w, 1);
}

void leader_wait_drop(struct leader_wait *w)
{
    held_drop_all(&w->queue);
    if (w->shard != NULL)
        net_disarm(w->shard->loop, &w->timer);
}
