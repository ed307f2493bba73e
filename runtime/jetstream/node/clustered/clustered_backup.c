#include "jetstream/cluster/replication/consumer_state_json.h"
#include "jetstream/config/fields.h"
#include "jetstream/node/backup/backup.h"
#include "jetstream/node/clustered/clustered.h"

/* The body of a query for a consumer's whole state. A server that does not know it replies with the info. */
#define STATE_QUERY "{\"midge_state\":true}"
/* The reply is this byte, the length of the name as a u32, the name, and the state as in o.dat. */
enum { STATE_REPLY = 1 };

struct told_ordering {
    int64_t waiting_messages;
};
static const struct codec_json_field ordering_rows[] = {
    FIELD(struct told_ordering, waiting_messages, CODEC_JSON_T_INT, KEEP)};
static const struct codec_json_table ordering_table =
    CODEC_JSON_TABLE("midge.Ordering", struct told_ordering, ordering_rows);

struct told {
    void *memory;
    slice name;
    struct consumer_position delivered, ack_floor;
    int64_t num_ack_pending;
    struct told_ordering midge_ordering;
};
static const struct codec_json_field told_rows[] = {
    FIELD(struct told, name, CODEC_JSON_T_STRING, KEEP),
    FIELD_FIXED(struct told, delivered, &consumer_position_table),
    FIELD_FIXED(struct told, ack_floor, &consumer_position_table),
    FIELD(struct told, num_ack_pending, CODEC_JSON_T_INT, KEEP),
    FIELD_FIXED(struct told, midge_ordering, &ordering_table),
};
static const struct codec_json_table told_table =
    CODEC_JSON_TABLE("server.ConsumerInfo", struct told, told_rows);

/* Starts the backup with the states that are known by now. */
static void run(void *ctx)
{
    struct clustered_query *b = ctx;
    struct js_node *n = b->clustered->node;
    const struct js_task_extras with = {.saved = b->consumers};
    b->consumers = NULL;
    js_task_start(n, js_clustered_query_free(b), &with);
}

/* Queries the consumer's leader, unless its only replica is on this server. */
static bool ask(struct clustered_query *b, const struct asset_stream *s, const struct asset_consumer *k)
{
    struct js_clustered *c = b->clustered;
    const struct asset_group *g = &k->now->group;
    if (g->peers.count == 1 && asset_group_has(g, slice_str(c->self)))
        return true;
    if (js_saved_consumer(&b->consumers, k->name, &k->now->config) == NULL)
        return false;
    b->missing++;
    js_clustered_send_query(c, b->token, &(struct clustered_asset){s->account, s->name, k->name},
                            SLICE_LIT(STATE_QUERY));
    return true;
}

void js_clustered_backup(struct js_clustered *c, struct js_task *t)
{
    JS_ASSERT_API_LOOP(c->node);
    const struct asset_stream *s =
        t->snapshot.no_consumers ? NULL : meta_engine_stream(c->table, t->account, t->stream);
    struct clustered_query *b = js_clustered_query_new(c, t, run);
    bool ok = b != NULL;
    for (size_t i = 0; ok && s != NULL && i < s->consumers.count; i++)
        ok = ask(b, s, s->consumers.items[i].value);
    if (!ok && b != NULL)
        js_task_end(c->node, js_clustered_query_free(b), JS_ERR_INSUFFICIENT_RESOURCES);
    else if (ok && b->missing == 0)
        run(b);
}

/* Returns the consumer of that name if its leader has not replied yet, and otherwise NULL. */
static struct js_saved_consumer *find_missing(const struct clustered_query *b, slice name)
{
    struct js_saved_consumer *k = b->consumers;
    while (k != NULL && !slice_eq_str(name, k->name))
        k = k->next;
    return k == NULL || k->known ? NULL : k;
}

static void note_state(struct clustered_query *b, slice body)
{
    char why[64];
    struct byte_reader in = byte_reader_of(body);
    struct js_saved_consumer *k = find_missing(b, take_bytes(&in, take_u32(&in)));
    slice state = take_bytes(&in, reader_left(&in));
    if (k == NULL || state.len == 0)
        return;
    k->known = consumer_state_decode(&k->state, state, why, sizeof why) == STORE_OK;
    if (!k->known)
        consumer_state_free(&k->state);
    else if (--b->missing == 0)
        run(b);
}

static void note_info(struct clustered_query *b, const struct told *t)
{
    struct js_saved_consumer *k = find_missing(b, t->name);
    if (k == NULL)
        return;
    k->known = true;
    k->state.floor = t->ack_floor;
    /* `delivered` has also passed the messages that wait for their keys. */
    bool has_open = t->num_ack_pending > 0 || t->midge_ordering.waiting_messages > 0;
    k->state.delivered = has_open ? t->ack_floor : t->delivered;
    if (--b->missing == 0)
        run(b);
}

void js_clustered_backup_on_reply(struct clustered_query *b, slice body)
{
    struct told t = {.name = SLICE_EMPTY};
    struct js_failure unread = {0};
    if (body.len > 0 && body.ptr[0] == STATE_REPLY) {
        note_state(b, slice_from(body, 1));
    } else if (js_document_read(&told_table, &t, body, false, &unread)) {
        note_info(b, &t);
        js_document_free(&told_table, &t);
    }
}

/* ---- the consumer's leader ---- */

/* [stream's loop] The query has the consumer's name, and the reply subject as its text. */
static void send_state(struct hosted_stream *h, const struct js_args *q)
{
    const struct hosted_consumer *k = hosted_consumer_find(h, q->name);
    struct account *system = js_node_system(h->shard->node);
    if (k == NULL || system == NULL)
        return;
    struct byte_buf body = {0};
    buf_u8(&body, STATE_REPLY);
    buf_u32(&body, (uint32_t)q->name.len);
    buf_slice(&body, q->name);
    consumer_state_encode(consumer_store_state(consumer_state_store(k->engine)), js_shard_wall(h->shard),
                          &body);
    if (!body.failed) /* else the backup fails for want of this state */
        js_shard_send(h->shard, system, &(struct js_outgoing){.to = q->text, .data = buf_view(&body)});
    buf_free(&body);
}

bool js_clustered_backup_on_query(struct js_clustered *c, const struct clustered_asset *asset, slice reply,
                                  slice body)
{
    JS_ASSERT_API_LOOP(c->node);
    struct hosted_stream *h = js_node_hosted(c->node, asset->account, asset->stream);
    const struct js_args query = {.name = asset->consumer, .text = reply, .in_order = true};
    return h != NULL && slice_eq_str(body, STATE_QUERY) && js_call_stream(h->shard, h, send_state, query);
}
