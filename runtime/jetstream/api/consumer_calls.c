/* Requests that create, update, delete, pause, unpin or describe a consumer. */
#include "delivery/api_guard.h"
#include "base/must.h"
#include "jetstream/api/advisory.h"
#include "jetstream/api/api_private.h"
#include "jetstream/api/bodies.h"
#include "jetstream/api/requester.h"
#include "jetstream/api/screen.h"
#include "jetstream/config/consumer_settings.h"
#include "jetstream/config/fields.h"
#include "jetstream/config/metadata.h"
#include "store/format/hash.h"
#include "account/grants.h"
#include <midge/headers.h>
#include <midge/subject.h>
#include <stdlib.h>

enum { NAME8 = 8 };

static struct catalog_consumer *same_consumer(const struct js_call *call)
{
    struct catalog_consumer *c = call_consumer(call);
    return c != NULL && c->serial == call->serial ? c : NULL;
}

/* ------------------------------------------------------------------------------------------ the request */

ENUM_WORDS(action, WORDS_PLAIN, "", "create", "update")

static void action_refusal(struct codec_out *out, slice value)
{
    codec_out_put(out, SLICE_LIT("unknown consumer action: "));
    codec_out_put(out, value);
}

static const struct codec_json_field create_rows[] = {
    FIELD(struct consumer_body, stream_name, CODEC_JSON_T_STRING, KEEP),
    FIELD_FIXED(struct consumer_body, config, &consumer_config_table),
    FIELD_ENUM_WITH_ERROR(struct consumer_body, action, KEEP, action),
    FIELD(struct consumer_body, pedantic, CODEC_JSON_T_BOOL, KEEP),
};
const struct codec_json_table consumer_body_table =
    CODEC_JSON_TABLE("server.CreateConsumerRequest", struct consumer_body, create_rows);

/* Checks that the body agrees with the stream, the consumer name and the optional filter in the subject. If
 * the subject has a consumer name, the configuration takes that name. */
static enum js_error check_subject(const struct js_call *call, struct consumer_body *b)
{
    struct consumer_config *c = &b->config;
    bool durable = slice_starts(call->r.subject, SLICE_LIT("$JS.API.CONSUMER.DURABLE."));
    slice name = call->consumer.len > 0 ? call->consumer : c->name, filter = SLICE_EMPTY;
    if (!slice_eq(call->stream, b->stream_name))
        return JS_ERR_STREAM_MISMATCH;
    if (js_name_has_separator(name))
        return JS_ERR_CONSUMER_NAME_CONTAINS_PATH_SEPARATORS;
    if (durable && c->durable_name.len == 0)
        return JS_ERR_CONSUMER_DURABLE_NAME_NOT_SET;
    if (call->consumer.len == 0)
        return c->durable_name.len > 0 ? JS_ERR_CONSUMER_EPHEMERAL_WITH_DURABLE_NAME : JS_OK;
    if (c->durable_name.len > 0 && !slice_eq(c->durable_name, name))
        return JS_ERR_CONSUMER_DURABLE_NAME_NOT_MATCH_SUBJECT;
    c->name = name;
    if (!durable)
        filter = slice_from(call->r.subject, (size_t)(name.ptr + name.len + 1 - call->r.subject.ptr));
    if (filter.len > 0 && c->filter_subjects.count > 0)
        return JS_ERR_CONSUMER_MULTIPLE_FILTERS_NOT_ALLOWED;
    if (filter.len > 0 && !slice_eq(filter, c->filter_subject))
        return JS_ERR_CONSUMER_CREATE_FILTER_SUBJECT_MISMATCH;
    return JS_OK;
}

/* ------------------------------------------------------------------------------------ mirrors and sources */

/* Adapts the consumer that a mirror or source requests with `direct` and `sourcing`. On a stream with limits
 * retention, each request gets a unique name. With other retention, messages wait for acks, so the consumer
 * becomes durable. */
