#include "account/loader.h"
#include "jetstream/node/control/control.h"
#include "jetstream/node/recovery/recovery.h"

/* Returns whether a message for a stored stream or consumer could still find no subscriber. */
static bool is_subscribing(const struct js_node *n)
{
    for (const struct js_account *a = n->accounts; a != NULL; a = a->next) {
        if (a->state == JS_ACCOUNT_LOADING)
            return true;
    }
    return n->subscribing > 0;
}

bool js_view_is_recovering(const struct js_node *n)
{
    return is_subscribing(n) || n->opening > 0;
}

static void report(struct js_node *n, const char *failure)
{
    js_ready_fn ready = n->ready;
    n->ready = NULL;
    n->has_clients = true;
    if (ready != NULL)
        ready(n->ready_ctx, failure);
}

static void log_progress(void *ctx)
{
    struct js_node *n = ctx;
    if (!js_view_is_recovering(n))
        return;
    log_inf(n->options.log, "JetStream is recovering its streams: %zu of %zu", n->opened,
            n->opened + n->opening);
    js_node_arm(n, &n->progress, NS_PER_SECOND, log_progress, n);
}

struct unserved {
    const struct js_node *node;
    char missing[JS_NAME_MAX + 1]; /* the account that was last logged as missing */
};

/* Warns that an account's stored streams do not run. In operator mode, the lookup of the account also
 * requests it from the resolver. */
static void log_unserved(void *ctx, slice account, slice, const char *)
{
    struct unserved *u = ctx;
    if (slice_eq_str(account, u->missing))
        return;
    bool is_known = accounts_lookup(u->node->options.accounts, account) != NULL;
    if (!is_known)
        snprintf(u->missing, sizeof u->missing, "%.*s", ROOT_TEXT(account));
    log_limited_key(u->node->options.log, LOG_WRN, account,
                    "JetStream does not run the stored streams of account '%.*s': %s", LOG_SLICE(account),
                    is_known ? "the account has no JetStream" : "the account is missing");
}

static void run_subscribed(struct net_task *task, struct net_loop *)
{
    struct js_startup *s = (struct js_startup *)task;
    struct js_node *n = s->goal.shard->node;
    n->subscribing--;
    n->opening_large += s->large;
    js_start_check_ready(n);
    task->fn = s->open;
    if (s->open != NULL)
        net_post(s->goal.shard->loop, task);
}

/* [stream's loop] Subscribes for a stored stream, and returns the task to the API loop. */
static void run_subscribe(struct net_task *task, struct net_loop *)
{
    struct js_startup *s = (struct js_startup *)task;
    if (!s->goal.shard->stopped) {
        s->goal.stream->awaits_table = s->open == NULL;
        if (s->open != NULL)
            hosted_stream_pause(s->goal.stream);
        stream_goal_subscribe(&s->goal);
        s->large = s->open != NULL && hosted_stream_is_large_recovery(s->goal.stream);
    }
    task->fn = run_subscribed;
    net_post(s->goal.shard->node->api_loop, task);
}

void js_start_subscribe(struct js_startup *s)
{
    s->goal.shard = s->goal.stream->shard;
    s->goal.config = &s->config;
    s->goal.shard->node->subscribing++;
    s->post.fn = run_subscribe;
    net_post(s->goal.shard->loop, &s->post);
}

void js_start_begin(struct js_node *n)
{
    JS_ASSERT_API_LOOP(n);
    n->began = n->api_loop->now;
    net_arm(n->api_loop, &n->progress, n->began + NS_PER_SECOND, log_progress, n);
}

void js_start_check_ready(struct js_node *n)
{
    JS_ASSERT_API_LOOP(n);
    if (is_subscribing(n) || n->api_shard->stopped)
        return;
    if (n->ready != NULL && n->clustered == NULL && (n->opening == 0 || n->opening_large > 0))
        js_view_unserved(n, log_unserved, &(struct unserved){.node = n});
    if (n->opening_large > 0)
        report(n, NULL);
    if (n->opening > 0)
        return;
    net_disarm(n->api_loop, &n->progress);
    if (n->opened > 0)
        log_inf(n->options.log, "JetStream recovered %zu streams in %.3f s", n->opened,
                (double)(env_mono_ns(n->options.env) - n->began) / 1e9);
    n->opened = 0;
    report(n, NULL);
}

void js_start_fail(struct js_node *n, const char *why)
{
    net_disarm(n->api_loop, &n->progress);
    report(n, why);
}
