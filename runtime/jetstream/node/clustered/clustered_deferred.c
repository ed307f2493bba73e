/* Requests that the meta leader cannot refuse yet, and holds for a moment.
 *
 * A new cluster has a leader as soon as most of its servers are there, and can place little until the last
 * one is. And the leader's table includes its proposals, so what it lacks can return after an election. */
#include "jetstream/node/clustered/clustered.h"

#include <stdlib.h>

#define PATIENCE INT64_C(4000000000) /* after the election; who asks waits five seconds, as a rule */
#define AGAIN    INT64_C(100000000)

#define COMMIT_POLL    INT64_C(10000000)
#define COMMIT_TIMEOUT INT64_C(4000000000)

struct clustered_early {
    struct clustered_early *next;
    struct js_clustered *clustered;
    struct js_task *task;
    struct net_timer timer;
    enum js_error not_found; /* of a delete: its reply after the commit */
    int64_t deadline;        /* of a delete */
};

/* Is there a server that has not yet told what room it has, or that only the configuration names? Whoever was
 * here and has gone is not waited for: who asks is to hear that. */
static bool is_somebody_to_come(const struct js_clustered *c)
{
    const struct js_peers *peers = js_cluster_peers(c->node->cluster);
    struct raft_status s;
    js_group_status(js_cluster_meta(c->node->cluster), &s);
    for (uint32_t i = 0; i < s.peers.count; i++) {
        const struct js_peer *p = js_peers_find(peers, s.peers.ids[i]);
        if (p == NULL || !p->selectable)
            return true;
    }
    return s.peers.count < c->node->options.clustering.expected;
}

/* Returns NULL without memory. */
static struct clustered_early *hold(struct js_clustered *c, struct js_task *t)
{
    struct clustered_early *e = malloc(sizeof *e);
    if (e == NULL)
        return NULL;
    *e = (struct clustered_early){.next = c->early, .clustered = c, .task = t};
    c->early = e;
    return e;
}

static void unlist(const struct clustered_early *e)
{
    struct clustered_early **at = &e->clustered->early;
    while (*at != e)
        at = &(*at)->next;
    *at = e->next;
}

static void again(void *ctx)
{
    struct clustered_early *e = ctx;
    unlist(e);
    js_clustered_task(e->clustered->node, e->task);
    free(e);
}

bool js_clustered_wait_for_others(struct js_clustered *c, struct js_task *t)
{
    struct net_loop *l = c->node->home;
    if (l->now - c->led_since >= PATIENCE || !is_somebody_to_come(c))
        return false;
    struct clustered_early *e = hold(c, t);
    if (e == NULL)
        return false;
    net_arm(l, &e->timer, l->now + AGAIN, again, e);
    return true;
}

static bool has_target(const struct meta_engine *table, const struct js_task *t)
{
    const struct asset_stream *s = meta_engine_stream(table, t->account, t->stream);
    return s != NULL && (t->kind == JS_STREAM_DELETE || meta_engine_consumer(s, t->consumer) != NULL);
}

static void fail_task(const struct js_clustered *c, struct js_task *t, enum js_error error)
{
    struct js_failure why = {0};
    js_fail(&why, error);
    js_api_done(t, &(struct js_answer){.failure = &why}, env_wall_ns(c->node->options.env));
}

static void poll_commit(void *ctx)
{
    struct clustered_early *e = ctx;
    struct js_clustered *c = e->clustered;
    struct net_loop *l = c->node->home;
    bool committed = !has_target(c->table, e->task);
    if (!committed && !has_target(js_clustered_table(c), e->task) && l->now < e->deadline) {
        net_arm(l, &e->timer, l->now + COMMIT_POLL, poll_commit, e);
        return;
    }
    unlist(e);
    fail_task(c, e->task, committed ? e->not_found : JS_ERR_CLUSTER_NOT_AVAIL);
    free(e);
}

void js_clustered_refuse_delete(struct js_clustered *c, struct js_task *t, enum js_error not_found)
{
    struct net_loop *l = c->node->home;
    bool committed = !has_target(c->table, t);
    struct clustered_early *e = committed ? NULL : hold(c, t);
    if (e == NULL) {
        fail_task(c, t, committed ? not_found : JS_ERR_CLUSTER_NOT_AVAIL);
        return;
    }
    e->not_found = not_found;
    e->deadline = l->now + COMMIT_TIMEOUT;
    net_arm(l, &e->timer, l->now + COMMIT_POLL, poll_commit, e);
}

void js_clustered_forget_early(struct js_clustered *c)
{
    while (c->early != NULL) { /* the API ends, too, and with it every task */
        struct clustered_early *e = c->early;
        c->early = e->next;
        net_disarm(c->node->home, &e->timer);
        free(e);
    }
}