static void adapt_sourcing(const struct js_call *call, const struct catalog_stream *s,
                           struct consumer_config *c, char name[JS_NAME_MAX + 1 + NAME8])
{
    const struct js_api_sink *sink = &call->api->options.sink;
    char id[JS_ID_LEN];
    if (!c->direct || !c->sourcing || c->name.len == 0 || c->name.len > JS_NAME_MAX)
        return;
    if (s->config.retention == RETENTION_LIMITS) {
        struct codec_out out = codec_out_on(name, JS_NAME_MAX + 1 + NAME8);
        codec_out_put(&out, c->name);
        codec_out_byte(&out, '-');
        codec_out_put(&out, slice_first(js_id(sink, id), NAME8));
        c->name = codec_out_slice(&out);
        return;
    }
    c->direct = false;
    c->durable_name = c->name;
    c->ack_policy = CONSUMER_ACK_FLOW_CONTROL;
    c->ack_wait = c->max_deliver = c->inactive_threshold = 0;
}

/* Makes the reply to a mirror or source carry the stream's identity, a hash of its creation time. */
static slice identify(struct js_call *call, const struct catalog_stream *s)
{
    js_time_identity(s->created, call->identity);
    call->identified = true;
    return slice_make(call->identity, sizeof(call->identity));
}

/* A mirror or source may name the identity that it expects. A newer stream of the same name is refused. */
static bool check_identity(struct js_call *call, const struct catalog_stream *s,
                           const struct consumer_config *c)
{
    slice wanted;
    if (!c->direct && !c->sourcing)
        return true;
    slice identity = identify(call, s);
    if (!codec_headers_get_unchecked(call->r.hdr, SLICE_LIT("Nats-Stream-Identity"), &wanted) ||
        wanted.len == 0 || slice_eq(wanted, identity))
        return true;
    call->identified = false;
    return js_fail_two(&call->failure, JS_ERR_CONSUMER_STREAM_IDENTITY_MISMATCH, identity, SLICE_EMPTY);
}

/* ---------------------------------------------------------------------------------------------- create */

/* Keeps the start position of an existing durable consumer of a mirror or source, whatever start the request
 * names. */
static void keep_start(struct consumer_config *c, const struct consumer_config *old)
{
    if (!c->sourcing || c->durable_name.len == 0)
        return;
    c->deliver_policy = old->deliver_policy;
    c->opt_start_seq = old->opt_start_seq;
    c->opt_start_time = old->opt_start_time;
    c->has_opt_start_time = old->has_opt_start_time;
}

/* Sets call->consumer to the configured name, or to a new random name if the client gave none. */
static void choose_consumer_name(struct js_call *call, const struct catalog_stream *s,
                                 const struct consumer_config *c)
{
    const struct js_api_sink *sink = &call->api->options.sink;
    char id[JS_ID_LEN];
    slice name = c->durable_name.len > 0 ? c->durable_name : c->name;
    while (name.len == 0 ||
           (c->name.len == 0 && c->durable_name.len == 0 && catalog_consumer(s, name) != NULL))
        name = slice_first(js_id(sink, id), NAME8);
    call->names = must_malloc(name.len);
    call->consumer = slice_make(memcpy(call->names, name.ptr, name.len), name.len);
}

/* Runs the task that creates or changes the consumer, with a clone of its configuration. Returns false on
 * allocation failure. */
static bool run_with_config(struct js_call *call, enum js_task_kind kind, const struct catalog_consumer *c)
{
    struct consumer_config copy;
    if (!consumer_config_copy(&copy, &c->config))
        return false;
    struct js_task *task = call_tasks(call, kind, 1);
    task->consumer_config = copy;
    task->created = c->created;
    call->serial = c->serial;
    call->revision = c->revision;
    call_run(call);
    return true;
}

/* Reverts the creation or change of the consumer in the catalog. */
static void undo(struct js_call *call, struct catalog_consumer *c)
{
    if (c != NULL && call->verdict == CATALOG_CREATED)
        catalog_consumer_drop(c);
    else if (c != NULL && call->verdict == CATALOG_CHANGED)
        catalog_consumer_revert(c, call->revision, &call->old_consumer);
}

/* Returns whether the consumer uses its stream's dead letter subject. The permission for that subject was
 * checked when the stream was configured with it. */
static bool uses_streams_subject(const struct consumer_config *c, const struct stream_config *s)
{
    slice to = js_metadata_get(&s->metadata, "midge.dead_letter");
    return to.len > 0 && slice_eq(to, consumer_settings_of(c).dead_letter);
}

/* Copies `config`, and adds the midge.* metadata that it inherits from the consumer's `old` metadata and from
 * the stream. Returns false on allocation failure. */
