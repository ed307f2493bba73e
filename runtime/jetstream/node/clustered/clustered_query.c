#include "jetstream/node/clustered/clustered_query.h"

#include "base/must.h"
#include "jetstream/assignments/meta_view.h"
#include "jetstream/config/document.h"
#include "jetstream/node/clustered/clustered_api.h"
#include "jetstream/node/clustered/clustered_backup.h"
#include "jetstream/node/clustered/clustered_converge.h"
#include "jetstream/node/clustered/clustered_meta.h"
#include "jetstream/node/core/account_subject.h"
#include "jetstream/node/requests/requests.h"

#include <midge/subject.h>

#define TIMEOUT (4 * NS_PER_SECOND)
enum { TOKEN = CLUSTERED_TOKEN };

struct clustered_query *js_clustered_query_new(struct js_clustered *c, struct js_task *t,
                                               void (*timeout)(void *))
{
    struct clustered_query *q = must_malloc(sizeof *q);
    *q = (struct clustered_query){.clustered = c, .task = t};
    js_shard_token(c->node->api_shard, q->token, TOKEN);
    pending_begin(&c->queries, &q->pending, slice_make(q->token, TOKEN));
    js_node_arm(c->node, &q->pending.timer, TIMEOUT, timeout, q);
    return q;
}

struct js_task *js_clustered_query_free(struct clustered_query *q)
{
    struct js_task *t = q->task;
    pending_end(&q->clustered->queries, &q->pending, q->clustered->node->api_loop);
    js_saved_free(q->consumers);
    free(q);
    return t;
}

static void on_query_timeout(void *ctx)
{
    const struct js_node *n = ((struct clustered_query *)ctx)->clustered->node;
    js_task_end(n, js_clustered_query_free(ctx), JS_ERR_CLUSTER_INCOMPLETE);
}

void js_clustered_send_query(struct js_clustered *c, const char token[TOKEN], const struct asset_name *w,
                             slice body)
{
    JS_ASSERT_API_LOOP(c->node);
    char reply[48];
    int len = snprintf(reply, sizeof(reply), "$SYS._INBOX.%s.%.*s", c->self, TOKEN, token);
    bool consumer = w->consumer.len > 0;
    SCOPED_OUT subject = js_account_subject(consumer ? "$JSC.CI." : "$JSC.SI.", w->account, w->stream);
    codec_out_put(&subject, consumer ? SLICE_LIT(".") : SLICE_EMPTY);
    codec_out_put(&subject, w->consumer);
    js_clustered_publish(c, codec_out_slice(&subject), slice_make(reply, (size_t)len), body);
}

/* ---- assets whose servers are all offline ---- */

/* Completes the task with what the table knows. Returns false if a server of the asset is online. */
static bool reply_if_all_offline(struct js_clustered *c, struct js_task *t)
{
    const struct asset_stream *s = meta_engine_stream(c->table, t->account, t->stream);
    const struct consumer_assignment *a =
        s == NULL || t->kind != JS_CONSUMER_INFO ? NULL : meta_engine_consumer(s, t->consumer);
    const struct asset_group *g = a != NULL ? &a->group : s == NULL ? NULL : &s->now->group;
    static const struct consumer_state nothing = {.pending = {0}};
    struct js_failure why = {0};
    int64_t now = js_node_wall(c->node);
    if (g == NULL || (t->kind == JS_CONSUMER_INFO && a == NULL) || js_clustered_online(c, g) > 0)
        return false;
    SCOPED_OUT cluster = MUST_OUT, object = js_out();
    struct codec_json_writer w = codec_json_writer_on(&object);
    meta_view_put_offline(js_cluster_peers(c->node->cluster), c->node->options.clustering.name, g, &cluster);
    js_fail(&why, JS_ERR_CLUSTER_INCOMPLETE);
    if (a != NULL) {
        codec_json_object(&w);
        consumer_follower_info_write(&w, s->name, a->name, js_time_ns(a->created), &a->config, &nothing,
                                     codec_out_slice(&cluster), now, true);
        codec_json_object_end(&w);
    }
    const struct js_task_result said = {.failure = &why,
                                        .state = SLICE_LIT(CLUSTERED_NO_STATE),
                                        .object =
                                            codec_out_ok(&object) ? codec_out_slice(&object) : SLICE_EMPTY,
                                        .cluster = codec_out_slice(&cluster)};
    js_api_done(t, &said, now);
    return true;
}

