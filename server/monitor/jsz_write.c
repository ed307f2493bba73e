#include "server/monitor/jsz.h"

#include "base/must.h"

#include <stdlib.h>

/* ---- parts ---- */

void jsz_put_config(struct codec_json_writer *w, const struct js_node *node, const struct options *o)
{
    const struct js_node_options *n = js_view_options(node);
    const struct opt_jetstream *js = &o->jetstream;
    put_object(w, "config");
    codec_json_put_int(w, "max_memory", js_view_max(node, true));
    codec_json_put_int(w, "max_storage", js_view_max(node, false));
    codec_json_put_string(w, "store_dir", slice_str(js_view_dir(node)));
    codec_json_put_int(w, "sync_interval", n->sync_interval_ns);
    put_true(w, "sync_always", js->sync == OPT_SYNC_ALWAYS);
    put_string_if(w, "domain", js->domain);
    put_true(w, "compress_ok", js->has_max_memory && js->has_max_storage);
    put_string_if(w, "unique_tag", js->unique_tag);
    put_true(w, "strict", js->strict);
    codec_json_object_end(w);
}

void jsz_put_stats(struct codec_json_writer *w, const struct jsz_stats *s, int level)
{
    codec_json_put_uint(w, "memory", s->memory);
    codec_json_put_uint(w, "storage", s->storage);
    codec_json_put_uint(w, "reserved_memory", s->reserved_memory);
    codec_json_put_uint(w, "reserved_storage", s->reserved_storage);
    codec_json_put_uint(w, "accounts", s->accounts);
    codec_json_put_uint(w, "ha_assets", s->ha_assets);
    put_object(w, "api");
    codec_json_put_int(w, "level", level);
    codec_json_put_uint(w, "total", s->requests);
    codec_json_put_uint(w, "errors", s->errors);
    codec_json_object_end(w);
}

void jsz_put_meta(struct codec_json_writer *w, const char *key, const struct jsz_stats *s)
{
    if (s->meta == NULL || s->meta->out.len == 0 || !codec_out_ok(&s->meta->out))
        return;
    put_raw(w, key, codec_out_slice(&s->meta->out));
}

void jsz_put_limits(struct codec_json_writer *w, const struct options *o)
{
    const struct opt_jetstream_limits *l = &o->jetstream.limits;
    put_object(w, "limits");
    put_int_if(w, "max_request_batch", l->max_request_batch);
    put_int_if(w, "max_ack_pending", l->max_ack_pending);
    put_int_if(w, "max_ha_assets", l->max_ha_assets);
    put_int_if(w, "max_duplicate_window", l->duplicate_window_ns);
    put_int_if(w, "max_batch_inflight_per_stream", l->batch_per_stream);
    put_int_if(w, "max_batch_inflight_total", l->batch_total);
    put_int_if(w, "max_batch_size", l->batch_msgs);
    put_int_if(w, "max_batch_timeout", l->batch_timeout_ns);
    codec_json_put_int(w, "default_max_consumers",
                       l->default_max_consumers != 0 ? l->default_max_consumers : 1000);
    codec_json_object_end(w);
}

/* ---- accounts and their streams ---- */

static int by_name(const void *x, const void *y)
{
    const struct jsz_stream *a = *(struct jsz_stream *const *)x, *b = *(struct jsz_stream *const *)y;
    int c = slice_cmp(a->account, b->account);
    return c != 0 ? c : slice_cmp(a->name, b->name);
}

/* Returns a malloc'ed array of the stream documents, sorted by account and name. */
static struct jsz_stream **sort_documents(const struct jsz *z, size_t *count)
{
    *count = 0;
    for (const struct jsz_stream *d = z->documents; d != NULL; d = d->next)
        ++*count;
    struct jsz_stream **list = must_malloc(*count * sizeof *list);
    size_t n = 0;
    for (struct jsz_stream *d = z->documents; d != NULL; d = d->next)
        list[n++] = d;
    qsort(list, n, sizeof *list, by_name);
    return list;
}

/* Writes the `stream_detail` of an account. Its streams are in the sorted `list` at or after index *at, which
 * advances past them. */
static void put_streams(struct codec_json_writer *w, struct jsz_stream **list, size_t count, size_t *at,
                        slice account)
{
    while (*at < count && slice_cmp(list[*at]->account, account) < 0)
        ++*at;
    if (*at == count || !slice_eq(list[*at]->account, account))
        return;
    put_array(w, "stream_detail");
    for (; *at < count && slice_eq(list[*at]->account, account); ++*at) {
        if (codec_out_ok(&list[*at]->document.out))
            codec_json_raw(w, codec_out_slice(&list[*at]->document.out));
    }
    codec_json_array_end(w);
}

/* Writes an account's name and statistics. reserved_memory and reserved_storage hold the account's limits, so
 * -1 appears as 2^64 - 1. */
static void put_account(struct codec_json_writer *w, const struct js_account_view *a)
{
    codec_json_put_string(w, "name", a->tag);
    codec_json_put_string(w, "id", a->name);
    jsz_put_stats(w,
                  &(struct jsz_stats){.memory = a->memory,
                                      .storage = a->storage,
                                      .reserved_memory = (uint64_t)a->max_memory,
                                      .reserved_storage = (uint64_t)a->max_storage,
                                      .requests = a->requests,
                                      .errors = a->errors},
                  0);
}

static void put_accounts(struct jsz *z, struct jsz_stream **list, size_t count)
{
    struct codec_json_writer *w = &z->ask->json;
    size_t at = 0;
    put_array(w, "account_details");
    for (size_t i = z->first; i < z->first + z->shown; i++) {
        codec_json_object(w);
        put_account(w, &z->accounts[i]);
        put_streams(w, list, count, &at, z->accounts[i].name);
        codec_json_object_end(w);
    }
    codec_json_array_end(w);
}

/* ---- the whole response ---- */

static void put_totals(struct jsz *z)
{
    struct codec_json_writer *w = &z->ask->json;
    codec_json_put_uint(w, "streams", z->streams);
    if (z->options.raft)
        put_uint_if(w, "streams_leader", z->streams_led);
    codec_json_put_uint(w, "consumers", z->consumers);
    if (z->options.raft)
        put_uint_if(w, "consumers_leader", z->consumers_led);
    codec_json_put_uint(w, "messages", z->messages);
    codec_json_put_uint(w, "bytes", z->bytes);
}

void jsz_write(struct jsz *z)
{
    struct codec_json_writer *w = &z->ask->json;
    const struct options *o = view_server_options(z->ask);
    size_t count, at = 0;
    struct jsz_stream **list = sort_documents(z, &count);
    codec_json_object(w);
    /* The reply to an account's own request has only that account's details. */
    if (z->ask->account.len > 0) {
        put_account(w, &z->accounts[z->first]);
        put_streams(w, list, count, &at, z->ask->account);
    } else {
        jsz_put_stats(w, &z->stats, JS_API_LEVEL);
        codec_json_put_string(w, "server_id", slice_str(z->ask->monitor->config.identity->id));
        put_time(w, "now", z->now);
        jsz_put_config(w, z->node, o);
        jsz_put_limits(w, o);
        put_totals(z);
        jsz_put_meta(w, "meta_cluster", &z->stats);
        if (z->shown > 0)
            put_accounts(z, list, count);
        codec_json_put_uint(w, "total", z->stats.accounts);
        put_uint_if(w, "midge_unserved_streams", z->unserved);
    }
    codec_json_object_end(w);
    free(list);
}
