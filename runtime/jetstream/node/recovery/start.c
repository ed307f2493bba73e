/* The start: who waits for it, and what the log says meanwhile. On meta's loop.
 *
 * Clients may come when they are served: when all streams and consumers of the store directory are there, or,
 * with many or large ones, after a moment. What they publish then waits for its stream. */
#include "jetstream/node/node_i.h"

#define PATIENCE INT64_C(250000000)
#define SECOND   INT64_C(1000000000)

static bool is_busy(const struct js_node *n)
{
    for (const struct js_account *a = n->accounts; a != NULL; a = a->next) {
        if (a->state == JS_ACCOUNT_LOADING)
            return true;
    }
    return n->opening > 0;
}

static void let_in(void *ctx)
{
    struct js_node *n = ctx;
    void (*ready)(void *) = n->ready;
    n->ready = NULL;
    if (ready != NULL)
        ready(n->ready_ctx);
}

static void tell(void *ctx)
{
    struct js_node *n = ctx;
    if (!is_busy(n))
        return;
    log_inf(n->options.log, "JetStream is recovering its streams: %zu of %zu", n->opened,
            n->opened + n->opening);
    net_arm(n->home, &n->progress, n->home->now + SECOND, tell, n);
}

void js_start_begin(struct js_node *n)
{
    n->began = n->home->now;
    net_arm(n->home, &n->patience, n->began + PATIENCE, let_in, n);
    net_arm(n->home, &n->progress, n->began + SECOND, tell, n);
}

void js_start_go_on(struct js_node *n)
{
    if (is_busy(n) || n->home_shard->stopped)
        return;
    net_disarm(n->home, &n->patience);
    net_disarm(n->home, &n->progress);
    if (n->opened > 0)
        log_inf(n->options.log, "JetStream recovered %zu streams in %.3f s", n->opened,
                (double)(env_mono_ns(n->options.env) - n->began) / 1e9);
    n->opened = 0;
    let_in(n);
}

void js_start_end(struct js_node *n)
{
    net_disarm(n->home, &n->patience);
    net_disarm(n->home, &n->progress);
}
