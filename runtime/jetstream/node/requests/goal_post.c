/* The API loop's half of a goal: which hosted stream gets it, and what follows when it returns. */
#include "base/arena.h"
#include "base/must.h"
#include "jetstream/node/control/control.h"
#include "jetstream/node/control/dormancy.h"
#include "jetstream/node/recovery/recovery.h"
#include "jetstream/node/requests/requests.h"

struct js_goal *js_goal_new(enum js_want want, slice stream, slice consumer)
{
    struct js_goal *g = must_calloc(1, sizeof *g + stream.len + consumer.len);
    uint8_t *to = (uint8_t *)(g + 1);
    g->want = want;
    g->name = bytes_keep(&to, stream);
    g->consumer = bytes_keep(&to, consumer);
    g->config = &g->own.config;
    g->consumer_config = &g->own.consumer_config;
    return g;
}

void js_goal_free(struct js_goal *g)
{
    if (g == NULL)
        return;
    js_waiter_free(g->client);
    js_dormant_free(g->dormant);
    stream_config_free(&g->own.config);
    consumer_config_free(&g->own.consumer_config);
    arena_free(g->own.arena);
    free(g);
}

/* ---- incarnations ---- */

static bool opens_stream(const struct js_goal *g)
{
    return g->consumer.len == 0 && g->want == JS_WANT_RUNNING;
}

static bool ends_stream(const struct js_goal *g)
{
    return g->consumer.len == 0 && (g->want == JS_WANT_CLOSED || g->want == JS_WANT_REMOVED);
}

/* Creates the hosted stream for a goal, and gives it the name. If a stream of that name is still `ending`,
 * the new one takes the same shard and starts after it. Returns NULL on allocation failure. */
static struct hosted_stream *add_stream(const struct js_goal *g, struct js_account *a,
                                        struct hosted_stream *ending)
{
    struct hosted_stream *h = js_early_take(a, g);
    assert(h == NULL || ending == NULL);
    if (h == NULL)
        h = hosted_stream_new(ending != NULL ? ending->shard : js_node_next_shard(a->node), a, g->name);
    if (h == NULL)
        return NULL;
    if (ending != NULL) {
        names_take(&a->streams, g->name);
        hosted_stream_start_after(h, ending);
    }
    names_put(&a->streams, slice_str(h->name), h);
    return h;
}

bool js_goal_address(struct js_goal *g, struct js_account *a)
{
    JS_ASSERT_API_LOOP(a->node);
    struct hosted_stream *h = names_get(&a->streams, g->name);
    if (opens_stream(g) && (h == NULL || h->control->ending))
        h = add_stream(g, a, h);
    g->account = a;
    g->stream = h;
    if (h == NULL)
        return js_fail(&g->failure,
                       opens_stream(g) ? JS_ERR_INSUFFICIENT_RESOURCES : JS_ERR_STREAM_NOT_FOUND);
    g->shard = h->shard;
    return true;
}

void js_goal_send(struct js_goal *g)
{
    if (opens_stream(g) || ends_stream(g)) {
        g->stream->control->latest = g;
        g->stream->control->ending = ends_stream(g);
    }
    g->post.fn = js_goal_reconcile;
    net_post(g->shard->loop, &g->post);
}

bool js_goal_post(struct js_goal *g, struct js_account *a)
{
    assert(!g->assigned);
    if (!js_goal_address(g, a))
        return false;
    js_goal_send(g);
    return true;
}

bool js_delete_local_consumer(struct js_account *a, struct catalog_consumer *c, enum js_removal_reason why)
{
    struct js_goal *g = js_goal_new(JS_WANT_REMOVED, c->stream->name, c->name);
    g->why = why;
    if (!js_goal_post(g, a)) {
        js_goal_free(g);
        return false;
    }
    catalog_consumer_drop(c);
    return true;
}

/* ---- goals that have returned ---- */

/* [stream's loop] Releases the stream after its last goal, unless the shard has stopped and so has released
 * all its streams. Frees the goal. */
static void release_stream(struct net_task *task, struct net_loop *)
{
    struct js_goal *g = CONTAINER_OF(task, struct js_goal, post);
    if (!g->shard->stopped)
        hosted_stream_release(g->stream);
    js_goal_free(g);
}

/* Returns true, and frees the name, if the goal was its stream's last one. An assigned stream that could not
 * be opened stays, because the table still has it. */
static bool retire_stream(const struct js_goal *g)
{
    struct hosted_stream *h = g->stream;
    bool has_name = names_get(&g->account->streams, g->name) == h;
    /* Final goals return in order. A goal of another kind may return after them, when the stream is already
     * freed. */
    bool exists = g->result != JS_GOAL_INTERRUPTED && (has_name || ends_stream(g));
    if (!exists || h->control->latest != g)
        return false;
    h->control->latest = NULL;
    if (opens_stream(g) && (g->result != JS_GOAL_NOT_OPENED || g->assigned))
        return false;
    if (has_name)
        names_take(&g->account->streams, g->name);
    return true;
}

struct js_waiter *js_goal_finish(struct js_goal *g)
{
    struct js_account *a = g->account;
    JS_ASSERT_API_LOOP(a->node);
    bool releases = retire_stream(g);
    bool removed = g->consumer.len == 0 && g->want == JS_WANT_REMOVED && g->result == JS_GOAL_ENDED;
    if (removed || (opens_stream(g) && g->result == JS_GOAL_OPENED))
        js_load_mark_recovered(a, g->name);
    if (g->want == JS_WANT_REMOVED && g->result == JS_GOAL_FAILED && a->node->clustered == NULL &&
        !a->node->api_shard->stopped)
        js_retry_removal(g);
    if (g->finished != NULL)
        g->finished(g);
    struct js_waiter *client = g->client;
    g->client = NULL;
    if (client != NULL) {
        js_waiter_set_result(client, g->result == JS_GOAL_ENDED ? NULL : &g->failure);
        client->elsewhere |= g->result == JS_GOAL_INTERRUPTED;
    }
    g->post.fn = release_stream;
    if (releases)
        net_post(g->shard->loop, &g->post);
    else
        js_goal_free(g);
    return client;
}
