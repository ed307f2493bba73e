/* The lifecycle of an API request: routing, its tasks, and its reply. */
#include "jetstream/api/advisory.h"
#include "jetstream/api/api_private.h"
#include "jetstream/api/screen.h"
#include "base/hash.h"
#include "codec/bytes.h"

#include "base/duration.h"
#include "base/memory_admit.h"
#include "base/must.h"
#include <assert.h>
#include <midge/headers.h>
#include <midge/subject.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>

enum { MAX_INFLIGHT = 10000 };
#define ERROR_DELAY (NS_PER_SECOND / 2)

struct js_api *js_api_new(const struct js_api_options *options)
{
    assert(options->meta != NULL && options->sink.run != NULL && options->sink.send != NULL);
    assert(options->sink.interest != NULL && options->sink.usage != NULL);
    assert(options->sink.random != NULL && options->sink.log != NULL);
    assert(!options->clustered || (options->sink.disposition != NULL && options->sink.alternates != NULL));
    struct js_api *api = must_calloc(1, sizeof(*api));
    api->options = *options;
    if (api->options.max_inflight == 0)
        api->options.max_inflight = MAX_INFLIGHT;
    if (api->options.max_info_inflight == 0)
        api->options.max_info_inflight = api->options.max_inflight;
    return api;
}

void js_api_free(struct js_api *api)
{
    while (api != NULL && api->calls != NULL)
        call_drop(api->calls);
    free(api);
}

size_t js_api_inflight(const struct js_api *api)
{
    return api->inflight;
}

static size_t share_of(slice account)
{
    return hash_bytes(account, 0) % API_SHARES;
}

size_t js_api_count_inflight_requests(const struct js_api *api, slice account)
{
    const atomic_size_t *counts = api->by_account[share_of(account)];
    return counts[0] + counts[1];
}

/* ---- incoming requests ---- */

/* Returns the subject's n-th token, counted from 1, or an empty slice if there is none. */
static slice token_at(slice subject, unsigned n)
{
    slice token = SLICE_EMPTY;
    while (n > 0 && codec_subject_token(&subject, &token))
        n--;
    return n == 0 ? token : SLICE_EMPTY;
}

/* Returns whether the endpoint only returns names, lists or infos. */
static bool is_read_only(const struct route *r)
{
    return r->finish == NULL || r->gather != NULL || r->asked == JS_SCOPE_STREAM_INFO ||
           r->asked == JS_SCOPE_CONSUMER_INFO;
}

bool js_api_is_change(slice subject, bool of_system, slice *stream)
{
    const struct route *r = js_route_find(subject, of_system);
    if (r == NULL || is_read_only(r) || r->start == start_msg_get || r->start == start_stream_snapshot ||
        r->asked == JS_SCOPE_CONSUMER)
        return false;
    *stream = r->asked == JS_SCOPE_STREAM ? token_at(subject, r->stream_at) : SLICE_EMPTY;
    return true;
}

static atomic_size_t *inflight_of(struct js_api *api, slice account, const struct route *r)
{
    return &api->by_account[share_of(account)][is_read_only(r)];
}

static bool is_delete_or_purge(const struct route *r)
{
    return r->start == start_stream_delete || r->start == start_stream_purge ||
           r->start == start_msg_delete || r->start == start_consumer_delete;
}

/* Returns whether another request may be in flight. Each account keeps a small share of the limit even when
 * other accounts have used it up. Deletes and purges have a higher limit, so that other requests cannot crowd
 * them out. */
static bool is_within_inflight_limit(struct js_api *api, slice account, const struct route *r)
{
    size_t limit = is_read_only(r) ? api->options.max_info_inflight : api->options.max_inflight;
    limit += is_delete_or_purge(r) ? limit / 2 : 0;
    size_t used = is_read_only(r) ? api->info_inflight : api->inflight - api->info_inflight;
    return used + 1 < limit || *inflight_of(api, account, r) < limit / API_SHARES;
}