static bool copy_config_with_inherited_settings(struct consumer_config *own, struct consumer_config config,
                                                const struct codec_json_map *old,
                                                const struct stream_config *stream)
{
    struct codec_json_pair room[CONSUMER_SETTINGS];
    const struct codec_json_map offered = consumer_settings_from_stream(&config, stream, room);
    bool pins = js_metadata_get(&config.metadata, JS_PIN_KEY).len == 0 &&
                js_metadata_get(old, JS_PIN_KEY).len == 0 &&
                consumer_overrides_stream_settings(&config, old, stream);
    struct codec_json_pair *kept = js_metadata_keep_omitted_settings(&config.metadata, old, &offered);
    struct codec_json_pair *pinned = pins ? js_metadata_set_pin_key(&config.metadata) : NULL;
    struct codec_json_pair *inherited = consumer_settings_inherit(&config, stream);
    bool copied = consumer_config_copy(own, &config);
    free(inherited);
    free(pinned);
    free(kept);
    return copied;
}

/* Returns whether the consumer's metadata needs JS_GRANTED_KEY, because the request is from a user with
 * grants. A request to create an existing consumer neither adds nor removes the key. */
static bool needs_grants_flag_in_metadata(const struct js_call *call, const struct consumer_body *b,
                                          const struct catalog_consumer *existing)
{
    slice value;
    return existing != NULL && b->action == ACTION_CREATE
               ? js_metadata_get(&existing->config.metadata, JS_GRANTED_KEY).len > 0
               : codec_headers_get_unchecked(call->r.hdr, SLICE_LIT(GRANTS_HEADER), &value);
}

static enum catalog_verdict put_consumer_in_catalog(struct js_call *call, struct catalog_stream *s,
                                                    const struct consumer_body *b,
                                                    struct catalog_consumer **c)
{
    char name[JS_NAME_MAX + 1 + NAME8];
    struct consumer_config config = b->config;
    adapt_sourcing(call, s, &config, name);
    if ((!uses_streams_subject(&config, &s->config) &&
         !js_screen_allows_create(call->r.client, call->r.account, &config, &call->failure)) ||
        !check_identity(call, s, &config))
        return CATALOG_REFUSED;
    choose_consumer_name(call, s, &config);
    *c = catalog_consumer(s, call->consumer);
    if (*c != NULL)
        keep_start(&config, &(*c)->config);
    else if (!call_has_memory_to_create(call))
        return CATALOG_REFUSED;
    struct consumer_config own;
    bool counted =
        (config.direct || config.sourcing) &&
        (*c != NULL ? catalog_consumer_counts_toward_limit(*c)
                    : js_requester_is_client(call->r.client, catalog_must_count_leaf_consumers(s)));
    struct codec_json_pair *marked = counted ? js_metadata_mark_counted(&config.metadata) : NULL;
    const bool granted = needs_grants_flag_in_metadata(call, b, *c);
    struct codec_json_pair *with_grant = granted ? js_metadata_mark_made_with_grants(&config.metadata) : NULL;
    const struct codec_json_map old = *c != NULL ? (*c)->config.metadata : (struct codec_json_map){0};
    /* A repeated create must match, although the stream's settings may have changed since the first one. */
    const struct stream_config defaults = {
        .metadata = *c != NULL && b->action == ACTION_CREATE ? old : s->config.metadata};
    bool copied = copy_config_with_inherited_settings(&own, config, &old, &defaults);
    free(with_grant);
    free(marked);
    if (!copied) {
        js_fail(&call->failure, JS_ERR_INSUFFICIENT_RESOURCES);
        return CATALOG_REFUSED;
    }
    enum catalog_verdict v = catalog_consumer_upsert(s, call->consumer, &own, b->action, b->pedantic,
                                                     call->now, c, &call->failure);
    if (v == CATALOG_CHANGED)
        call->old_consumer = own;
    else
        consumer_config_free(&own);
    return v;
}

/* Returns which leader handles the create. The stream's leader creates a direct consumer locally. The meta
 * leader handles all others, including a sourcing consumer on a stream whose messages wait for acks, because
 * it must survive a leader change. */
