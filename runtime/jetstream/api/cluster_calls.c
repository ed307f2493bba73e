/* Requests that change the servers or the leader of a stream or consumer, which need a cluster, and the
 * infos that other servers request for their lists. */
#include "jetstream/api/api_private.h"
#include "jetstream/config/document.h"
#include "jetstream/config/fields.h"

struct peer_body {
    void *memory;
    slice peer;
};

static const struct codec_json_field peer_rows[] = {FIELD(struct peer_body, peer, CODEC_JSON_T_STRING, KEEP)};
#define PEER_TABLE(name) CODEC_JSON_TABLE("server.JSApi" name "PeerRequest", struct peer_body, peer_rows)
/* Indexed by [is for a consumer][evacuates]. The tables differ only in the type name that errors show. */
static const struct codec_json_table peer_tables[2][2] = {
    {PEER_TABLE("StreamRemove"), PEER_TABLE("StreamEvacuate")},
    {PEER_TABLE("ConsumerRemove"), PEER_TABLE("ConsumerEvacuate")},
};

struct step_down_body {
    void *memory;
    struct stream_placement placement;
    bool has_placement;
};

static const struct codec_json_field step_down_rows[] = {
    FIELD_OBJECT(struct step_down_body, placement, &stream_placement_table)};
static const struct codec_json_table step_down_table =
    CODEC_JSON_TABLE("server.JSApiLeaderStepdownRequest", struct step_down_body, step_down_rows);

/* Checks that this server is clustered and admits the call. Returns false if it has ended the call. */
static bool admit_clustered(struct js_call *call)
{
    if (!call->api->options.clustered) {
        call_fail(call, JS_ERR_CLUSTER_REQUIRED);
        return false;
    }
    return call_admit(call) != NULL;
}

static void replace(struct js_call *call, bool wait)
{
    if (!admit_clustered(call))
        return;
    if (js_body_is_empty(call->r.data)) {
        call_fail(call, JS_ERR_BAD_REQUEST);
        return;
    }
    const struct peer_body *b = js_body_read(call, &peer_tables[call->consumer.len > 0][wait], true);
    if (b == NULL)
        return;
    if (b->peer.len == 0) {
        call_fail(call, JS_ERR_BAD_REQUEST);
        return;
    }
    struct js_task *task = call_tasks(call, JS_REPLACE_PEER, 1);
    task->replace = (struct js_replace_request){.peer = b->peer, .wait = wait};
    call_run(call);
}

void start_replace_peer(struct js_call *call)
{
    replace(call, false);
}

void start_evacuate_peer(struct js_call *call)
{
    replace(call, true);
}

void start_cancel_move(struct js_call *call)
{
    if (admit_clustered(call))
        call_run_one(call, JS_CANCEL_MOVE);
}

void start_begin_again(struct js_call *call)
{
    if (admit_clustered(call))
        call_run_one(call, JS_BEGIN_AGAIN);
}

void start_step_down(struct js_call *call)
{
    if (!admit_clustered(call))
        return;
    /* The meta leader answers for an unknown consumer, and may have no replica of the stream to run a task.
     */
    if (call->consumer.len > 0 && call_stream(call) != NULL && call_consumer(call) == NULL)
        call_fail(call, JS_ERR_CONSUMER_NOT_FOUND);
    else
        call_step_down(call);
}

void call_step_down(struct js_call *call)
{
    static const struct step_down_body anybody = {.has_placement = false};
    const struct step_down_body *b =
        js_body_is_json(call->r.data) ? js_body_read(call, &step_down_table, true) : &anybody;
    if (b == NULL)
        return;
    struct js_task *task = call_tasks(call, JS_STEP_DOWN, 1);
    task->step_down = (struct js_step_down_request){b->has_placement, b->placement};
    call_run(call);
}

void finish_with_success(struct js_call *call, const struct js_task_result *answer)
{
    if (!call_failed(call, answer))
        reply_success(call);
}

/* ---- infos for a list that another server assembles ---- */

static void finish_describe_stream(struct js_call *call, const struct js_task_result *answer)
{
    const struct catalog_stream *s = call_stream(call);
    struct codec_out out = js_out();
    struct codec_json_writer w = codec_json_writer_on(&out);
    if (s == NULL || answer->failure != NULL) {
        call_drop(call);
        return;
    }
    codec_json_object(&w);
    reply_stream_info(call->api, call->now, &w, s, answer, STREAM_DOMAIN | STREAM_CLUSTER);
    codec_json_object_end(&w);
    reply_bare(call, &out);
}

static void finish_describe_consumer(struct js_call *call, const struct js_task_result *answer)
{
    struct codec_out out = js_out();
    if (answer->failure != NULL) {
        call_drop(call);
        return;
    }
    codec_out_put(&out, answer->object);
    reply_bare(call, &out);
}

void js_api_describe(struct js_api *api, const struct js_api_request *r, slice stream, slice consumer,
                     int64_t now)
{
    static const struct route of_stream = {.type = "", .zeros = "", .finish = finish_describe_stream},
                              of_consumer = {.type = "", .zeros = "", .finish = finish_describe_consumer};
    struct js_api_request named = *r;
    named.hdr = stream; /* The names use `hdr` and `data` so that call_new copies them. */
    named.data = consumer;
    struct js_call *call = call_new(api, consumer.len > 0 ? &of_consumer : &of_stream, &named, now);
    if (call == NULL)
        return;
    call->stream = call->r.hdr;
    call->consumer = call->r.data;
    call->r.hdr = call->r.data = SLICE_EMPTY;
    call_run_one(call, consumer.len > 0 ? JS_CONSUMER_INFO : JS_STREAM_INFO);
}
