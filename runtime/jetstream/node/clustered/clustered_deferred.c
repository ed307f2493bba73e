#include "jetstream/node/clustered/clustered_deferred.h"

#include "base/must.h"
#include "jetstream/node/clustered/clustered_api.h"
#include "jetstream/node/clustered/clustered_decide.h"
#include "jetstream/node/clustered/clustered_meta.h"
#include "jetstream/node/clustered/clustered_query.h"
#include "jetstream/node/requests/requests.h"

#define TIMEOUT (4 * NS_PER_SECOND) /* Clients usually wait five seconds. */

struct clustered_deferred {
    struct clustered_deferred *next;
    struct js_clustered *clustered;
    struct js_task *task;   /* NULL if this entry only delays a reply */
    char *to, *reply;       /* the subject and JSON body of the delayed reply */
    struct net_timer timer; /* fires at the deadline, or in the turn after a change */
    int64_t deadline;
    enum js_error outcome; /* For a delete, the result to reply with after the commit. */
    /* For js_clustered_confirm, the count of proposals that must be committed; otherwise 0. */
    uint64_t proposal;
    int64_t led_since; /* The start time of the leadership in which those entries were proposed. */
};

/* Returns whether a member has not reported its limits yet, or a configured server has not joined. A server
 * that was online and has gone is not waited for, because the client has to learn of that outage. */
static bool expects_more_servers(const struct js_clustered *c)
{
    const struct js_peers *peers = js_cluster_peers(c->node->cluster);
    const struct raft_status s = js_group_state(js_cluster_meta(c->node->cluster));
    for (uint32_t i = 0; i < s.peers.count; i++) {
        const struct js_peer *p = js_peers_find(peers, s.peers.ids[i]);
        if (p == NULL || !p->selectable)
            return true;
    }
    return s.peers.count < c->node->options.clustering.expected;
}

static bool has_target(const struct meta_engine *table, const struct js_task *t)
{
    const struct asset_stream *s = meta_engine_stream(table, t->account, t->stream);
    return s != NULL && (t->kind == JS_STREAM_DELETE || meta_engine_consumer(s, t->consumer) != NULL);
}

static void complete_delete(const struct js_clustered *c, struct js_task *t, enum js_error outcome)
{
    js_task_end(c->node, t, has_target(c->table, t) ? JS_ERR_CLUSTER_NOT_AVAIL : outcome);
}

/* Completes a task that has waited for its proposal. Unless the proposal is committed, the outcome is unknown
 * and the client gets no reply. */
static void complete_proposal(struct js_clustered *c, struct js_task *t, bool committed)
{
    if (committed && t->kind == JS_CONSUMER_PAUSE)
        js_clustered_await_consumer_pause(c, t);
    else
        js_api_done(t, &(struct js_task_result){.elsewhere = !committed}, js_node_wall(c->node));
}

static void free_deferred_entry(struct clustered_deferred *e)
{
    free(e->to);
    free(e->reply);
    free(e);
}

static void review_held_task(void *ctx)
{
    struct clustered_deferred *e = ctx;
    struct js_clustered *c = e->clustered;
    struct js_task *t = e->task;
    struct net_loop *l = c->node->api_loop;
    bool deletes = t != NULL && (t->kind == JS_STREAM_DELETE || t->kind == JS_CONSUMER_DELETE);
    bool leads = c->lead != NULL && c->log->led_since == e->led_since;
    bool uncommitted = deletes ? has_target(c->table, t) && !has_target(js_clustered_table(c), t)
                               : leads && c->log->committed < e->proposal;
    if (uncommitted && l->now < e->deadline) {
        net_arm(l, &e->timer, e->deadline, review_held_task, e);
        return;
    }
    SLIST_UNLINK(&c->deferred, e, next);
    if (t == NULL) {
        if (leads && !uncommitted)
            js_clustered_publish(c, slice_str(e->to), SLICE_EMPTY, slice_str(e->reply));
    } else if (deletes) {
        complete_delete(c, t, e->outcome);
    } else if (e->proposal > 0) {
        complete_proposal(c, t, leads && !uncommitted);
    } else {
        js_clustered_task(c->node, t);
    }
    free_deferred_entry(e);
}

static void defer_task(struct js_clustered *c, struct js_task *t, int64_t deadline, enum js_error outcome)
{
    JS_ASSERT_API_LOOP(c->node);
    struct clustered_deferred *e = must_malloc(sizeof *e);
    *e = (struct clustered_deferred){
        .next = c->deferred, .clustered = c, .task = t, .deadline = deadline, .outcome = outcome};
    c->deferred = e;
    net_arm(c->node->api_loop, &e->timer, deadline, review_held_task, e);
}

bool js_clustered_await_servers(struct js_clustered *c, struct js_task *t)
{
    int64_t deadline = c->log->led_since + TIMEOUT;
    if (c->node->api_loop->now >= deadline || !expects_more_servers(c))
        return false;
    defer_task(c, t, deadline, JS_OK);
    return true;
}

bool js_clustered_await_replicas(struct js_clustered *c, struct js_task *t)
{
    const struct asset_stream *s = meta_engine_stream(js_clustered_table(c), t->account, t->stream);
    int64_t left = t->created + TIMEOUT / 2 - js_node_wall(c->node);
    if (t->kind != JS_CONSUMER_CREATE || s == NULL || !s->now->group.has_desired ||
        s->now->group.peers.count >= (size_t)s->now->config.num_replicas || left <= 0 || left > TIMEOUT)
        return false;
    defer_task(c, t, c->node->api_loop->now + left, JS_OK);
    return true;
}

void js_clustered_complete_delete(struct js_clustered *c, struct js_task *t, enum js_error outcome)
{
    if (!has_target(c->table, t))
        complete_delete(c, t, outcome);
    else
        defer_task(c, t, c->node->api_loop->now + TIMEOUT, outcome);
}

static void defer_until_commit(struct js_clustered *c, struct js_task *t)
{
    defer_task(c, t, c->node->api_loop->now + TIMEOUT, JS_OK);
    c->deferred->proposal = c->log->proposed;
    c->deferred->led_since = c->log->led_since;
}

void js_clustered_confirm(struct js_clustered *c, struct js_task *t)
{
    if (c->log->committed == c->log->proposed)
        complete_proposal(c, t, true);
    else
        defer_until_commit(c, t);
}

void js_clustered_reply_after_commit(void *clustered, slice to, slice body)
{
    struct js_clustered *c = clustered;
    if (c->log->committed == c->log->proposed) {
        js_clustered_publish(c, to, SLICE_EMPTY, body);
        return;
    }
    defer_until_commit(c, NULL);
    c->deferred->to = must_copy_as_string(to.ptr, to.len);
    c->deferred->reply = must_copy_as_string(body.ptr, body.len);
}

void js_clustered_wake_deferred(void *clustered)
{
    struct js_clustered *c = clustered;
    struct net_loop *l = c->node->api_loop;
    for (struct clustered_deferred *e = c->deferred; e != NULL; e = e->next) {
        net_arm(l, &e->timer, l->now, review_held_task, e);
    }
}

void js_clustered_drop_deferred(struct js_clustered *c)
{
    JS_ASSERT_API_LOOP(c->node);
    while (c->deferred != NULL) { /* the API frees the tasks when it ends */
        struct clustered_deferred *e = c->deferred;
        c->deferred = e->next;
        net_disarm(c->node->api_loop, &e->timer);
        free_deferred_entry(e);
    }
}