static enum js_request_scope create_scope(const struct js_call *call, const struct consumer_config *c)
{
    const struct catalog_stream *s = call_stream(call);
    bool keeps = s == NULL || s->config.retention == RETENTION_LIMITS;
    return c->direct && (!c->sourcing || keeps) ? JS_SCOPE_STREAM : JS_SCOPE_META;
}

void start_consumer_create(struct js_call *call)
{
    struct consumer_body *b = js_body_read(call, &consumer_body_table, true);
    struct catalog_consumer *c = NULL;
    if (b == NULL || !call_is_ours(call, create_scope(call, &b->config)) || call_admit(call) == NULL)
        return;
    enum js_error wrong = check_subject(call, b);
    if (wrong == JS_OK && b->config.num_replicas > 1 && !call->api->options.clustered)
        wrong = JS_ERR_STREAM_REPLICAS_NOT_SUPPORTED;
    /* Only a request is refused for this, so that a stored or restored consumer still opens. */
    if (wrong == JS_OK && api_guard_is_call(b->config.deliver_subject))
        wrong = JS_ERR_CONSUMER_INVALID_DELIVER_SUBJECT;
    if (wrong != JS_OK) {
        call_fail(call, wrong);
        return;
    }
    struct catalog_stream *s = call_need_stream(call);
    if (s == NULL)
        return;
    call->verdict = put_consumer_in_catalog(call, s, b, &c);
    if (call->verdict == CATALOG_REFUSED) {
        call_refuse(call);
    } else if (call->verdict == CATALOG_SAME && !call->api->options.clustered) {
        call->serial = c->serial;
        call_run_one(call, JS_CONSUMER_INFO);
    } else if (!run_with_config(
                   call, call->verdict == CATALOG_CREATED ? JS_CONSUMER_CREATE : JS_CONSUMER_UPDATE, c)) {
        call->revision = c->revision;
        undo(call, c);
        call_fail(call, JS_ERR_INSUFFICIENT_RESOURCES);
    }
}

void finish_consumer_create(struct js_call *call, const struct js_task_result *answer)
{
    struct catalog_consumer *c = same_consumer(call);
    if (answer->failure != NULL)
        undo(call, c);
    else if (call->told && c != NULL && c->config.sourcing) /* another server has checked the request */
        identify(call, call_stream(call));
    finish_consumer_info(call, answer);
}

/* ---------------------------------------------------------------------------------------- info, delete */

void start_consumer_info(struct js_call *call)
{
    if (!js_body_is_empty(call->r.data)) {
        call_fail(call, JS_ERR_NOT_EMPTY_REQUEST);
        return;
    }
    const struct catalog_consumer *c = call_admit(call) == NULL ? NULL : call_need_consumer(call);
    if (c == NULL)
        return;
    call->serial = c->serial;
    call_run_one(call, JS_CONSUMER_INFO);
}

void finish_consumer_info(struct js_call *call, const struct js_task_result *answer)
{
    if (call_failed(call, answer))
        return;
    const struct catalog_consumer *c = same_consumer(call);
    if (c == NULL) {
        call_fail(call, JS_ERR_CONSUMER_NOT_FOUND);
        return;
    }
    struct codec_out out;
    struct codec_json_writer w = reply_begin(call, &out);
    reply_consumer_info(&w, &c->config, call->api->options.version, answer->object);
    reply_end(call, &w);
}

void start_consumer_delete(struct js_call *call)
{
    const struct catalog_account *a = call_admit(call);
    if (a == NULL)
        return;
    struct catalog_consumer *c = call_consumer(call);
    const struct catalog_stream *s = catalog_stream(a, call->stream);
    if (!js_body_is_empty(call->r.data))
        call_fail(call, JS_ERR_NOT_EMPTY_REQUEST);
    else if (c == NULL && call->api->options.clustered && (s == NULL || !s->hidden))
        call_run_one(call, JS_CONSUMER_DELETE); /* an earlier delete may not be committed yet */
    else if (call_stream(call) == NULL)
        call_fail(call, JS_ERR_STREAM_NOT_FOUND);
    else if (c == NULL)
        call_fail(call, JS_ERR_CONSUMER_NOT_FOUND);
    else {
        call_reserve_task(call, JS_CONSUMER_DELETE);
        call->is_ephemeral = c->config.durable_name.len == 0;
        catalog_consumer_drop(c);
        call_run(call);
    }
}

/* ----------------------------------------------------------------------------------------------- pause */

