/* The requests INFO and ACCOUNT.PURGE, and the reply for an account without JetStream. */
#include "jetstream/api/api_private.h"
#include <stdio.h>

static void put_limits(struct codec_json_writer *w, const struct js_account_limits *l)
{
    codec_json_key(w, SLICE_LIT("limits"));
    codec_json_object(w);
    codec_json_put_int(w, "max_memory", l->max_memory);
    codec_json_put_int(w, "max_storage", l->max_storage);
    codec_json_put_int(w, "max_streams", l->max_streams);
    codec_json_put_int(w, "max_consumers", l->max_consumers);
    codec_json_put_int(w, "max_ack_pending", l->max_ack_pending);
    codec_json_put_int(w, "memory_max_stream_bytes", l->memory_max_stream_bytes);
    codec_json_put_int(w, "storage_max_stream_bytes", l->storage_max_stream_bytes);
    codec_json_put_bool(w, "max_bytes_required", l->max_bytes_required);
    codec_json_object_end(w);
}

/* Writes the usage and the limits of the streams with that number of replicas, or of all streams if it is
 * 0. */
static void put_usage(const struct js_call *call, struct codec_json_writer *w,
                      const struct catalog_account *a, int64_t replicas)
{
    static const struct js_account_limits none = {0};
    const struct js_api_sink *sink = &call->api->options.sink;
    struct js_usage used = sink->usage(sink->ctx, a->name, replicas);
    struct catalog_totals t = catalog_account_totals(a, replicas);
    /* Without tiered limits (R1, R3), the account's limit counts the bytes of every replica. */
    for (uint64_t r = 2; !a->limits.tiered && r <= JS_REPLICAS_MAX; r++) {
        const struct catalog_totals of_tier = catalog_account_totals(a, (int64_t)r);
        t.reserved[STORE_MEMORY] += (r - 1) * of_tier.reserved[STORE_MEMORY];
        t.reserved[STORE_FILE] += (r - 1) * of_tier.reserved[STORE_FILE];
    }
    codec_json_put_uint(w, "memory", used.memory);
    codec_json_put_uint(w, "storage", used.storage);
    codec_json_put_uint(w, "reserved_memory", t.reserved[STORE_MEMORY]);
    codec_json_put_uint(w, "reserved_storage", t.reserved[STORE_FILE]);
    codec_json_put_uint(w, "streams", t.streams);
    codec_json_put_uint(w, "consumers", t.consumers);
    bool has = a->limits.tiered == (replicas > 0) && a->limits.has[replicas];
    put_limits(w, has ? &a->limits.tier[replicas] : &none);
}

static void put_tiers(const struct js_call *call, struct codec_json_writer *w,
                      const struct catalog_account *a)
{
    codec_json_key(w, SLICE_LIT("tiers"));
    codec_json_object(w);
    for (int r = 1; r <= JS_REPLICAS_MAX; r++) {
        char name[8];
        if (!a->limits.has[r] && catalog_account_totals(a, r).streams == 0)
            continue;
        snprintf(name, sizeof(name), "R%d", r);
        codec_json_key(w, slice_str(name));
        codec_json_object(w);
        put_usage(call, w, a, r);
        codec_json_object_end(w);
    }
    codec_json_object_end(w);
}

void start_account_info(struct js_call *call)
{
    call->uncounted = true;
    const struct catalog_account *a = call_admit(call);
    if (a == NULL)
        return;
    const struct js_api_sink *sink = &call->api->options.sink;
    const struct js_usage all = sink->usage(sink->ctx, a->name, 0);
    struct codec_out out;
    struct codec_json_writer w = reply_begin(call, &out);
    put_usage(call, &w, a, 0);
    if (call->api->options.domain.len > 0)
        codec_json_put_string(&w, "domain", call->api->options.domain);
    codec_json_key(&w, SLICE_LIT("api"));
    codec_json_object(&w);
    codec_json_put_int(&w, "level", JS_API_LEVEL);
    codec_json_put_uint(&w, "total", a->requests + all.requests);
    codec_json_put_uint(&w, "errors", a->errors + all.errors);
    codec_json_object_end(&w);
    if (a->limits.tiered)
        put_tiers(call, &w, a);
    reply_end(call, &w);
}

/* Purges the account that the subject names. The request comes from the system account. */
void start_account_purge(struct js_call *call)
{
    slice name = slice_from(call->r.subject, JS_API_PREFIX.len + strlen("ACCOUNT.PURGE."));
    if (js_name_has_separator(name)) {
        js_fail_text(&call->failure, JS_ERR_STREAM_GENERAL, "%s",
                     "account name can not contain path separators");
        call_refuse(call);
        return;
    }
    struct catalog_account *a = catalog_find_account(call->api->options.meta, name);
    while (a != NULL && a->streams.count > 0)
        catalog_stream_drop(a->streams.items[a->streams.count - 1].value);
    call_tasks(call, JS_ACCOUNT_PURGE, 1)->account = name;
    call_run(call);
}

void finish_account_purge(struct js_call *call, const struct js_task_result *answer)
{
    if (call_failed(call, answer))
        return;
    struct codec_out out;
    struct codec_json_writer w = reply_begin(call, &out);
    codec_json_put_bool(&w, "initiated", true);
    reply_end(call, &w);
}

void start_nothing(struct js_call *call)
{
    call_fail(call, JS_ERR_NOT_ENABLED_FOR_ACCOUNT);
}
