/* Requests that create, update, delete, purge or describe a stream. */
#include "jetstream/api/advisory.h"
#include "base/problem.h"
#include "jetstream/api/api_private.h"
#include "jetstream/api/screen.h"
#include "jetstream/config/consumer_settings.h"
#include "jetstream/config/fields.h"
#include "jetstream/config/metadata.h"
#include "jetstream/config/js_time.h"
#include "jetstream/config/stream_store.h"
#include "jetstream/config/stream_traits.h"
#include "mqtt/hooks.h"

#include <midge/subject.h>

enum { SUBJECTS_LIMIT = 100000 }; /* The maximum number of subjects in one info reply. */

/* Returns the call's stream, or NULL if it has been deleted or recreated meanwhile. */
static struct catalog_stream *same_stream(const struct js_call *call)
{
    struct catalog_stream *s = call_stream(call);
    return s != NULL && s->serial == call->serial ? s : NULL;
}

/* Runs the task that creates or changes the stream, with a clone of its configuration. Returns false on
 * allocation failure. */
static bool run_with_config(struct js_call *call, enum js_task_kind kind, const struct catalog_stream *s)
{
    struct stream_config copy;
    if (!stream_config_copy(&copy, &s->config))
        return false;
    struct js_task *task = call_tasks(call, kind, 1);
    task->stream_config = copy;
    if (kind == JS_STREAM_CREATE && !call->api->options.clustered)
        task->created = s->created; /* A stream that could not be recovered keeps its time. */
    call->serial = s->serial;
    call->revision = s->revision;
    call_run(call);
    return true;
}

/* ---------------------------------------------------------------------------------------------- create */

/* Checks the settings that the stream holds for its consumers. Keeping the dead-letter subject that it has
 * needs no permission. */
static bool check_consumer_settings(struct js_call *call, const struct stream_config *next)
{
    struct codec_json_pair room[CONSUMER_SETTINGS];
    struct consumer_settings settings;
    const struct consumer_config c = consumer_settings_of_stream(next, room);
    const struct catalog_stream *s = call_stream(call);
    return consumer_settings_read(&c, &settings, &call->failure) &&
           ((s != NULL &&
             slice_eq(settings.dead_letter, js_metadata_get(&s->config.metadata, "midge.dead_letter"))) ||
            js_screen_allows_create(call->r.client, call->r.account, &c, &call->failure));
}

/* Copies the midge.* settings that the request omits from the existing stream of that name, if any. */
static bool keep_omitted_midge_settings(struct js_call *call, struct stream_config *next)
{
    const struct catalog_stream *s = call_stream(call);
    struct stream_config view = *next, copy;
    if (!js_metadata_pin_is_valid(&next->metadata))
        return js_fail_text(&call->failure, JS_ERR_STREAM_INVALID_CONFIG, "%s",
                            "stream metadata " JS_PIN_KEY " must be \"true\" or \"false\"");
    if (!js_metadata_silence_is_valid(&next->metadata))
        return js_fail_text(&call->failure, JS_ERR_STREAM_INVALID_CONFIG, "%s",
                            "stream metadata " PROBLEM_SILENCE_KEY " " JS_SILENCE_RULE);
    const struct codec_json_map none = {0};
    struct codec_json_pair *merged =
        js_metadata_keep_omitted_settings(&view.metadata, s != NULL ? &s->config.metadata : &none, &none);
    bool ok = true;
    if (js_metadata_settings_digest(&view.metadata) != js_metadata_settings_digest(&next->metadata) &&
        (ok = stream_config_copy(&copy, &view))) {
        stream_config_free(next);
        *next = copy;
    }
    free(merged);
    return ok || js_fail(&call->failure, JS_ERR_INSUFFICIENT_RESOURCES);
}

static enum catalog_verdict create_in_catalog(struct js_call *call, struct catalog_account *a,
                                              struct stream_document *d, struct catalog_stream **s)
{
    if (!slice_eq(call->stream, d->config.name))
        js_fail(&call->failure, JS_ERR_STREAM_MISMATCH);
    else if (js_name_has_separator(call->stream))
        js_fail(&call->failure, JS_ERR_STREAM_NAME_CONTAINS_PATH_SEPARATORS);
    else if ((catalog_stream(a, call->stream) != NULL || call_has_memory_to_create(call)) &&
             keep_omitted_midge_settings(call, &d->config) && check_consumer_settings(call, &d->config))
        return catalog_stream_create(a, &d->config, d->pedantic, call->now, s, &call->failure);
    return CATALOG_REFUSED;
}

