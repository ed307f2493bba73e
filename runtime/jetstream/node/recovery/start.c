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

static void admit_clients(void *ctx)
{
    report(ctx, NULL);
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

static void log_absent(void *ctx, slice account, slice stream)
{
    const struct js_node *n = ctx;
    log_limited_key(n->options.log, LOG_WRN, account,
                    "JetStream does not run the stored streams of account '%.*s': %s", LOG_SLICE(account),
                    stream.len == 0 ? "the account is missing" : "the account has no JetStream");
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
        js_view_absent(n, log_absent, n);
    if (n->opening_large > 0)
        admit_clients(n);
    if (n->opening > 0)
        return;
    net_disarm(n->api_loop, &n->progress);
    if (n->opened > 0)
        log_inf(n->options.log, "JetStream recovered %zu streams in %.3f s", n->opened,
                (double)(env_mono_ns(n->options.env) - n->began) / 1e9);
    n->opened = 0;
    admit_clients(n);
}

void js_start_fail(struct js_node *n, const char *why)
{
    js_start_end(n);
    report(n, why);
}

void js_start_end(struct js_node *n)
{
    JS_ASSERT_API_LOOP(n);
    net_disarm(n->api_loop, &n->progress);
}