struct js_call *call_new(struct js_api *api, const struct route *route, const struct js_api_request *r,
                         int64_t now)
{
    size_t room = r->account.len + r->subject.len + r->reply.len + r->reply_in.len + r->hdr.len +
                  r->data.len + r->client.len;
    struct js_call *call = calloc(1, sizeof(*call) + room);
    if (call == NULL)
        return NULL;
    uint8_t *to = call->bytes;
    call->api = api;
    call->route = route;
    call->now = now;
    call->r = (struct js_api_request){.account = bytes_keep(&to, r->account),
                                      .subject = bytes_keep(&to, r->subject),
                                      .reply = bytes_keep(&to, r->reply),
                                      .reply_in = bytes_keep(&to, r->reply_in),
                                      .hdr = bytes_keep(&to, r->hdr),
                                      .data = bytes_keep(&to, r->data),
                                      .client = bytes_keep(&to, r->client),
                                      .elsewhere = r->elsewhere};
    call->stream = token_at(call->r.subject, route->stream_at);
    call->consumer = token_at(call->r.subject, route->consumer_at);
    call->next = api->calls;
    if (api->calls != NULL)
        api->calls->before = call;
    api->calls = call;
    api->inflight++;
    api->info_inflight += is_read_only(route);
    call->inflight = inflight_of(api, call->r.account, route);
    ++*call->inflight;
    return call;
}

/* Counts a dropped request. At most once a second, logs a warning and publishes an advisory in the system
 * account. */
static void count_dropped_request(struct js_api *api, int64_t now)
{
    char line[96];
    api->lost++;
    if (now >= api->told && now - api->told < NS_PER_SECOND) /* the wall clock may have stepped back */
        return;
    snprintf(line, sizeof(line), "JetStream API queue limit reached, dropping %zu requests", api->lost);
    api->options.sink.log(api->options.sink.ctx, 2, line);
    advise_limit(api, api->lost, now);
    api->told = now;
    api->lost = 0;
}

/* Returns whether there is memory for the request. Parsing copies a large body several times. */
static bool has_memory_to_parse(const struct js_api *api, const struct js_api_request *r)
{
    enum { LARGE = 1 << 20, COPIES = 8 };
    return r->data.len <= LARGE || memory_budget_admits(api->options.memory, COPIES * (int64_t)r->data.len);
}

/* Returns whether there is memory for another list or info request. The replies of running tasks are counted
 * in advance. A few requests always pass, so that an operator can inspect a server that is out of memory. */
static bool has_memory_for_list_or_info(const struct js_api *api, const struct route *route)
{
    enum { TASK_BYTES = 4 << 10, FEW_TASKS = 256 };
    return !is_read_only(route) ||
           memory_admits(api->options.memory, MEMORY_FOR_WORK, TASK_BYTES,
                         (int64_t)api->tasks * TASK_BYTES) ||
           api->tasks < FEW_TASKS;
}

bool call_has_memory_to_create(struct js_call *call)
{
    /* The estimated memory of a stream or consumer. It is also counted for each unfinished request. */
    enum { OBJECT_BYTES = 32 << 10 };
    const struct js_api *api = call->api;
    return memory_admits(api->options.memory, MEMORY_FOR_OBJECT, OBJECT_BYTES + 4 * (int64_t)call->r.data.len,
                         (int64_t)(api->inflight - api->info_inflight - 1) * OBJECT_BYTES) ||
           js_fail(&call->failure, JS_ERR_INSUFFICIENT_RESOURCES);
}

void js_api_request(struct js_api *api, const struct js_api_request *r, int64_t now)
{
    const struct route *route = js_route_find(r->subject, slice_eq(r->account, api->options.system_account));
    if (route == NULL) {
        change_log_consumer_reset(api, r);
        return;
    }
    struct js_call *call = is_within_inflight_limit(api, r->account, route) && has_memory_to_parse(api, r)
                               ? call_new(api, route, r, now)
                               : NULL;
    if (call == NULL)
        count_dropped_request(api, now);
    else if (!call_is_ours(call, route->asked))
        return;
    else if (has_memory_for_list_or_info(api, route))
        route->start(call);
    else
        call_fail(call, JS_ERR_INSUFFICIENT_RESOURCES);
}

void js_api_refuse(struct js_api *api, const struct js_api_request *r, enum js_error error, int64_t now)
{
    const struct route *route = js_route_find(r->subject, slice_eq(r->account, api->options.system_account));
    struct js_call *call = route != NULL ? call_new(api, route, r, now) : NULL;
    if (call == NULL)
        return;
    js_fail(&call->failure, error);
    call_refuse(call);
}

/* ---- choosing the server that replies ---- */

static void delay(struct js_call *call)
{
    struct js_api *api = call->api;
    *(api->delayed == NULL ? &api->delayed : &api->last_delayed->next_delayed) = call;
    api->last_delayed = call;
    if (api->undated == NULL)
        api->undated = call;
}

