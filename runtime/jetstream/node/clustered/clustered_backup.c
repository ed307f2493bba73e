#include "jetstream/node/clustered/clustered_backup.h"

#include "jetstream/cluster/replication/consumer_state_json.h"
#include "jetstream/config/document.h"
#include "jetstream/config/fields.h"
#include "jetstream/node/backup/snapshot.h"
#include "jetstream/node/checks.h"
#include "jetstream/node/clustered/clustered.h"
#include "jetstream/node/clustered/clustered_query.h"
#include "jetstream/node/node_state.h"
#include "jetstream/node/task.h"

#include <stdlib.h>

#define TIMEOUT INT64_C(4000000000)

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
    js_api_done(t, &(struct js_task_result){.failure = &why}, env_wall_ns(c->node->options.env));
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
                            SLICE_EMPTY);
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
    net_arm(c->node->api_loop, &b->timer, c->node->api_loop->now + TIMEOUT, run, b);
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

static void note(struct clustered_backup *b, const struct told *t)
{
    struct js_saved_consumer *k = b->consumers;
    while (k != NULL && !slice_eq_str(t->name, k->name))
        k = k->next;
    if (k == NULL || k->known)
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
    if (b == NULL || !js_document_read(&told_table, &t, body, false, &unread))
        return b != NULL;
    note(b, &t);
    js_document_free(&told_table, &t);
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
