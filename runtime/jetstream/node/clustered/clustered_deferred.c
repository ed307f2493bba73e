#include "jetstream/node/clustered/clustered_deferred.h"

#include "jetstream/node/checks.h"
#include "jetstream/node/clustered/clustered_decide.h"
#include "jetstream/node/clustered/clustered_meta.h"
#include "jetstream/node/node_state.h"

#include <stdlib.h>

#define TIMEOUT INT64_C(4000000000) /* after the election; clients usually wait five seconds */
#define AGAIN   INT64_C(100000000)

#define COMMIT_TIMEOUT INT64_C(4000000000)

struct clustered_deferred {
    struct clustered_deferred *next;
    struct js_clustered *clustered;
    struct js_task *task;
    struct net_timer timer;
    enum js_error outcome; /* of a delete: its reply after the commit */
    int64_t deadline;      /* of a delete; 0 for any other task */
};

/* Is there a server that has not yet told what room it has, or that only the configuration names? Whoever was
 * here and has gone is not waited for: who asks is to hear that. */
static bool expects_more_servers(const struct js_clustered *c)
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

/* Returns NULL on allocation failure. */
static struct clustered_deferred *hold(struct js_clustered *c, struct js_task *t)
{
    struct clustered_deferred *e = malloc(sizeof *e);
    if (e == NULL)
        return NULL;
    *e = (struct clustered_deferred){.next = c->deferred, .clustered = c, .task = t};
    c->deferred = e;
    return e;
}

static void unlist(const struct clustered_deferred *e)
{
    struct clustered_deferred **at = &e->clustered->deferred;
    while (*at != e)
        at = &(*at)->next;
    *at = e->next;
}

static void again(void *ctx)
{
    struct clustered_deferred *e = ctx;
    unlist(e);
    js_clustered_task(e->clustered->node, e->task);
    free(e);
}

bool js_clustered_await_servers(struct js_clustered *c, struct js_task *t)
{
    JS_ASSERT_API_LOOP(c->node);
    struct net_loop *l = c->node->api_loop;
    if (l->now - c->led_since >= TIMEOUT || !expects_more_servers(c))
        return false;
    struct clustered_deferred *e = hold(c, t);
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

static void complete(const struct js_clustered *c, struct js_task *t, enum js_error error)
{
    struct js_failure why = {0};
    if (error != JS_OK)
        js_fail(&why, error);
    js_api_done(t, &(struct js_task_result){.failure = error != JS_OK ? &why : NULL},
                env_wall_ns(c->node->options.env));
}

static void check_commit(void *ctx)
{
    struct clustered_deferred *e = ctx;
    struct js_clustered *c = e->clustered;
    struct net_loop *l = c->node->api_loop;
    bool committed = !has_target(c->table, e->task);
    if (!committed && !has_target(js_clustered_table(c), e->task) && l->now < e->deadline) {
        net_arm(l, &e->timer, e->deadline, check_commit, e);
        return;
    }
    unlist(e);
    complete(c, e->task, committed ? e->outcome : JS_ERR_CLUSTER_NOT_AVAIL);
    free(e);
}

void js_clustered_complete_delete(struct js_clustered *c, struct js_task *t, enum js_error outcome)
{
    JS_ASSERT_API_LOOP(c->node);
    struct net_loop *l = c->node->api_loop;
    bool committed = !has_target(c->table, t);
    struct clustered_deferred *e = committed ? NULL : hold(c, t);
    if (e == NULL) {
        complete(c, t, committed ? outcome : JS_ERR_CLUSTER_NOT_AVAIL);
        return;
    }
    e->outcome = outcome;
    e->deadline = l->now + COMMIT_TIMEOUT;
    net_arm(l, &e->timer, e->deadline, check_commit, e);
}

void js_clustered_wake_deletes(struct js_clustered *c)
{
    struct net_loop *l = c->node->api_loop;
    for (struct clustered_deferred *e = c->deferred; e != NULL; e = e->next) {
        if (e->deadline == 0)
            continue;
        net_disarm(l, &e->timer);
        net_arm(l, &e->timer, l->now, check_commit, e);
    }
}

void js_clustered_drop_deferred(struct js_clustered *c)
{
    JS_ASSERT_API_LOOP(c->node);
    while (c->deferred != NULL) { /* the API frees the tasks when it ends */
        struct clustered_deferred *e = c->deferred;
        c->deferred = e->next;
        net_disarm(c->node->api_loop, &e->timer);
        free(e);
    }
}