struct pause_body {
    void *memory;
    struct js_time pause_until;
    bool has_pause_until;
};

static const struct codec_json_field pause_rows[] = {FIELD_TIME(struct pause_body, pause_until)};
static const struct codec_json_table pause_table =
    CODEC_JSON_TABLE("server.JSApiConsumerPauseRequest", struct pause_body, pause_rows);

void start_consumer_pause(struct js_call *call)
{
    static const struct pause_body resume = {.has_pause_until = false};
    const struct pause_body *b =
        js_body_is_json(call->r.data) ? js_body_read(call, &pause_table, true) : &resume;
    struct catalog_consumer *c = b == NULL || call_admit(call) == NULL ? NULL : call_need_consumer(call);
    if (c == NULL)
        return;
    call->until = b->has_pause_until ? js_time_ns(b->pause_until) : STORE_TIME_NONE;
    call->verdict = CATALOG_CHANGED;
    if (!catalog_consumer_pause(c, call->until, &call->old_consumer)) {
        call_fail(call, JS_ERR_INSUFFICIENT_RESOURCES);
    } else if (!run_with_config(call, JS_CONSUMER_PAUSE, c)) {
        call->revision = c->revision;
        undo(call, c);
        call_fail(call, JS_ERR_INSUFFICIENT_RESOURCES);
    }
}

void finish_consumer_pause(struct js_call *call, const struct js_task_result *answer)
{
    if (answer->failure != NULL)
        undo(call, same_consumer(call));
    if (call_failed(call, answer))
        return;
    bool paused = call->until > call->now;
    struct codec_out out;
    struct codec_json_writer w = reply_begin(call, &out);
    codec_json_put_bool(&w, "paused", paused);
    js_time_put(&w, "pause_until", call->until);
    if (paused)
        codec_json_put_int(&w, "pause_remaining", call->until - call->now);
    reply_end(call, &w);
}

/* ----------------------------------------------------------------------------------------------- unpin */

struct unpin_body {
    void *memory;
    slice group;
};

static const struct codec_json_field unpin_rows[] = {
    FIELD(struct unpin_body, group, CODEC_JSON_T_STRING, KEEP)};
static const struct codec_json_table unpin_table =
    CODEC_JSON_TABLE("server.JSApiConsumerUnpinRequest", struct unpin_body, unpin_rows);

void start_consumer_unpin(struct js_call *call)
{
    const struct unpin_body *b = call_check_api_level(call) ? js_body_read(call, &unpin_table, false) : NULL;
    if (b == NULL)
        return;
    if (b->group.len == 0) {
        js_fail_text(&call->failure, JS_ERR_INVALID_JSON, "%s", "consumer group not specified");
        call_refuse_at_leader(call);
        return;
    }
    if (!js_group_name_is_valid(b->group)) {
        js_fail(&call->failure, JS_ERR_CONSUMER_INVALID_GROUP_NAME);
        call_refuse_at_leader(call);
        return;
    }
    const struct catalog_consumer *c = call_need_account(call) == NULL ? NULL : call_need_consumer(call);
    if (c == NULL)
        return;
    if (js_list_has(&c->config.priority_groups, b->group)) {
        call_run_one(call, JS_CONSUMER_UNPIN);
        return;
    }
    js_fail(&call->failure, JS_ERR_CONSUMER_INVALID_PRIORITY_GROUP);
    call_refuse_at_leader(call);
}

void finish_consumer_unpin(struct js_call *call, const struct js_task_result *answer)
{
    if (call_failed(call, answer))
        return;
    struct codec_out out;
    struct codec_json_writer w = reply_begin(call, &out);
    reply_end(call, &w);
}

/* ------------------------------------------------------------------------------------ redrive and release */

/* A consumer with dead letters receives these requests itself, and replies. The API replies for all others.
 */
void start_consumer_redrive(struct js_call *call)
{
    const struct catalog_consumer *c = call_need_account(call) == NULL ? NULL : call_need_consumer(call);
    if (c == NULL)
        return;
    if (consumer_settings_of(&c->config).dead_letter.len > 0) {
        call_drop(call);
        return;
    }
    js_fail_text(&call->failure, JS_ERR_CONSUMER_INVALID_POLICY, "%s",
                 "the consumer has no midge.dead_letter");
    call_refuse_at_leader(call);
}