static bool is_deleted(struct js_clustered *c, const struct js_task *t)
{
    const struct asset_stream *s = meta_engine_stream(js_clustered_table(c), t->account, t->stream);
    return s == NULL || (t->kind == JS_CONSUMER_INFO && meta_engine_consumer(s, t->consumer) == NULL);
}

/* Sends an info query, and repeats it with a growing delay, because it may arrive before its asset exists or
 * has a leader. */
static void send_info_query(void *ctx)
{
    struct clustered_query *q = ctx;
    const struct js_task *t = q->task;
    const struct js_node *n = q->clustered->node;
    if (q->waited > 0 && is_deleted(q->clustered, t)) {
        enum js_error e = t->kind == JS_CONSUMER_INFO ? JS_ERR_CONSUMER_NOT_FOUND : JS_ERR_STREAM_NOT_FOUND;
        js_task_end(n, js_clustered_query_free(q), e);
        return;
    }
    int64_t wait = q->waited > 0 ? q->waited : TIMEOUT / 16;
    q->waited += wait;
    js_node_arm(q->clustered->node, &q->pending.timer, wait,
                q->waited < TIMEOUT ? send_info_query : on_query_timeout, q);
    js_clustered_send_query(
        q->clustered, q->token,
        &(struct asset_name){t->account, t->stream, t->kind == JS_CONSUMER_INFO ? t->consumer : SLICE_EMPTY},
        SLICE_EMPTY);
}

void js_clustered_query(struct js_clustered *c, struct js_task *t)
{
    JS_ASSERT_API_LOOP(c->node);
    struct clustered_query *q =
        reply_if_all_offline(c, t) ? NULL : js_clustered_query_new(c, t, on_query_timeout);
    if (q != NULL)
        send_info_query(q);
}

/* ---- pauses ---- */

struct pause_info {
    void *memory;
    bool paused;
};

static const struct codec_json_field pause_rows[] = {
    CODEC_JSON_FIELD(struct pause_info, paused, "paused", CODEC_JSON_T_BOOL, 0)};
static const struct codec_json_table pause_table =
    CODEC_JSON_TABLE("server.ConsumerInfo", struct pause_info, pause_rows);

static bool info_shows_pause(slice body)
{
    struct pause_info info = {.paused = false};
    struct js_failure unread = {0};
    if (!js_document_read(&pause_table, &info, body, false, &unread))
        return false;
    bool paused = info.paused;
    js_document_free(&pause_table, &info);
    return paused;
}

/* The reply to a pause request waits if the assignment says paused and a quorum of replicas is online. */
static bool must_wait_until_consumer_pauses(struct js_clustered *c, const struct js_task *t)
{
    const struct asset_stream *s = meta_engine_stream(c->table, t->account, t->stream);
    const struct consumer_assignment *a = s == NULL ? NULL : meta_engine_consumer(s, t->consumer);
    return a != NULL && a->config.has_pause_until &&
           js_time_ns(a->config.pause_until) > js_node_wall(c->node) &&
           js_clustered_online(c, &a->group) > a->group.peers.count / 2;
}

static void poll_leader_until_consumer_paused(void *ctx)
{
    struct clustered_query *q = ctx;
    struct js_clustered *c = q->clustered;
    const struct js_task *t = q->task;
    bool is_due = !must_wait_until_consumer_pauses(c, t);
    if (is_due || q->waited >= TIMEOUT) {
        js_api_done(js_clustered_query_free(q), &(struct js_task_result){.elsewhere = !is_due},
                    js_node_wall(c->node));
        return;
    }
    int64_t wait = q->waited == 0 ? TIMEOUT / 1024 : q->waited < TIMEOUT / 16 ? q->waited : TIMEOUT / 16;
    q->waited += wait;
    js_node_arm(c->node, &q->pending.timer, wait, poll_leader_until_consumer_paused, q);
    js_clustered_send_query(c, q->token, &(struct asset_name){t->account, t->stream, t->consumer},
                            SLICE_EMPTY);
}

