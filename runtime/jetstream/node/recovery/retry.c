#include "jetstream/directory/known_consumers.h"
#include "base/must.h"
#include "jetstream/node/control/control.h"
#include "jetstream/node/control/removal.h"
#include "jetstream/node/recovery/recovery.h"
#include "jetstream/stream/policy.h"
#include "store/storage_job.h"

#define DELAY_FIRST NS_PER_SECOND
#define DELAY_MOST  (30 * NS_PER_SECOND)

struct js_retry {
    struct js_retry *next;
    struct js_account *account;
    struct asset_name name;
    bool removes;
    /* The failed goal holds the stream's retention, which is released after the removal. */
    bool holds_backlog;
    struct js_waiter *client; /* The client that gets a reply after the removal, or NULL. */
    uint64_t serial;          /* For a consumer: the serial of its stream in the catalog. */
    uint8_t bytes[];
};

/* ---- removals ---- */

/* [stream's loop] Lets the stream remove the messages that it kept for a consumer whose removal had
 * failed. */
static void release_backlog(struct hosted_stream *h, const struct js_args *)
{
    if (hosted_stream_is_open(h))
        stream_hold_retention(h->engine, false);
}

/* Retries a removal, and returns true if nothing is left to do. If the catalog has the name again, the files
 * belong to a new asset and stay, unless that asset is only about to be created (`unopened`). */
static bool remove_again(const struct js_retry *r, bool unopened)
{
    struct js_node *n = r->account->node;
    const struct catalog_stream *s = catalog_find_stream(n->meta, r->name.account, r->name.stream);
    bool of_consumer = r->name.consumer.len > 0;
    if (r->account->state != JS_ACCOUNT_ON || (of_consumer && (s == NULL || s->serial != r->serial)))
        return true;
    if (unopened || (of_consumer ? catalog_consumer(s, r->name.consumer) == NULL : s == NULL)) {
        enum js_removal_reason why = of_consumer ? JS_REMOVAL_REQUESTED : JS_REMOVAL_DELETED;
        enum store_rc rc =
            of_consumer ? known_consumers_remove(&n->root, &r->name, s->created, true) : STORE_OK;
        if (rc == STORE_OK)
            rc = js_remove(n, &(struct js_removal){.why = why, .name = r->name});
        if (rc != STORE_OK && rc != STORE_NOT_FOUND)
            return false;
        if (!of_consumer)
            js_load_mark_recovered(r->account, r->name.stream);
    }
    struct hosted_stream *h = r->holds_backlog ? names_get(&r->account->streams, r->name.stream) : NULL;
    if (h != NULL)
        js_call_stream(h->shard, h, release_backlog, (struct js_args){.in_order = true});
    return true;
}

static bool is_removal_retry_for(const struct js_retry *r, const struct js_account *a, slice stream,
                                 slice consumer)
{
    return r->removes && r->account == a && slice_eq(r->name.stream, stream) &&
           slice_eq(r->name.consumer, consumer);
}

static void finish(struct js_retry *r)
{
    if (r->client != NULL)
        js_waiter_return(r->client);
    free(r);
}

bool js_retry_free_name(struct js_account *a, slice stream, slice consumer)
{
    for (struct js_retry **at = &a->node->retries.first, *r; (r = *at) != NULL;) {
        if (!is_removal_retry_for(r, a, stream, consumer)) {
            at = &r->next;
            continue;
        }
        if (!remove_again(r, true))
            return false;
        *at = r->next;
        finish(r);
    }
    return true;
}

/* ---- the schedule ---- */

static void run_all(void *ctx);

static void schedule(struct js_node *n, struct js_retry *r)
{
    struct js_retries *all = &n->retries;
    r->next = all->first;
    all->first = r;
    if (all->timer.slot != 0)
        return;
    bool failed_again = all->delay > 0 && n->api_loop->now - all->tried < DELAY_MOST;
    all->delay = !failed_again ? DELAY_FIRST : 2 * all->delay < DELAY_MOST ? 2 * all->delay : DELAY_MOST;
    js_node_arm(n, &all->timer, all->delay, run_all, n);
}

static void run_all(void *ctx)
{
    struct js_node *n = ctx;
    struct js_retry *next = n->retries.first;
    n->retries.first = NULL;
    n->retries.tried = n->api_loop->now;
    for (struct js_retry *r; (r = next) != NULL;) {
        next = r->next;
        if (r->removes ? remove_again(r, false) : js_load_again(r->account, r->name.stream))
            finish(r);
        else
            schedule(n, r);
    }
}

static struct js_retry *add(struct js_account *a, slice stream, slice consumer)
{
    JS_ASSERT_API_LOOP(a->node);
    if (a->node->api_shard->stopped)
        return NULL;
    struct js_retry *r = must_calloc(1, sizeof *r + a->account->name.len + stream.len + consumer.len);
    uint8_t *to = r->bytes;
    r->account = a;
    r->name = (struct asset_name){bytes_keep(&to, a->account->name), bytes_keep(&to, stream),
                                  bytes_keep(&to, consumer)};
    schedule(a->node, r);
    return r;
}

void js_retry_load(struct js_account *a, slice stream)
{
    add(a, stream, SLICE_EMPTY);
}

void js_retry_removal(const struct js_goal *g)
{
    struct js_account *a = g->account;
    const struct catalog_stream *s = catalog_find_stream(a->node->meta, a->account->name, g->name);
    bool has_stream =
        s != NULL && names_get(&a->streams, g->name) == g->stream && !g->stream->control->ending;
    struct js_retry *r = g->consumer.len == 0 || has_stream ? add(a, g->name, g->consumer) : NULL;
    if (r == NULL)
        return;
    r->removes = true;
    r->holds_backlog = g->holds_backlog;
    r->serial = has_stream ? s->serial : 0;
}

bool js_retry_delete_if_out_of_fds(struct js_account *a, struct js_task *t, enum store_rc rc)
{
    if (!storage_lacks_descriptors(files_errno(rc)))
        return false;
    struct js_retry *r = a->node->retries.first;
    while (r != NULL && (r->client != NULL || !is_removal_retry_for(r, a, t->stream, t->consumer)))
        r = r->next;
    if (r == NULL && t->consumer.len == 0)
        r = add(a, t->stream, SLICE_EMPTY);
    if (r == NULL)
        return false;
    r->removes = true;
    r->client = js_waiter_new(a->node, t);
    return true;
}

void js_retries_stop(struct js_node *n)
{
    net_disarm(n->api_loop, &n->retries.timer);
    for (struct js_retry *r; (r = n->retries.first) != NULL; free(r)) {
        n->retries.first = r->next;
        if (r->client != NULL)
            js_waiter_free(r->client); /* The API frees the waiter's task when it stops. */
    }
}
