/* Closes or deletes all streams of an account; see account.h. */
#include "jetstream/api/api.h"
#include "jetstream/meta/meta.h"
#include "jetstream/node/account.h"
#include "jetstream/node/checks.h"
#include "jetstream/node/hosted/goal.h"
#include "jetstream/node/node_state.h"
#include "jetstream/node/recovery/early.h"
#include "jetstream/node/removal.h"

#include <stdlib.h>

struct closing {
    struct net_task post; /* first */
    struct js_goal goal;
    char name[JS_NAME_MAX + 1];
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
    const struct js_account *a = c->goal.account;
    js_goal_finish(&c->goal);
    if (c->goal.want == JS_WANT_REMOVED && c->goal.result == JS_GOAL_ENDED)
        js_api_stream_deleted(a->node->api, a->account->name, c->goal.name, env_wall_ns(l->env));
    one_closed(c->goal.account, c->goal.rc);
    free(c);
}

/* [stream's loop] */
static void closed(struct js_goal *g, enum js_goal_result result)
{
    struct closing *c = CONTAINER_OF(g, struct closing, goal);
    (void)result;
    c->post.fn = run_closed;
    net_post(g->account->node->api_loop, &c->post);
}

static void close_all(struct js_account *a, bool destroy)
{
    js_early_end(a);
    a->closing = 1;
    a->closing_rc = STORE_OK;
    while (a->streams.count > 0) {
        slice name = a->streams.items[a->streams.count - 1].name;
        struct closing *c = calloc(1, sizeof *c);
        if (c == NULL) {
            log_err(a->node->options.log, "out of memory: JetStream stream %.*s stays open", LOG_SLICE(name));
            names_take(&a->streams, name);
            continue;
        }
        c->goal = (struct js_goal){.want = destroy ? JS_WANT_REMOVED : JS_WANT_CLOSED,
                                   .name = slice_make(memcpy(c->name, name.ptr, name.len), name.len),
                                   .advises = destroy,
                                   .last = true,
                                   .why = JS_REMOVAL_REQUESTED,
                                   .reached = closed};
        a->closing += js_goal_post(&c->goal, a);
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
