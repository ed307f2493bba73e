#include "jetstream/node/clustered/clustered.h"

#define WAITERS_MAX 4096

struct js_waiter {
    struct net_task post;   /* first */
    struct js_waiter *next; /* of js_waiters */
    struct js_node *node;
    struct js_api_request r;
    slice consumer;
    bool answered;
    bool failed;
    struct js_failure failure;
    uint64_t count;
    uint8_t bytes[];
};

struct js_waiter *js_waiter_new(struct js_node *n, slice account, slice subject, slice reply, slice client,
                                slice consumer)
{
    struct js_waiter *a =
        calloc(1, sizeof *a + account.len + subject.len + reply.len + client.len + consumer.len);
    if (a == NULL)
        return NULL;
    uint8_t *to = a->bytes;
    a->node = n;
    a->r = (struct js_api_request){.account = bytes_keep(&to, account),
                                   .subject = bytes_keep(&to, subject),
                                   .reply = bytes_keep(&to, reply),
                                   .reply_in = n->options.system_account,
                                   .client = bytes_keep(&to, client)};
    a->consumer = bytes_keep(&to, consumer);
    return a;
}

/* [API loop] */
static void run_tell(struct net_task *task, struct net_loop *l)
{
    struct js_waiter *a = (struct js_waiter *)task;
    const struct js_task_result answer = {.failure = a->failed ? &a->failure : NULL, .count = a->count};
    if (!a->node->clustered->ended &&
        (a->answered || !a->node->clustered->failed)) /* An info needs the catalog. */
        js_api_reply_applied(a->node->api, &a->r, a->consumer, a->answered ? &answer : NULL,
                             env_wall_ns(l->env));
    free(a);
}

void js_waiter_reply_info(struct js_waiter *a)
{
    a->post.fn = run_tell;
    net_post(a->node->api_loop, &a->post);
}

void js_waiter_reply_result(struct js_waiter *a, const struct js_failure *why, uint64_t count)
{
    a->answered = true;
    a->failed = why != NULL;
    if (why != NULL)
        a->failure = *why;
    a->count = count;
    js_waiter_reply_info(a);
}

/* ---- many ---- */

static struct js_waiter *take_first(struct js_waiters *w)
{
    struct js_waiter *a = w->first;
    w->first = a->next;
    w->count--;
    return a;
}

void js_waiters_add(struct js_waiters *w, struct js_waiter *a)
{
    if (a == NULL)
        return;
    if (w->count == WAITERS_MAX)
        free(take_first(w));
    QUEUE_APPEND(w, a, next);
    w->count++;
}

void js_waiters_reply_info(struct js_waiters *w)
{
    while (w->first != NULL)
        js_waiter_reply_info(take_first(w));
}

void js_waiters_free(struct js_waiters *w)
{
    while (w->first != NULL)
        free(take_first(w));
}
