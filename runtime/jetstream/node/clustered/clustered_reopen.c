#include "jetstream/node/clustered/clustered.h"

#define DELAY_FIRST NS_PER_SECOND
#define DELAY_MOST  (30 * NS_PER_SECOND)
#define FORGET      (4 * DELAY_MOST) /* without another failure */

struct clustered_reopen {
    struct clustered_reopen *next;
    struct js_account *account;
    struct net_timer timer;
    int64_t delay;
    bool due; /* the timer leads to a try; else to the end of this record */
    char stream[JS_NAME_MAX + 1];
};

static struct clustered_reopen **find(struct js_clustered *c, const struct js_account *a, slice stream)
{
    struct clustered_reopen **at = &c->reopens;
    while (*at != NULL && ((*at)->account != a || !slice_eq_str(stream, (*at)->stream)))
        at = &(*at)->next;
    return at;
}

static void drop(struct js_clustered *c, struct clustered_reopen **at)
{
    struct clustered_reopen *r = *at;
    *at = r->next;
    net_disarm(c->node->api_loop, &r->timer);
    free(r);
}

static void on_time(void *ctx)
{
    struct clustered_reopen *r = ctx;
    struct js_clustered *c = r->account->node->clustered;
    if (!r->due) {
        drop(c, find(c, r->account, slice_str(r->stream)));
        return;
    }
    r->due = false;
    js_node_arm(c->node, &r->timer, FORGET, on_time, r);
    js_replicas_probe(r->account, slice_str(r->stream));
}

void js_reopen_schedule(struct js_clustered *c, struct js_account *a, slice stream, bool failed_again)
{
    JS_ASSERT_API_LOOP(c->node);
    struct clustered_reopen **at = find(c, a, stream), *r = *at;
    if (c->ended || (r != NULL && r->due))
        return;
    if (r != NULL && failed_again)
        r->delay = 2 * r->delay < DELAY_MOST ? 2 * r->delay : DELAY_MOST;
    if (r == NULL) {
        r = *at = calloc(1, sizeof *r);
        if (r == NULL) {
            log_err(c->node->options.log, "out of memory: stream %.*s is not opened again",
                    LOG_SLICE(stream));
            return;
        }
        r->account = a;
        r->delay = DELAY_FIRST;
        memcpy(r->stream, stream.ptr, stream.len < JS_NAME_MAX ? stream.len : JS_NAME_MAX);
    }
    r->due = true;
    js_node_arm(c->node, &r->timer, r->delay, on_time, r);
}

void js_reopen_end(struct js_clustered *c)
{
    JS_ASSERT_API_LOOP(c->node);
    while (c->reopens != NULL)
        drop(c, &c->reopens);
}