void start_stream_create(struct js_call *call)
{
    struct catalog_account *a = call_admit(call);
    struct stream_document *d = a == NULL ? NULL : js_body_read(call, &stream_request_table, true);
    struct catalog_stream *s;
    if (d == NULL)
        return;
    call->verdict = create_in_catalog(call, a, d, &s);
    if (call->verdict == CATALOG_REFUSED) {
        call_refuse(call);
    } else if (call->verdict == CATALOG_SAME && !call->api->options.clustered &&
               !call_stream_has_failed(call)) {
        call->serial = s->serial;
        call_run_one(call, JS_STREAM_INFO);
    } else if (!run_with_config(call, JS_STREAM_CREATE, s)) {
        if (call->verdict == CATALOG_CREATED)
            catalog_stream_drop(s);
        call_fail(call, JS_ERR_INSUFFICIENT_RESOURCES);
    }
}

void finish_stream_create(struct js_call *call, const struct js_task_result *answer)
{
    struct catalog_stream *s = same_stream(call);
    if (answer->failure != NULL && call->verdict == CATALOG_CREATED && s != NULL)
        catalog_stream_drop(s);
    if (call_failed(call, answer))
        return;
    if (s == NULL) {
        call_fail(call, JS_ERR_STREAM_NOT_FOUND);
        return;
    }
    if (call->verdict == CATALOG_CREATED || (call->told && !answer->known))
        advise_stream(call, "CREATED", "create");
    struct codec_out out;
    struct codec_json_writer w = reply_begin(call, &out);
    reply_stream_info(call->api, call->now, &w, s, answer, STREAM_VERSIONS);
    if (!answer->known)
        codec_json_put_bool(&w, "did_create", true);
    reply_end(call, &w);
}

/* ---------------------------------------------------------------------------------------------- update */

void start_stream_update(struct js_call *call)
{
    const struct catalog_account *a = call_admit(call);
    struct stream_document *d = a == NULL ? NULL : js_body_read(call, &stream_request_table, true);
    if (d == NULL)
        return;
    /* An invalid configuration is reported before a name mismatch or a missing stream. */
    const struct stream_rules rules = catalog_stream_validation_rules(a, &d->config, d->pedantic);
    if (!keep_omitted_midge_settings(call, &d->config) ||
        !stream_config_check(&d->config, &rules, &call->failure)) {
        call_refuse(call);
        return;
    }
    if (!slice_eq(call->stream, d->config.name)) {
        call_fail(call, JS_ERR_STREAM_MISMATCH);
        return;
    }
    struct catalog_stream *s = call_need_stream(call);
    if (s == NULL)
        return;
    if (!check_consumer_settings(call, &d->config) ||
        !catalog_stream_update(s, &d->config, d->pedantic, &call->failure)) {
        call_refuse(call);
        return;
    }
    call->old_stream = d->config;
    d->config = (struct stream_config){0};
    if (!run_with_config(call, JS_STREAM_UPDATE, s)) {
        catalog_stream_revert(s, s->revision, &call->old_stream);
        call_fail(call, JS_ERR_INSUFFICIENT_RESOURCES);
    }
}

void finish_stream_update(struct js_call *call, const struct js_task_result *answer)
{
    struct catalog_stream *s = same_stream(call);
    if (answer->failure != NULL && s != NULL)
        catalog_stream_revert(s, call->revision, &call->old_stream);
    if (call_failed(call, answer))
        return;
    if (s == NULL) {
        call_fail(call, JS_ERR_STREAM_NOT_FOUND);
        return;
    }
    advise_stream(call, "UPDATED", "modify");
    struct codec_out out;
    struct codec_json_writer w = reply_begin(call, &out);
    reply_stream_info(call->api, call->now, &w, s, answer, STREAM_VERSIONS | STREAM_DOMAIN);
    reply_end(call, &w);
}

/* ---------------------------------------------------------------------------------------------- delete */

void start_stream_delete(struct js_call *call)
{
    const struct catalog_account *a = call_admit(call);
    if (a == NULL)
        return;
    if (!js_body_is_empty(call->r.data)) {
        call_fail(call, JS_ERR_NOT_EMPTY_REQUEST);
        return;
    }
    if (call->api->options.clustered && catalog_stream(a, call->stream) == NULL) {
        call_run_one(call, JS_STREAM_DELETE); /* an earlier delete may not be committed yet */
        return;
    }
    struct catalog_stream *s = call_stream(call); /* An offline stream can be deleted too. */
    if (s == NULL && (catalog_stream(a, call->stream) != NULL || !call_stream_has_failed(call))) {
        call_fail(call, JS_ERR_STREAM_NOT_FOUND);
        return;
    }
    call_reserve_task(call, JS_STREAM_DELETE);
    if (s != NULL)
        catalog_stream_drop(s);
    call_run(call);
}

void finish_stream_delete(struct js_call *call, const struct js_task_result *answer)
{
    if (call_failed(call, answer))
        return;
    advise_stream(call, "DELETED", "delete");
    reply_success(call);
}

/* ------------------------------------------------------------------------------------------------ info */

struct info_body {
    void *memory;
    int64_t offset;
    bool deleted_details;
    slice subjects_filter;
};