bool call_is_ours(struct js_call *call, enum js_request_scope asked)
{
    const struct js_api_sink *sink = &call->api->options.sink;
    if (!call->api->options.clustered || asked == JS_SCOPE_LATER)
        return true;
    switch (
        sink->disposition(sink->ctx, asked, call->r.account, call->stream, call->consumer, &call->failure)) {
    case JS_HANDLE_HERE:
        return true;
    case JS_HANDLE_ELSEWHERE:
        call_drop(call);
        break;
    case JS_REFUSE:
        call_refuse(call);
        break;
    case JS_REFUSE_LATER:
        delay(call);
    }
    return false;
}

int64_t js_api_tick(struct js_api *api, int64_t now, int64_t mono)
{
    for (; api->undated != NULL; api->undated = api->undated->next_delayed)
        api->undated->due = mono + ERROR_DELAY;
    while (api->delayed != NULL && api->delayed->due != 0 && api->delayed->due <= mono) {
        struct js_call *c = api->delayed;
        api->delayed = c->next_delayed;
        c->now = now;
        call_refuse(c);
    }
    return api->delayed == NULL ? INT64_MAX : api->delayed->due;
}

void js_api_reply_applied(struct js_api *api, const struct js_api_request *r, slice consumer,
                          const struct js_task_result *answer, int64_t now)
{
    const struct route *route = js_route_find(r->subject, false);
    struct js_call *call = route != NULL ? call_new(api, route, r, now) : NULL;
    if (call == NULL)
        return;
    if (consumer.len > 0) {
        call->names = must_malloc(consumer.len);
        call->consumer = slice_make(memcpy(call->names, consumer.ptr, consumer.len), consumer.len);
    }
    const struct catalog_stream *s = call_stream(call);
    const struct catalog_consumer *c = call_consumer(call);
    call->told = true;
    call->verdict = CATALOG_SAME; /* This call has no change to undo. */
    call->serial = c != NULL ? c->serial : s != NULL ? s->serial : 0;
    route->finish(call, answer);
}

/* ---- the account, stream and consumer of a call ---- */

/* A level that is not a number counts as too high. */
bool js_api_level_too_high(slice hdr)
{
    slice value;
    int64_t level = 0;
    if (hdr.len == 0 || !codec_headers_get_unchecked(hdr, SLICE_LIT("Nats-Required-Api-Level"), &value) ||
        value.len == 0 || slice_eq_str(value, JS_API_LEVEL_MIDGE))
        return false;
    bool minus = value.ptr[0] == '-', sign = minus || value.ptr[0] == '+';
    if (value.len == sign)
        return true;
    for (size_t i = sign; i < value.len; i++) {
        if (value.ptr[i] < '0' || value.ptr[i] > '9' || ckd_mul(&level, level, (int64_t)10) ||
            ckd_add(&level, level, (int64_t)(value.ptr[i] - '0')))
            return true;
    }
    return !minus && level > JS_API_LEVEL;
}

struct catalog_account *call_account(const struct js_call *call)
{
    return catalog_find_account(call->api->options.meta, call->r.account);
}

bool call_check_api_level(struct js_call *call)
{
    if (!js_api_level_too_high(call->r.hdr))
        return true;
    js_fail(&call->failure, JS_ERR_REQUIRED_API_LEVEL);
    call_refuse_at_leader(call);
    return false;
}

struct catalog_account *call_need_account(struct js_call *call)
{
    struct catalog_account *a = call_account(call);
    if (a == NULL && call->r.elsewhere)
        call_drop(call);
    else if (a == NULL)
        call_fail(call, JS_ERR_NOT_ENABLED_FOR_ACCOUNT);
    return a;
}

struct catalog_account *call_admit(struct js_call *call)
{
    return call_check_api_level(call) ? call_need_account(call) : NULL;
}

struct catalog_stream *call_stream(const struct js_call *call)
{
    const struct catalog_account *a = call_account(call);
    struct catalog_stream *s = a == NULL ? NULL : catalog_stream(a, call->stream);
    return s == NULL || s->hidden ? NULL : s;
}

bool call_stream_has_failed(const struct js_call *call)
{
    const struct js_api_sink *sink = &call->api->options.sink;
    return sink->has_failed != NULL && sink->has_failed(sink->ctx, call->r.account, call->stream);
}

struct catalog_consumer *call_consumer(const struct js_call *call)
{
    const struct catalog_stream *s = call_stream(call);
    return s == NULL ? NULL : catalog_consumer(s, call->consumer);
}

struct catalog_stream *call_need_stream(struct js_call *call)
{
    struct catalog_stream *s = call_stream(call);
    if (s != NULL && s->offline != NULL) {
        js_fail_text(&call->failure, JS_ERR_STREAM_OFFLINE_REASON, "%s", s->offline);
        call_refuse(call);
        s = NULL;
    } else if (s == NULL || call_stream_has_failed(call)) {
        js_fail(&call->failure, JS_ERR_STREAM_NOT_FOUND);
        call_refuse(call);
        s = NULL;
    }
    return s;
}

