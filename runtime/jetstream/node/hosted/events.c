#include "jetstream/node/clustered/clustered.h"

/* A batch that was given up, or a consumer that nobody uses. Both are named, since they may be gone when they
 * are looked for. */
struct event {
    struct net_task post; /* first */
    struct js_account *account;
    int64_t created; /* of the consumer */
    const char *reason;
    size_t stream_len, len;
    uint8_t bytes[]; /* names of the stream, and of batch or consumer */
};

static slice stream_of(const struct event *e)
{
    return slice_make(e->bytes, e->stream_len);
}

static slice name_of(const struct event *e)
{
    return slice_make(e->bytes + e->stream_len, e->len);
}

static void post_event(struct hosted_stream *h, slice name, int64_t created, const char *reason,
                       void (*fn)(struct net_task *, struct net_loop *))
{
    JS_ASSERT_OWNER(h->shard);
    size_t stream_len = strlen(h->name);
    struct event *e = malloc(sizeof *e + stream_len + name.len);
    if (e == NULL) {
        log_err(h->shard->node->options.log, "out of memory for an event of JetStream stream %s", h->name);
        return;
    }
    *e = (struct event){.post = {.fn = fn},
                        .account = h->js_account,
                        .created = created,
                        .reason = reason,
                        .stream_len = stream_len,
                        .len = name.len};
    memcpy(e->bytes, h->name, stream_len);
    memcpy(e->bytes + stream_len, slice_ptr(name), name.len);
    net_post(h->shard->node->api_loop, &e->post);
}

/* ---- a batch ---- */

static void run_abandoned(struct net_task *t, struct net_loop *l)
{
    struct event *e = (struct event *)t;
    js_api_batch_abandoned(e->account->node->api, e->account->account->name, stream_of(e), name_of(e),
                           e->reason, env_wall_ns(l->env));
    free(e);
}

void js_event_batch_abandoned(struct hosted_stream *h, slice batch, const char *reason)
{
    post_event(h, batch, 0, reason, run_abandoned);
}

/* ---- a consumer ---- */

/* The deletion of an inactive consumer. It owns the event, which has the names. */
struct expiry {
    struct js_goal goal; /* first */
    struct event *event;
};

/* A consumer's goal needs no js_goal_finish, and no client waits for it. */
static void expired(struct js_goal *g, enum js_goal_result result)
{
    (void)result;
    free(((struct expiry *)g)->event);
    free(g);
}

/* Takes ownership of the event. After an allocation failure the consumer reports its inactivity again. */
static void expire_here(struct event *e, struct meta_consumer *c)
{
    struct expiry *x = malloc(sizeof *x);
    if (x != NULL) {
        *x = (struct expiry){.goal = {.want = JS_WANT_REMOVED,
                                      .name = stream_of(e),
                                      .consumer = name_of(e),
                                      .why = JS_REMOVAL_INACTIVE,
                                      .reached = expired},
                             .event = e};
        if (js_goal_post(&x->goal, e->account)) {
            meta_consumer_drop(c);
            return;
        }
    }
    free(x);
    free(e);
}

/* Returns whether the server itself keeps clients out, so that their absence proves nothing. */
static bool refuses_clients(const struct js_node *n)
{
    return n->ready != NULL || atomic_load(&n->lame_duck);
}

static void run_inactive(struct net_task *t, struct net_loop *l)
{
    struct event *e = (struct event *)t;
    struct js_account *a = e->account;
    const struct meta_account *account = meta_account(a->node->meta, a->account->name);
    const struct meta_stream *s = account == NULL ? NULL : meta_stream(account, stream_of(e));
    struct meta_consumer *c = s == NULL ? NULL : meta_consumer(s, name_of(e));
    (void)l;
    if (c == NULL || c->created != e->created || names_get(&a->streams, stream_of(e)) == NULL ||
        refuses_clients(a->node)) {
        free(e);
        return;
    }
    if (a->node->cluster != NULL && !c->config.direct) {
        js_clustered_expire(a->node, c);
        free(e);
        return;
    }
    expire_here(e, c);
}

void js_event_consumer_inactive(struct hosted_consumer *c)
{
    post_event(c->stream, consumer_name(c->engine), consumer_created(c->engine), NULL, run_inactive);
}
