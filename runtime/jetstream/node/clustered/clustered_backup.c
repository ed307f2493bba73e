#include "jetstream/node/clustered/clustered_backup.h"

#include "jetstream/group_log/peer_state.h"
#include "jetstream/node/clustered/clustered_query.h"
#include "jetstream/node/clustered/clustered_reply.h"
#include "jetstream/node/consumers/hosted_consumer.h"
#include "jetstream/node/control/task_queue.h"
#include "jetstream/node/requests/requests.h"

/* The body of a query for a consumer's whole state. A server that does not know it replies with the info. */
#define STATE_QUERY "{\"midge_state\":true}"

/* Returns true if a backup may omit the consumer when its state is unknown. That holds if it was deleted
 * meanwhile, or if it cannot outlive its server and retains no message, like a watcher's consumer. */
static bool is_dispensable(const struct asset_stream *s, const char *name)
{
    const struct consumer_assignment *k = meta_engine_consumer(s, slice_str(name));
    return k == NULL || (k->config.durable_name.len == 0 && k->config.mem_storage &&
                         k->group.peers.count == 1 && s->now->config.retention == RETENTION_LIMITS);
}

static void drop_dispensable(struct js_saved_consumer **at, const struct asset_stream *s)
{
    for (struct js_saved_consumer *k; s != NULL && (k = *at) != NULL;) {
        if (k->known || !is_dispensable(s, k->name)) {
            at = &k->next;
            continue;
        }
        *at = k->next;
        k->next = NULL;
        js_saved_free(k);
    }
}

/* Starts the backup with the states that are known by now. */
static void start_backup(void *ctx)
{
    struct clustered_query *b = ctx;
    struct js_clustered *c = b->clustered;
    struct js_task_extras with = {.saved = b->consumers};
    b->consumers = NULL;
    struct js_task *t = js_clustered_query_free(b);
    drop_dispensable(&with.saved, c->ended ? NULL : meta_engine_stream(c->table, t->account, t->stream));
    js_clustered_start_task(c, t, &with);
}

/* Queries the consumer's leader for its state, unless the consumer's only replica is on this server. Returns
 * false on allocation failure. */
static bool query_consumer_state(struct clustered_query *b, const struct asset_stream *s,
                                 const struct asset_consumer *k)
{
    struct js_clustered *c = b->clustered;
    if (k->now == NULL) /* A catch-up has staged its removal. */
        return true;
    const struct asset_group *g = &k->now->group;
    if (g->peers.count == 1 && asset_group_has(g, slice_str(c->self)))
        return true;
    if (js_saved_consumer(&b->consumers, k->name, &k->now->config) == NULL)
        return false;
    b->missing++;
    js_clustered_send_query(c, b->token, &(struct asset_name){s->account, s->name, k->name},
                            SLICE_LIT(STATE_QUERY));
    return true;
}

void js_clustered_backup(struct js_clustered *c, struct js_task *t)
{
    JS_ASSERT_API_LOOP(c->node);
    const struct asset_stream *s =
        t->snapshot.no_consumers ? NULL : meta_engine_stream(c->table, t->account, t->stream);
    struct clustered_query *b = js_clustered_query_new(c, t, start_backup);
    bool ok = true;
    for (size_t i = 0; ok && s != NULL && i < s->consumers.count; i++)
        ok = query_consumer_state(b, s, s->consumers.items[i].value);
    if (!ok)
        js_task_end(c->node, js_clustered_query_free(b), JS_ERR_INSUFFICIENT_RESOURCES);
    else if (b->missing == 0)
        start_backup(b);
}

void js_clustered_backup_on_reply(struct clustered_query *b, slice body)
{
    char name[JS_NAME_MAX + 1];
    struct consumer_state state = {.pending = {0}};
    struct js_saved_consumer *k = peer_consumer_state_read(body, name, &state) ? b->consumers : NULL;
    while (k != NULL && strcmp(name, k->name) != 0)
        k = k->next;
    if (k == NULL || k->known) {
        consumer_state_free(&state);
        return;
    }
    k->known = true;
    k->state = state;
    if (--b->missing == 0)
        start_backup(b);
}

/* ---- the consumer's leader ---- */

/* [stream's loop] Replies with the state of the consumer q->name to the subject q->text, if this server leads
 * that consumer. */
static void send_state(struct hosted_stream *h, const struct js_args *q)
{
    const struct hosted_consumer *k = hosted_consumer_find(h, q->name);
    struct account *system = js_node_system(h->shard->node);
    if (k == NULL || system == NULL)
        return;
    SCOPED_BUF body = {0};
    peer_consumer_state_write(&body, q->name, consumer_store_state(consumer_state_store(k->engine)),
                              js_shard_wall(h->shard));
    if (!body.failed) /* Without a reply, the backup fails for lack of this state. */
        js_shard_send(h->shard, system, &(struct js_outgoing){.to = q->text, .data = buf_view(&body)});
}

bool js_clustered_backup_on_query(struct js_clustered *c, const struct asset_name *asset, slice reply,
                                  slice body)
{
    JS_ASSERT_API_LOOP(c->node);
    struct hosted_stream *h = js_node_hosted(c->node, asset->account, asset->stream);
    const struct js_args query = {.name = asset->consumer, .text = reply, .in_order = true};
    if (h == NULL || !slice_eq_str(body, STATE_QUERY))
        return false;
    js_call_stream(h->shard, h, send_state, query);
    return true;
}
