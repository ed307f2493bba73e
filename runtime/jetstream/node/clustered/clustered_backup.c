#include "jetstream/cluster/replication/consumer_state_json.h"
#include "jetstream/config/fields.h"
#include "jetstream/node/backup/backup.h"
#include "jetstream/node/clustered/clustered.h"

#define TIMEOUT (4 * NS_PER_SECOND)

/* The body of a query for a consumer's whole state. A server that does not know it replies with the info. */
#define STATE_QUERY "{\"midge_state\":true}"
/* The reply is this byte, the length of the name as a u32, the name, and the state as in o.dat. */
enum { STATE_REPLY = 1 };

struct clustered_backup {
    struct clustered_backup *next;
    struct js_clustered *clustered;
    struct js_task *task;
    struct js_saved_consumer *consumers;
    size_t missing; /* have not answered yet */
    struct net_timer timer;
    char token[CLUSTERED_TOKEN];
};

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

static void refuse(const struct js_clustered *c, struct js_task *t)
{
    struct js_failure why = {0};
    js_fail(&why, JS_ERR_INSUFFICIENT_RESOURCES);
    js_api_done(t, &(struct js_task_result){.failure = &why}, js_node_wall(c->node));
}

static void take_out(struct clustered_backup *b)
{
    struct clustered_backup **at = &b->clustered->backups;
    while (*at != b)
        at = &(*at)->next;
    *at = b->next;
    net_disarm(b->clustered->node->api_loop, &b->timer);
}

/* With all that is known by now. */
static void run(void *ctx)
{
    struct clustered_backup *b = ctx;
    take_out(b);
    js_task_snapshot(b->clustered->node, b->task, b->consumers);
    free(b);
}

/* Only what lives here alone is sure to be led here. */
static bool ask(struct clustered_backup *b, const struct asset_stream *s, const struct asset_consumer *k)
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
    struct clustered_backup *b = calloc(1, sizeof *b);
    bool ok = true;
    if (b == NULL) {
        refuse(c, t);
        return;
    }
    *b = (struct clustered_backup){.next = c->backups, .clustered = c, .task = t};
    c->backups = b;
    js_clustered_token(c, b->token);
    js_node_arm(c->node, &b->timer, TIMEOUT, run, b);
    for (size_t i = 0; ok && s != NULL && i < s->consumers.count; i++)
        ok = ask(b, s, s->consumers.items[i].value);
    if (!ok) {
        take_out(b);
        js_saved_free(b->consumers);
        free(b);
        refuse(c, t);
    } else if (b->missing == 0) {
        run(b);
    }
}

/* Returns the consumer of that name if its leader has not replied yet, and otherwise NULL. */
static struct js_saved_consumer *find_missing(const struct clustered_backup *b, slice name)
{
    struct js_saved_consumer *k = b->consumers;
    while (k != NULL && !slice_eq_str(name, k->name))
        k = k->next;
    return k == NULL || k->known ? NULL : k;
}

static void note_state(struct clustered_backup *b, slice body)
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

static void note_info(struct clustered_backup *b, const struct told *t)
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

bool js_clustered_backup_on_reply(struct js_clustered *c, slice token, slice body)
{
    JS_ASSERT_API_LOOP(c->node);
    struct told t = {.name = SLICE_EMPTY};
    struct js_failure unread = {0};
    struct clustered_backup *b = c->backups;
    while (b != NULL && !slice_eq(slice_make(b->token, CLUSTERED_TOKEN), token))
        b = b->next;
    if (b != NULL && body.len > 0 && body.ptr[0] == STATE_REPLY) {
        note_state(b, slice_from(body, 1));
        return true;
    }
    if (b == NULL || !js_document_read(&told_table, &t, body, false, &unread))
        return b != NULL;
    note_info(b, &t);
    js_document_free(&told_table, &t);
    return true;
}

/* ---- the consumer's leader ---- */

struct state_query {
    struct net_task post; /* first */
    struct hosted_stream *stream;
    struct js_shard *shard;
    struct account *system;
    slice consumer, reply;
    uint8_t bytes[];
};

/* [stream's loop] */
static void send_state(const struct state_query *q, const struct hosted_consumer *k)
{
    struct byte_buf body = {0};
    buf_u8(&body, STATE_REPLY);
    buf_u32(&body, (uint32_t)q->consumer.len);
    buf_slice(&body, q->consumer);
    consumer_state_encode(consumer_store_state(consumer_state_store(k->engine)), js_shard_wall(q->shard),
                          &body);
    if (!body.failed) /* else the backup fails for want of this state */
        js_shard_send(q->shard, q->system, &(struct js_outgoing){.to = q->reply, .data = buf_view(&body)});
    buf_free(&body);
}

/* [stream's loop] */
static void run_state_query(struct net_task *t, struct net_loop *l)
{
    struct state_query *q = (struct state_query *)t;
    (void)l;
    if (!q->shard->stopped) {
        if (hosted_stream_defer(q->stream, t))
            return;
        const struct hosted_consumer *k = hosted_consumer_find(q->stream, q->consumer);
        if (k != NULL && k->engine != NULL)
            send_state(q, k);
    }
    free(q);
}

bool js_clustered_backup_on_query(struct js_clustered *c, const struct clustered_asset *asset, slice reply,
                                  slice body)
{
    JS_ASSERT_API_LOOP(c->node);
    const struct js_account *a = js_account_find(c->node, asset->account);
    struct hosted_stream *h = a == NULL ? NULL : names_get(&a->streams, asset->stream);
    if (h == NULL || !slice_eq_str(body, STATE_QUERY))
        return false;
    struct state_query *q = calloc(1, sizeof *q + asset->consumer.len + reply.len);
    if (q == NULL)
        return false;
    uint8_t *to = q->bytes;
    q->post.fn = run_state_query;
    q->stream = h;
    q->shard = h->shard;
    q->system = c->system;
    q->consumer = bytes_keep(&to, asset->consumer);
    q->reply = bytes_keep(&to, reply);
    net_post(h->shard->loop, &q->post);
    return true;
}

void js_clustered_drop_backups(struct js_clustered *c)
{
    JS_ASSERT_API_LOOP(c->node);
    while (c->backups != NULL) { /* the API frees the tasks when it ends */
        struct clustered_backup *b = c->backups;
        c->backups = b->next;
        net_disarm(c->node->api_loop, &b->timer);
        js_saved_free(b->consumers);
        free(b);
    }
}