static const struct codec_json_field info_rows[] = {
    FIELD(struct info_body, offset, CODEC_JSON_T_INT, KEEP),
    FIELD(struct info_body, deleted_details, CODEC_JSON_T_BOOL, KEEP),
    FIELD(struct info_body, subjects_filter, CODEC_JSON_T_STRING, KEEP),
};
static const struct codec_json_table info_table =
    CODEC_JSON_TABLE("server.JSApiStreamInfoRequest", struct info_body, info_rows);

void start_stream_info(struct js_call *call)
{
    static const struct info_body nothing = {.offset = 0};
    if (call_admit(call) == NULL)
        return;
    const struct info_body *b =
        js_body_is_json(call->r.data) ? js_body_read(call, &info_table, true) : &nothing;
    const struct catalog_stream *s = b == NULL ? NULL : call_need_stream(call);
    if (s == NULL)
        return;
    struct js_task *task = call_tasks(call, JS_STREAM_INFO, 1);
    call->serial = s->serial;
    call->offset = b->offset > 0 ? (uint64_t)b->offset : 0;
    task->info =
        (struct js_info_request){b->deleted_details, b->subjects_filter, call->offset, SUBJECTS_LIMIT};
    call_run(call);
}

void finish_stream_info(struct js_call *call, const struct js_task_result *answer)
{
    if (call_failed(call, answer))
        return;
    const struct catalog_stream *s = same_stream(call);
    if (s == NULL) {
        call_fail(call, JS_ERR_STREAM_NOT_FOUND);
        return;
    }
    bool listed = answer->count > 0;
    struct codec_out out;
    struct codec_json_writer w = reply_begin(call, &out);
    codec_json_put_uint(&w, "total", answer->count);
    codec_json_put_uint(&w, "offset", listed ? call->offset : 0);
    codec_json_put_uint(&w, "limit", listed ? SUBJECTS_LIMIT : 0);
    reply_stream_info(call->api, call->now, &w, s, answer,
                      STREAM_VERSIONS | STREAM_DOMAIN | STREAM_CLUSTER | STREAM_NO_TIME);
    if (call->api->options.sink.alternates != NULL && call->api->options.clustered)
        call->api->options.sink.alternates(call->api->options.sink.ctx, call->r.account, call->stream,
                                           call->r.client, &w);
    js_time_put(&w, "ts", call->now);
    reply_end(call, &w);
}

/* ----------------------------------------------------------------------------------------------- purge */

struct purge_body {
    void *memory;
    uint64_t seq;
    slice filter;
    uint64_t keep;
};

static const struct codec_json_field purge_rows[] = {
    FIELD(struct purge_body, seq, CODEC_JSON_T_UINT, KEEP),
    FIELD(struct purge_body, filter, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct purge_body, keep, CODEC_JSON_T_UINT, KEEP),
};
static const struct codec_json_table purge_table =
    CODEC_JSON_TABLE("server.JSApiStreamPurgeRequest", struct purge_body, purge_rows);

void start_stream_purge(struct js_call *call)
{
    static const struct purge_body everything = {.seq = 0};
    if (call_admit(call) == NULL)
        return;
    const struct purge_body *b =
        js_body_is_json(call->r.data) ? js_body_read(call, &purge_table, true) : &everything;
    if (b == NULL)
        return;
    if (b->seq > 0 && b->keep > 0) {
        call_fail(call, JS_ERR_BAD_REQUEST);
        return;
    }
    const struct catalog_stream *s = call_need_stream(call);
    if (s == NULL)
        return;
    if (s->config.sealed) {
        call_fail(call, JS_ERR_STREAM_SEALED);
        return;
    }
    if (s->config.deny_purge) {
        js_fail_text(&call->failure, JS_ERR_STREAM_PURGE_FAILED, "%s", "stream purge not permitted");
        call_refuse(call);
        return;
    }
    struct js_task *task = call_tasks(call, JS_STREAM_PURGE, 1);
    task->purge = (struct js_purge_request){b->filter, b->seq, b->keep};
    if (stream_traits_of(&s->config).has_queues)
        task->purge.filter = mqtt_hooks.queues.purge_filter(b->filter);
    call_run(call);
}

void finish_stream_purge(struct js_call *call, const struct js_task_result *answer)
{
    call->uncounted = true;
    /* A purge that failed in the store may have removed some messages, so the reply has no count. */
    bool is_unknown = answer->failure != NULL &&
                      (answer->count > 0 || answer->failure->error == JS_ERR_STREAM_STORE_FAILED);
    if (!is_unknown && call_failed(call, answer))
        return;
    struct codec_out out;
    struct codec_json_writer w = reply_begin(call, &out);
    if (is_unknown) {
        codec_json_key(&w, SLICE_LIT("error"));
        js_failure_write(&w, answer->failure);
    } else {
        codec_json_put_bool(&w, "success", true);
        codec_json_put_uint(&w, "purged", answer->count);
    }
    reply_end(call, &w);
}
