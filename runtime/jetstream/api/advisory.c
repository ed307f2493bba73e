#include "jetstream/api/advisory.h"
#include "jetstream/api/api_private.h"
#include "jetstream/api/requester.h"
#include <stdio.h>
#include <stdlib.h>

#define PREFIX "$JS.EVENT.ADVISORY."

slice js_id(const struct js_api_sink *sink, char id[JS_ID_LEN])
{
    static const char digits[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    uint8_t random[JS_ID_LEN];
    sink->random(sink->ctx, random, sizeof(random));
    for (size_t i = 0; i < JS_ID_LEN; i++)
        id[i] = digits[random[i] % (sizeof(digits) - 1)];
    return slice_make(id, JS_ID_LEN);
}

/* An advisory that is being built. */
struct advisory {
    const struct js_api *api;
    slice account;
    struct codec_out subject;
    struct codec_out out;
    struct codec_json_writer w;
};

/* Starts an advisory on the subject <PREFIX><event>[.<stream>], and writes its JSON members up to
 * `timestamp`. Returns false if the subject has no subscriber. */
static bool begin_advisory(struct advisory *a, const struct js_api *api, slice account, const char *event,
                           slice stream, const char *type, int64_t now)
{
    const struct js_api_sink *sink = &api->options.sink;
    char id[JS_ID_LEN], full[96];
    *a = (struct advisory){.api = api, .account = account, .subject = MUST_OUT};
    codec_out_put(&a->subject, SLICE_LIT(PREFIX));
    codec_out_put(&a->subject, slice_str(event));
    if (stream.len > 0) {
        codec_out_byte(&a->subject, '.');
        codec_out_put(&a->subject, stream);
    }
    if (!sink->interest(sink->ctx, account, codec_out_slice(&a->subject))) {
        free(a->subject.ptr);
        return false;
    }
    a->out = js_out();
    a->w = codec_json_writer_on(&a->out);
    snprintf(full, sizeof(full), "io.nats.jetstream.advisory.v1.%s", type);
    codec_json_object(&a->w);
    codec_json_put_string(&a->w, "type", slice_str(full));
    codec_json_put_string(&a->w, "id", js_id(sink, id));
    js_time_put(&a->w, "timestamp", now);
    return true;
}

/* Like begin_advisory, and also writes the member `stream`. */
static bool begin_stream_advisory(struct advisory *a, const struct js_api *api, slice account,
                                  const char *event, slice stream, const char *type, int64_t now)
{
    if (!begin_advisory(a, api, account, event, stream, type, now))
        return false;
    if (stream.len > 0)
        codec_json_put_string(&a->w, "stream", stream);
    return true;
}

static void put_client(struct advisory *a, slice client)
{
    codec_json_key(&a->w, SLICE_LIT("client"));
    js_requester_write_public(&a->w, client);
}

static void put_domain(struct advisory *a)
{
    if (a->api->options.domain.len > 0)
        codec_json_put_string(&a->w, "domain", a->api->options.domain);
}

static void end(struct advisory *a)
{
    const struct js_api_sink *sink = &a->api->options.sink;
    codec_json_object_end(&a->w);
    if (codec_out_ok(&a->out))
        sink->send(sink->ctx, a->account, codec_out_slice(&a->subject), SLICE_EMPTY, codec_out_slice(&a->out),
                   SLICE_EMPTY);
    free(a->subject.ptr);
    free(a->out.ptr);
}

void advise_audit(struct js_call *call, slice response)
{
    struct advisory a;
    if (!begin_stream_advisory(&a, call->api, call->r.account, "API", SLICE_EMPTY, "api_audit", call->now))
        return;
    codec_json_put_string(&a.w, "server", call->api->options.server);
    put_client(&a, call->r.client);
    codec_json_put_string(&a.w, "subject", call->r.subject);
    if (call->r.data.len > 0)
        codec_json_put_string(&a.w, "request", call->r.data);
    codec_json_put_string(&a.w, "response", response);
    put_domain(&a);
    end(&a);
}

void advise_limit(struct js_api *api, size_t dropped, int64_t now)
{
    struct advisory a;
    if (!begin_stream_advisory(&a, api, api->options.system_account, "API.LIMIT_REACHED", SLICE_EMPTY,
                               "api_limit_reached", now))
        return;
    codec_json_put_string(&a.w, "server", api->options.server);
    put_domain(&a);
    codec_json_put_uint(&a.w, "dropped", dropped);
    end(&a);
}

static void advise_action(struct js_api *api, slice account, slice stream, const char *event,
                          const char *action, int64_t now)
{
    struct advisory a;
    char name[32];
    snprintf(name, sizeof(name), "STREAM.%s", event);
    if (!begin_stream_advisory(&a, api, account, name, stream, "stream_action", now))
        return;
    codec_json_put_string(&a.w, "action", slice_str(action));
    put_domain(&a);
    end(&a);
}

void advise_stream(const struct js_call *call, const char *event, const char *action)
{
    advise_action(call->api, call->r.account, call->stream, event, action, call->now);
}

void js_api_stream_deleted(struct js_api *api, slice account, slice stream, int64_t now)
{
    advise_action(api, account, stream, "DELETED", "delete", now);
}

void advise_stream_restored(struct js_api *api, const struct js_transfer *t, int64_t now)
{
    advise_action(api, t->account, t->stream, "CREATED", "create", now);
}

void advise_snapshot_create(const struct js_call *call, slice state)
{
    struct advisory a;
    if (!begin_stream_advisory(&a, call->api, call->r.account, "STREAM.SNAPSHOT_CREATE", call->stream,
                               "snapshot_create", call->now))
        return;
    codec_json_key(&a.w, SLICE_LIT("state"));
    codec_json_raw(&a.w, state);
    put_client(&a, call->r.client);
    put_domain(&a);
    end(&a);
}

void advise_restore_create(const struct js_call *call)
{
    struct advisory a;
    if (!begin_stream_advisory(&a, call->api, call->r.account, "STREAM.RESTORE_CREATE", call->stream,
                               "restore_create", call->now))
        return;
    put_client(&a, call->r.client);
    put_domain(&a);
    end(&a);
}

void js_api_snapshot_ended(struct js_api *api, const struct js_transfer *t, const char *error, int64_t now)
{
    struct advisory a;
    if (!begin_stream_advisory(&a, api, t->account, "STREAM.SNAPSHOT_COMPLETE", t->stream,
                               "snapshot_complete", now))
        return;
    js_time_put(&a.w, "start", t->start);
    js_time_put(&a.w, "end", now);
    put_client(&a, t->client);
    put_domain(&a);
    if (error != NULL)
        codec_json_put_string(&a.w, "error", slice_str(error));
    end(&a);
}

void advise_restore_complete(struct js_api *api, const struct js_transfer *t, int64_t now)
{
    struct advisory a;
    if (!begin_stream_advisory(&a, api, t->account, "STREAM.RESTORE_COMPLETE", t->stream, "restore_complete",
                               now))
        return;
    js_time_put(&a.w, "start", t->start);
    js_time_put(&a.w, "end", now);
    codec_json_put_uint(&a.w, "bytes", t->bytes);
    put_client(&a, t->client);
    put_domain(&a);
    end(&a);
}

static void advise_abandoned(struct js_api *api, slice to, slice account, slice stream, slice batch,
                             const char *reason, int64_t now)
{
    struct advisory a;
    if (!begin_advisory(&a, api, to, "STREAM.BATCH_ABANDONED", stream, "stream_batch_abandoned", now))
        return;
    if (account.len > 0)
        codec_json_put_string(&a.w, "account", account);
    codec_json_put_string(&a.w, "stream", stream);
    put_domain(&a);
    codec_json_put_string(&a.w, "batch", batch);
    codec_json_put_string(&a.w, "reason", slice_str(reason));
    end(&a);
}

void js_api_batch_abandoned(struct js_api *api, slice account, slice stream, slice batch, const char *reason,
                            int64_t now)
{
    advise_abandoned(api, account, SLICE_EMPTY, stream, batch, reason, now);
    advise_abandoned(api, api->options.system_account, account, stream, batch, reason, now);
}