struct catalog_consumer *call_need_consumer(struct js_call *call)
{
    struct catalog_consumer *c = call_consumer(call);
    if (c != NULL && c->offline != NULL) {
        js_fail_text(&call->failure, JS_ERR_CONSUMER_OFFLINE_REASON, "%s", c->offline);
        call_refuse(call);
        return NULL;
    }
    if (call_need_stream(call) == NULL)
        return NULL;
    if (c == NULL)
        call_fail(call, JS_ERR_CONSUMER_NOT_FOUND);
    return c;
}

/* ---------------------------------------------------------------------------------------------- tasks */

struct js_task *call_tasks(struct js_call *call, enum js_task_kind kind, size_t count)
{
    call->tasks = must_calloc(count, sizeof(*call->tasks));
    call->texts = must_calloc(count, sizeof(*call->texts));
    call->api->tasks += count - call->task_room;
    call->task_count = call->task_room = count;
    for (size_t i = 0; i < count; i++) {
        call->tasks[i] = (struct js_task){.kind = kind,
                                          .account = call->r.account,
                                          .stream = call->stream,
                                          .consumer = call->consumer,
                                          .client = call->r.client,
                                          .subject = call->r.subject,
                                          .reply = call->r.reply,
                                          .created = call->now,
                                          .call = call};
    }
    return call->tasks;
}

void call_run(struct js_call *call)
{
    const struct js_api_sink *sink = &call->api->options.sink;
    if (call->route->gather == NULL) {
        sink->run(sink->ctx, call->tasks); /* The sink may end the call before it returns. */
        return;
    }
    call->waiting = call->task_count + 1;
    for (size_t i = 0; i < call->task_count; i++)
        sink->run(sink->ctx, &call->tasks[i]);
    if (--call->waiting == 0)
        call->route->finish(call, NULL);
}

void call_run_one(struct js_call *call, enum js_task_kind kind)
{
    call_tasks(call, kind, 1);
    call_run(call);
}

void call_refuse_at_leader(struct js_call *call)
{
    if (!call->api->options.clustered || call->route->asked != JS_SCOPE_CONSUMER ||
        call_consumer(call) == NULL) {
        call_refuse(call);
        return;
    }
    call_tasks(call, JS_CONSUMER_REFUSE, 1)->refusal = &call->failure;
    call_run(call);
}

void call_reserve_task(struct js_call *call, enum js_task_kind kind)
{
    size_t size = call->api->options.task_room;
    struct js_task *task = call_tasks(call, kind, 1);
    if (size > 0)
        task->room = must_malloc(size);
}

const struct js_api_request *js_task_request(const struct js_task *task)
{
    return &task->call->r;
}

bool js_failure_is_memory(const struct js_failure *f)
{
    return f->error == JS_ERR_INSUFFICIENT_RESOURCES ||
           strstr(f->text, store_rc_text(STORE_NO_MEMORY)) != NULL;
}

void js_api_done(struct js_task *task, const struct js_task_result *answer, int64_t now)
{
    struct js_call *call = task->call;
    call->now = now;
    call->stale |= answer->stale;
    js_api_log_change(call->api, task, answer);
    if (answer->elsewhere && call->route->gather == NULL) {
        call_drop(call);
        return;
    }
    if (call->route->gather == NULL) {
        call->route->finish(call, answer);
        return;
    }
    call->route->gather(call, (size_t)(task - call->tasks), answer);
    if (--call->waiting == 0)
        call->route->finish(call, NULL);
}

/* ---- replies ---- */

void call_drop(struct js_call *call)
{
    struct js_api *api = call->api;
    for (size_t i = 0; i < call->task_count; i++) {
        stream_config_free(&call->tasks[i].stream_config);
        consumer_config_free(&call->tasks[i].consumer_config);
        free(call->tasks[i].room);
        if (call->texts != NULL)
            free(call->texts[i].ptr);
    }
    free(call->tasks);
    free(call->texts);
    free(call->tail.ptr);
    free(call->names);
    free(call->silent);
    stream_config_free(&call->old_stream);
    consumer_config_free(&call->old_consumer);
    if (call->body != NULL)
        js_document_free(call->body_table, call->body);
    free(call->body);
    if (call->next != NULL)
        call->next->before = call->before;
    if (call->before != NULL)
        call->before->next = call->next;
    else
        api->calls = call->next;
    api->inflight--;
    api->tasks -= call->task_room;
    api->info_inflight -= is_read_only(call->route);
    --*call->inflight;
    free(call);
}

