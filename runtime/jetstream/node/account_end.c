/* Closes or deletes all streams of an account; see account.h. */
#include "jetstream/api/api.h"
#include "jetstream/meta/meta.h"
#include "jetstream/node/account.h"
#include "jetstream/node/checks.h"
#include "jetstream/node/hosted/hosted_stream.h"
#include "jetstream/node/node_state.h"
#include "jetstream/node/hosted/task_queue.h"
#include "jetstream/node/removal.h"

#include <stdlib.h>

struct closing {
    struct net_task post; /* first */
    struct js_account *account;
    struct js_shard *shard;
    struct hosted_stream *stream;
    bool destroy;
    enum store_rc rc;
};

static void answer_purge(struct js_node *n, struct js_task *task, enum store_rc rc)
{
    struct js_failure why = {0};
    struct js_task_result answer = {.failure = NULL};
    if (rc == STORE_OK)
        rc = js_remove(n, &(struct js_removal){.why = JS_REMOVAL_REQUESTED, .name.account = task->account});
    if (rc != STORE_OK && rc != STORE_NOT_FOUND) {
        js_fail_text(&why, JS_ERR_STREAM_GENERAL, "%s", store_rc_text(rc));
        answer.failure = &why;
    }
    js_api_done(task, &answer, env_wall_ns(n->options.env));
}

/* What the streams kept is on disk, or gone with them. */
static void one_closed(struct js_account *a, enum store_rc rc)
{
    struct js_node *n = a->node;
    struct js_task *purge = a->purge;
    if (a->closing_rc == STORE_OK)
        a->closing_rc = rc;
    if (--a->closing > 0)
        return;
    a->state = a->state == JS_ACCOUNT_PURGING ? JS_ACCOUNT_ON : JS_ACCOUNT_OFF;
    a->purge = NULL;
    internal_sub_resume(&a->box);
    if (purge != NULL)
        answer_purge(n, purge, a->closing_rc);
    js_account_apply_config(a);
}

static void run_closed(struct net_task *t, struct net_loop *l)
{
    struct closing *c = (struct closing *)t;
    (void)l;
    one_closed(c->account, c->rc);
    free(c);
}

/* [stream's loop] */
static void run_close(struct net_task *t, struct net_loop *l)
{
    struct closing *c = (struct closing *)t;
    (void)l;
    if (!c->shard->stopped && hosted_stream_defer(c->stream, t))
        return;
    if (!c->shard->stopped) { /* which has closed them all */
        c->rc = c->destroy ? js_remove_hosted(c->stream, JS_REMOVAL_REQUESTED)
                           : hosted_stream_close(c->stream, false);
        hosted_stream_release(c->stream);
    }
    c->post.fn = run_closed;
    net_post(c->account->node->api_loop, &c->post);
}

static void close_all(struct js_account *a, bool destroy)
{
    a->closing = 1;
    a->closing_rc = STORE_OK;
    while (a->streams.count > 0) {
        struct hosted_stream *h = names_take(&a->streams, a->streams.items[a->streams.count - 1].name);
        struct closing *c = calloc(1, sizeof *c);
        if (c == NULL) {
            log_err(a->node->options.log, "out of memory: JetStream stream %s stays open", h->name);
            continue;
        }
        *c = (struct closing){
            .post = {.fn = run_close}, .account = a, .shard = h->shard, .stream = h, .destroy = destroy};
        a->closing++;
        net_post(h->shard->loop, &c->post);
    }
    one_closed(a, STORE_OK);
}

void js_account_disable(struct js_account *a)
{
    JS_ASSERT_API_LOOP(a->node);
    a->state = JS_ACCOUNT_ENDING;
    atomic_store(&a->has_jetstream, false);
    meta_account_drop(a->node->meta, a->account->name);
    close_all(a, false);
}

void js_account_purge(struct js_node *n, struct js_task *task)
{
    JS_ASSERT_API_LOOP(n);
    struct js_account *a = js_account_find(n, task->account);
    if (a == NULL || a->state != JS_ACCOUNT_ON) {
        answer_purge(n, task, STORE_OK);
        return;
    }
    a->state = JS_ACCOUNT_PURGING;
    a->purge = task;
    close_all(a, true);
}
