/* Writes a server's report that it could not run an assignment, and decides what becomes of that asset. */
#include "base/duration.h"
#include "base/must.h"
#include "jetstream/api/api.h"
#include "jetstream/assignments/meta_lead_private.h"
#include "jetstream/config/document.h"
#include "jetstream/config/fields.h"

/* A failure within this time after an asset's creation counts as a failure to create it. */
#define CREATION_WINDOW (5 * NS_PER_SECOND)

struct result {
    void *memory;
    slice account, stream, consumer;
    slice create_response, restore_response, response; /* The JSON replies for the client. */
    bool is_update, has_created;
    /* The creation time of the assignment that failed. Go servers and early releases omit it. */
    struct js_time created;
};

#define R struct result
static const struct codec_json_field rows[] = {
    FIELD(R, account, CODEC_JSON_T_STRING, KEEP),       FIELD(R, stream, CODEC_JSON_T_STRING, KEEP),
    FIELD(R, consumer, CODEC_JSON_T_STRING, OMIT),      FIELD(R, create_response, CODEC_JSON_T_RAW, OMIT),
    FIELD(R, restore_response, CODEC_JSON_T_RAW, OMIT), FIELD(R, response, CODEC_JSON_T_RAW, OMIT),
    FIELD(R, is_update, CODEC_JSON_T_BOOL, OMIT),       FIELD_TIME(R, created),
};
#undef R
static const struct codec_json_table table = CODEC_JSON_TABLE("server.assignmentResult", struct result, rows);

/* A clock that has stepped back must not make an old stream look new: it would be deleted. */
static bool is_young(struct js_time created, int64_t now)
{
    return js_time_ns(created) > now - CREATION_WINDOW && js_time_ns(created) < now + CREATION_WINDOW;
}

/* The name may belong to a newer asset by now. */
static bool is_for_another(const struct result *r, struct js_time created)
{
    return r->has_created && js_time_ns(r->created) != js_time_ns(created);
}

static void consumer_failed(struct meta_lead *l, const struct asset_stream *s, const struct result *r,
                            int64_t now, meta_reply_fn reply, void *ctx)
{
    const struct consumer_assignment *a = meta_engine_consumer(s, r->consumer);
    struct js_failure why = {0};
    if (a == NULL || is_for_another(r, a->created))
        return;
    char *to = must_copy_as_string(a->reply.ptr,
                                   a->reply.len); /* Copied, because deleting the assignment frees `reply`. */
    const struct meta_request ask = {&a->client, SLICE_EMPTY, SLICE_EMPTY, now, SLICE_EMPTY, false};
    const bool revokes = !r->is_update && is_young(a->created, now);
    if ((!revokes || meta_lead_delete_consumer(l, &ask, r->stream, r->consumer, &why)) && to[0] != '\0')
        reply(ctx, slice_str(to), r->response);
    free(to);
}

static void stream_failed(struct meta_lead *l, const struct asset_stream *s, const struct result *r,
                          int64_t now, meta_reply_fn reply, void *ctx)
{
    const struct stream_assignment *a = s->now;
    struct js_failure why = {0};
    if (is_for_another(r, a->created) ||
        (r->restore_response.len > 0 && a->restore_state.len == 0 && !r->has_created))
        return;
    char *to = must_copy_as_string(a->reply.ptr,
                                   a->reply.len); /* Copied, because deleting the assignment frees `reply`. */
    const struct meta_request ask = {&a->client, SLICE_EMPTY, SLICE_EMPTY, now, SLICE_EMPTY, false};
    /* An adopted stream has data and no request, and must outlive a failure to open it. */
    const bool revokes =
        r->restore_response.len > 0 || (!r->is_update && a->subject.len > 0 && is_young(a->created, now));
    if ((!revokes || meta_lead_delete_stream(l, &ask, r->stream, &why)) && to[0] != '\0')
        reply(ctx, slice_str(to), r->create_response.len > 0 ? r->create_response : r->restore_response);
    free(to);
}

void meta_lead_assignment_failed(struct meta_lead *l, slice body, int64_t now, meta_reply_fn reply, void *ctx)
{
    struct result r = {0};
    struct js_failure unread = {0};
    if (!js_document_read(&table, &r, body, false, &unread))
        return;
    const struct asset_stream *s = meta_engine_stream(meta_lead_table(l), r.account, r.stream);
    if (s != NULL && r.consumer.len > 0)
        consumer_failed(l, s, &r, now, reply, ctx);
    else if (s != NULL)
        stream_failed(l, s, &r, now, reply, ctx);
    js_document_free(&table, &r);
}

void meta_failure_write(struct codec_out *out, const struct js_task *t, const struct js_failure *why)
{
    bool consumer = t->consumer.len > 0;
    struct codec_json_writer w = codec_json_writer_on(out);
    codec_json_object(&w);
    codec_json_put_string(&w, "account", t->account);
    codec_json_put_string(&w, "stream", t->stream);
    if (consumer)
        codec_json_put_string(&w, "consumer", t->consumer);
    js_time_put(&w, "created", t->created);
    bool restore = t->kind == JS_STREAM_RESTORE;
    codec_json_key(&w, consumer  ? SLICE_LIT("response")
                       : restore ? SLICE_LIT("restore_response")
                                 : SLICE_LIT("create_response"));
    codec_json_object(&w);
    codec_json_put_string(&w, "type",
                          consumer  ? SLICE_LIT("io.nats.jetstream.api.v1.consumer_create_response")
                          : restore ? SLICE_LIT("io.nats.jetstream.api.v1.stream_restore_response")
                                    : SLICE_LIT("io.nats.jetstream.api.v1.stream_create_response"));
    codec_json_key(&w, SLICE_LIT("error"));
    js_failure_write(&w, why);
    codec_json_object_end(&w);
    if (t->kind == JS_STREAM_UPDATE || t->kind == JS_CONSUMER_UPDATE)
        codec_json_put_bool(&w, "is_update", true);
    codec_json_object_end(&w);
}