/* Publishes the reply, with the header Nats-Stream-Identity or Midge-Stale if one applies. */
static void reply(const struct js_call *call, slice document)
{
    const struct js_api_sink *sink = &call->api->options.sink;
    char block[64];
    struct codec_out hdr = codec_out_on(block, sizeof(block));
    if (call->identified)
        codec_headers_set(&hdr, SLICE_EMPTY, SLICE_LIT("Nats-Stream-Identity"),
                          slice_make(call->identity, sizeof(call->identity)));
    else if (call->stale) /* Only infos can be stale, and they carry no identity. */
        codec_headers_set(&hdr, SLICE_EMPTY, SLICE_LIT("Midge-Stale"), SLICE_LIT("true"));
    if (call->r.reply.len > 0)
        sink->send(sink->ctx, call->r.reply_in.len > 0 ? call->r.reply_in : call->r.account, call->r.reply,
                   codec_out_slice(&hdr), document, call->r.account);
}

/* Sends the reply, counts it in the account's statistics, publishes the audit advisory, and ends the call. */
static void send(struct js_call *call, struct codec_out *out, bool error)
{
    struct catalog_account *a = call_account(call);
    if (codec_out_ok(out)) {
        reply(call, codec_out_slice(out));
        if (a != NULL && !call->unaudited) {
            a->requests++;
            a->errors += error && !call->uncounted;
        }
        if (!call->unaudited)
            advise_audit(call, codec_out_slice(out));
    } else if (is_read_only(call->route) ||
               error) { /* A successful change gets no reply here, because an error would be untrue. */
        reply(
            call,
            SLICE_LIT(
                "{\"error\":{\"code\":503,\"err_code\":10023,\"description\":\"insufficient resources\"}}"));
    }
    free(out->ptr);
    call_drop(call);
}

void call_reply(struct js_call *call, struct codec_out *out)
{
    send(call, out, false);
}

/* Returns a description of the limit that causes this error, or NULL if the error is not one that an operator
 * must resolve. */
static const char *limit_description(enum js_error error)
{
    switch (error) {
    case JS_ERR_MAXIMUM_CONSUMERS_LIMIT:
        return "new consumers exceed max_consumers";
    case JS_ERR_MAXIMUM_STREAMS_LIMIT:
        return "new streams exceed max_streams";
    case JS_ERR_ACCOUNT_RESOURCES_EXCEEDED:
    case JS_ERR_STORAGE_RESOURCES_EXCEEDED:
    case JS_ERR_MEMORY_RESOURCES_EXCEEDED:
        return "streams exceed the storage of the account or server";
    case JS_ERR_INSUFFICIENT_RESOURCES:
        return "the server lacks memory or storage";
    case JS_ERR_CLUSTER_NO_PEERS:
        return "no servers fit the placement of a stream or consumer";
    default:
        return NULL;
    }
}

void call_refuse(struct js_call *call)
{
    const struct js_api_sink *sink = &call->api->options.sink;
    if (sink->postpone != NULL && sink->postpone(sink->ctx, call->r.reply, &call->failure)) {
        call_drop(call);
        return;
    }
    /* A stream that could not be recovered is not reported as missing, or a client would recreate it. */
    if (call->failure.error == JS_ERR_STREAM_NOT_FOUND && call_stream_has_failed(call))
        js_fail_text(&call->failure, JS_ERR_STREAM_OFFLINE_REASON, "%s",
                     "it could not be recovered, and the server's log says why");
    const char *limit = limit_description(call->failure.error);
    struct catalog_account *account = limit != NULL ? call_account(call) : NULL;
    if (account != NULL) {
        account->limit_refusals++;
        account->last_limit = limit;
    }
    /* The requester of js_api_describe would list an error as an info. Without a reply it lists the asset as
     * missing. */
    if (call->route->type[0] == '\0') {
        call_drop(call);
        return;
    }
    struct codec_out out = js_out();
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_object(&w);
    reply_type(&w, call->route->type);
    codec_json_key(&w, SLICE_LIT("error"));
    js_failure_write(&w, &call->failure);
    reply_fields(&w, slice_str(call->route->zeros));
    codec_json_object_end(&w);
    send(call, &out, true);
}

void call_fail(struct js_call *call, enum js_error error)
{
    js_fail(&call->failure, error);
    call_refuse(call);
}

bool call_failed(struct js_call *call, const struct js_task_result *answer)
{
    if (answer->failure == NULL)
        return false;
    call->failure = *answer->failure;
    call_refuse(call);
    return true;
}