void js_clustered_await_consumer_pause(struct js_clustered *c, struct js_task *t)
{
    JS_ASSERT_API_LOOP(c->node);
    struct clustered_query *q = js_clustered_query_new(c, t, poll_leader_until_consumer_paused);
    poll_leader_until_consumer_paused(q);
}

void js_clustered_on_reply(struct js_clustered *c, slice subject, slice body)
{
    JS_ASSERT_API_LOOP(c->node);
    slice id = subject.len > TOKEN ? slice_from(subject, subject.len - TOKEN) : SLICE_EMPTY;
    struct clustered_query *a = pending_find(&c->queries, id);
    if (a == NULL)
        js_converge_on_reply(c, id, body);
    else if (a->task->kind == JS_STREAM_SNAPSHOT)
        js_clustered_backup_on_reply(a, body);
    else if (a->task->kind != JS_CONSUMER_PAUSE || info_shows_pause(body))
        js_api_done(js_clustered_query_free(a), &(struct js_task_result){.object = body},
                    js_node_wall(c->node));
}

void js_clustered_drop_queries(struct js_clustered *c)
{
    JS_ASSERT_API_LOOP(c->node);
    for (struct clustered_query *q; (q = pending_any(&c->queries)) != NULL;)
        (void)js_clustered_query_free(q); /* The API frees the tasks when it ends. */
}

/* ---- serving the queries of other servers ---- */

/* Splits "$JSC.SI.ACCOUNT.STREAM" or "$JSC.CI.ACCOUNT.STREAM.CONSUMER" into its names. It works from the end,
 * because account names may have dots. Returns false if a name is missing. */
static bool split(slice subject, bool consumer, slice part[3])
{
    slice rest = slice_from(subject, sizeof("$JSC.SI.") - 1);
    for (int i = consumer ? 2 : 1; i > 0; i--) {
        size_t at = rest.len;
        while (at > 0 && rest.ptr[at - 1] != '.')
            at--;
        if (at == 0)
            return false;
        part[i] = slice_from(rest, at);
        rest = slice_first(rest, at - 1);
    }
    part[0] = rest;
    return true;
}

static void serve_query(struct js_clustered *c, const struct internal_msg *l, bool consumer,
                        const slice part[3])
{
    const struct asset_stream *s = meta_engine_stream(c->table, part[0], part[1]);
    const struct asset_consumer *a = s == NULL || !consumer ? NULL : names_get(&s->consumers, part[2]);
    /* `now`, the current assignment, is NULL for an asset that was removed during a catch-up of the meta
     * log. */
    if (s == NULL || s->now == NULL || (consumer && (a == NULL || a->now == NULL)) ||
        (!consumer && js_converge_on_query(c, s, l->reply, l->data)) ||
        js_clustered_role(c, s, a) != API_LEADS)
        return;
    if (consumer &&
        js_clustered_backup_on_query(c, &(struct asset_name){part[0], part[1], part[2]}, l->reply, l->data))
        return;
    const struct js_api_request r = {
        .account = part[0], .subject = l->subject, .reply = l->reply, .reply_in = c->system->name};
    js_api_describe(c->node->api, &r, part[1], part[2], js_node_wall(c->node));
}

void js_clustered_on_query(struct js_clustered *c, const struct internal_msg *l, bool consumer)
{
    JS_ASSERT_API_LOOP(c->node);
    slice part[3] = {SLICE_EMPTY, SLICE_EMPTY, SLICE_EMPTY};
    SCOPED_OUT room = js_out();
    if (l->reply.len == 0 || !split(l->subject, consumer, part))
        return;
    part[0] = accounts_name_in_subject(accounts_now(c->node->options.accounts), part[0], &room);
    serve_query(c, l, consumer, part);
}
