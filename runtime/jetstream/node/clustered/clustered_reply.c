#include "jetstream/node/clustered/clustered_reply.h"

#include "jetstream/node/clustered/clustered_converge.h"
#include "jetstream/node/clustered/clustered_meta.h"
#include "jetstream/node/clustered/copy_evidence.h"
#include "jetstream/node/requests/requests.h"

/* Corrects the failure of a task that ran on this server: a stream that is assigned but not open here is
 * never reported as not found. Returns false if the reply is left to another replica. */
static bool amend_failure(const struct js_clustered *c, const struct js_task *t, struct js_failure *why)
{
    bool missing = why->error == JS_ERR_STREAM_NOT_FOUND && !c->ended;
    const struct asset_stream *s =
        missing ? meta_engine_stream(js_clustered_table(c), t->account, t->stream) : NULL;
    if (s == NULL)
        return true;
    const struct copy_verdict v = js_copy_status(c, s->account, s->now);
    js_copy_fail(c, v, why);
    return v.action == COPY_OFFLINE || s->now->group.peers.count <= 1;
}

/* Replies for a waiter that holds a clone of its task. No info is sent while a change of the table has
 * failed, because an info needs the catalog, which is then out of date. */
static void reply_for_cloned_task(const struct js_clustered *c, const struct js_waiter *w)
{
    struct js_node *n = c->node;
    const struct js_task *t = w->task;
    const struct js_api_request request = {.account = t->account,
                                           .subject = t->subject,
                                           .reply = t->reply,
                                           .reply_in = n->options.system_account,
                                           .client = t->client};
    struct js_task_result result = js_waiter_result(w);
    bool has_info = result.state.len > 0 || result.object.len > 0;
    if (result.cluster.len == 0)
        result.cluster = js_node_r1_info(n);
    if (!c->ended && (t->kind == JS_STREAM_PURGE || t->kind == JS_MSG_DELETE))
        js_api_log_change(n->api, t, &result);
    if (!result.elsewhere && !c->ended && !(has_info && c->failed))
        js_api_reply_applied(n->api, &request, t->consumer, &result, js_node_wall(n));
}

void js_clustered_complete(struct js_clustered *c, struct js_waiter *w)
{
    JS_ASSERT_API_LOOP(c->node);
    if (w->cluster.len > 0)
        js_converge_add_info(c, w->task->account, w->task->stream, &w->cluster);
    if (w->task->kind == JS_CONSUMER_INFO && w->object.len > 0)
        js_converge_add_consumer_info(c, w->task, &w->object);
    if (w->failed && w->with.restore == NULL)
        w->elsewhere |= !amend_failure(c, w->task, &w->failure);
    if (!w->copied) {
        js_waiter_complete(w);
        return;
    }
    reply_for_cloned_task(c, w);
    js_waiter_free(w);
}

void js_clustered_start_task(struct js_clustered *c, struct js_task *t, const struct js_task_extras *with)
{
    struct js_waiter *failed = js_task_start(c->node, t, with);
    if (failed != NULL)
        js_clustered_complete(c, failed);
}
