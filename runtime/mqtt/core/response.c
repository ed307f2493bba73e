/* Parses the replies of JetStream, and decides what each error means. */
#include "mqtt/core/core.h"

#include "base/must.h"

#include <stdio.h>
#include <stdlib.h>

/* How long a leader with a full disk may take to hand its stream over. */
#define FULL_GRACE (3 * NS_PER_SECOND)

#define ROW(T, member, key, kind) CODEC_JSON_FIELD(T, member, key, kind, 0)

static const struct codec_json_field error_fields[] = {
    ROW(struct mqtt_js_error, code, "code", CODEC_JSON_T_INT),
    ROW(struct mqtt_js_error, err_code, "err_code", CODEC_JSON_T_INT),
    ROW(struct mqtt_js_error, description, "description", CODEC_JSON_T_STRING),
};
static const struct codec_json_table error_table =
    CODEC_JSON_TABLE("server.ApiError", struct mqtt_js_error, error_fields);

static const struct codec_json_field message_fields[] = {
    ROW(struct mqtt_js_message, subject, "subject", CODEC_JSON_T_STRING),
    ROW(struct mqtt_js_message, seq, "seq", CODEC_JSON_T_UINT),
    ROW(struct mqtt_js_message, time, "time", CODEC_JSON_T_STRING),
    ROW(struct mqtt_js_message, hdrs, "hdrs", CODEC_JSON_T_BYTES),
    ROW(struct mqtt_js_message, data, "data", CODEC_JSON_T_BYTES),
};
static const struct codec_json_table message_table =
    CODEC_JSON_TABLE("server.StoredMsg", struct mqtt_js_message, message_fields);

static const struct codec_json_field config_fields[] = {
    ROW(struct mqtt_js_config, replicas, "num_replicas", CODEC_JSON_T_INT),
};
static const struct codec_json_table config_table =
    CODEC_JSON_TABLE("server.StreamConfig", struct mqtt_js_config, config_fields);

static const struct codec_json_field position_fields[] = {
    ROW(struct mqtt_js_position, consumer_seq, "consumer_seq", CODEC_JSON_T_UINT),
    ROW(struct mqtt_js_position, stream_seq, "stream_seq", CODEC_JSON_T_UINT),
};
static const struct codec_json_table position_table =
    CODEC_JSON_TABLE("server.SequenceInfo", struct mqtt_js_position, position_fields);

static const struct codec_json_field queues_fields[] = {
    ROW(struct mqtt_js_queues, store, "store", CODEC_JSON_T_UINT),
    ROW(struct mqtt_js_queues, count, "count", CODEC_JSON_T_UINT),
    ROW(struct mqtt_js_queues, address, "address", CODEC_JSON_T_STRING),
};
static const struct codec_json_table queues_table =
    CODEC_JSON_TABLE("queues", struct mqtt_js_queues, queues_fields);

static const struct codec_json_field state_fields[] = {
    CODEC_JSON_FIELD_OBJECT(struct mqtt_js_state, queues, has_queues, "midge_queues", 0, &queues_table),
    ROW(struct mqtt_js_state, messages, "messages", CODEC_JSON_T_UINT),
    ROW(struct mqtt_js_state, last_seq, "last_seq", CODEC_JSON_T_UINT),
};
static const struct codec_json_table state_table =
    CODEC_JSON_TABLE("server.StreamState", struct mqtt_js_state, state_fields);

static const struct codec_json_field answer_fields[] = {
    CODEC_JSON_FIELD_OBJECT(struct mqtt_js_response, delivered, has_delivered, "delivered", 0,
                            &position_table),
    CODEC_JSON_FIELD_OBJECT(struct mqtt_js_response, state, has_state, "state", 0, &state_table),
    ROW(struct mqtt_js_response, num_ack_pending, "num_ack_pending", CODEC_JSON_T_UINT),
    CODEC_JSON_FIELD_OBJECT(struct mqtt_js_response, error, has_error, "error", 0, &error_table),
    CODEC_JSON_FIELD_OBJECT(struct mqtt_js_response, message, has_message, "message", 0, &message_table),
    CODEC_JSON_FIELD_OBJECT(struct mqtt_js_response, config, has_config, "config", 0, &config_table),
    ROW(struct mqtt_js_response, streams, "streams", CODEC_JSON_T_STRINGS),
    ROW(struct mqtt_js_response, consumers, "consumers", CODEC_JSON_T_STRINGS),
    ROW(struct mqtt_js_response, stream, "stream", CODEC_JSON_T_STRING),
    ROW(struct mqtt_js_response, seq, "seq", CODEC_JSON_T_UINT),
    ROW(struct mqtt_js_response, num_pending, "num_pending", CODEC_JSON_T_UINT),
    ROW(struct mqtt_js_response, did_create, "did_create", CODEC_JSON_T_BOOL),
    ROW(struct mqtt_js_response, duplicate, "duplicate", CODEC_JSON_T_BOOL),
    ROW(struct mqtt_js_response, captors, "captors", CODEC_JSON_T_BOOL),
    ROW(struct mqtt_js_response, incomplete, "incomplete", CODEC_JSON_T_BOOL),
    ROW(struct mqtt_js_response, success, "success", CODEC_JSON_T_BOOL),
    ROW(struct mqtt_js_response, domain, "domain", CODEC_JSON_T_STRING),
    CODEC_JSON_FIELD_OBJECT(struct mqtt_js_response, ack_floor, has_ack_floor, "ack_floor", 0,
                            &position_table),
    ROW(struct mqtt_js_response, newest, "newest", CODEC_JSON_T_UINT),
    ROW(struct mqtt_js_response, ticket, "ticket", CODEC_JSON_T_UINT),
    ROW(struct mqtt_js_response, store, "store", CODEC_JSON_T_UINT),
    ROW(struct mqtt_js_response, link, "link", CODEC_JSON_T_UINT),
    ROW(struct mqtt_js_response, positions, "positions", CODEC_JSON_T_INTS),
};
static const struct codec_json_table answer_table =
    CODEC_JSON_TABLE("server.ApiResponse", struct mqtt_js_response, answer_fields);

/* Classifies an error by the first row that has its code, and whose text occurs in its description. The text
 * is needed because a store reports all its failures under one code. */
static enum mqtt_outcome outcome_of(const struct mqtt_js_error *e)
{
    static const struct {
        int code;
        enum mqtt_outcome outcome;
        const char *text;
    } rows[] = {
        {10002, MQTT_FULL, ""},                   /* the account's limit */
        {10004, MQTT_TRANSIENT, ""},              /* incomplete results */
        {10008, MQTT_TRANSIENT, ""},              /* temporarily unavailable */
        {10009, MQTT_TRANSIENT, ""},              /* not the leader */
        {10014, MQTT_ABSENT, ""},                 /* no such consumer or queue */
        {10023, MQTT_FULL, ""},                   /* the server's limit */
        {10037, MQTT_ABSENT, ""},                 /* no such message */
        {10043, MQTT_ABSENT, ""},                 /* no such sequence */
        {10057, MQTT_ABSENT, "no message found"}, /* a deletion has failed */
        {10057, MQTT_ABSENT, "stream store EOF"},
        {10057, MQTT_REFUSED, "not permitted"},
        {10057, MQTT_TRANSIENT, ""},
        {10071, MQTT_CONFLICT, ""},                                      /* wrong last sequence */
        {10077, MQTT_CONFLICT, "maximum messages per subject exceeded"}, /* a write has failed */
        {10077, MQTT_FULL, " exceeded"},
        {10077, MQTT_FULL, "no space left"},
        {10077, MQTT_REFUSED, "too large"},
        {10077, MQTT_TRANSIENT, ""},
        {10110, MQTT_REFUSED, "not permitted"}, /* a purge has failed */
        {10110, MQTT_TRANSIENT, ""},
        {10118, MQTT_TRANSIENT, ""}, /* the stream is offline */
        {10119, MQTT_TRANSIENT, ""}, /* the consumer is offline */
        {10158, MQTT_TRANSIENT, ""}, /* a write with this message ID is in flight */
        {10164, MQTT_TRANSIENT, ""}, /* a write to this subject is in flight */
        {10167, MQTT_TRANSIENT, ""}, /* too many requests */
    };
    for (size_t i = 0; i < countof(rows); i++) {
        if (rows[i].code == e->err_code &&
            memmem(slice_ptr(e->description), e->description.len, rows[i].text, strlen(rows[i].text)) != NULL)
            return rows[i].outcome;
    }
    return MQTT_REFUSED;
}

/* A single server has no elections, so "no responders" is retried only briefly there. */
bool mqtt_is_worth_retrying(const struct mqtt_account *a, const struct mqtt_js_response *answer,
                            int64_t lasted, int64_t *full_until)
{
    if (answer->outcome == MQTT_FULL && *full_until == 0)
        *full_until = lasted + FULL_GRACE;
    if (!a->host->alone)
        return answer->outcome == MQTT_TRANSIENT || (answer->outcome == MQTT_FULL && lasted < *full_until);
    return answer->outcome == MQTT_TRANSIENT &&
           (lasted < MQTT_SHORT_RETRY_TIMEOUT ||
            !slice_eq_str(answer->error.description, MQTT_NO_RESPONDERS));
}

/* Sets the response to a refusal with the text `why`, and returns false. */
static bool fail(struct mqtt_js_response *a, const char *why)
{
    a->outcome = MQTT_REFUSED;
    a->has_error = true;
    a->error = (struct mqtt_js_error){.description = slice_str(why)};
    return false;
}

slice mqtt_last_msg_body(slice subject, struct codec_out *out)
{
    struct codec_json_writer w = codec_json_writer_on(out);
    codec_json_object(&w);
    codec_json_put_string(&w, "last_by_subj", subject);
    codec_json_object_end(&w);
    return codec_out_ok(out) ? codec_out_slice(out) : SLICE_EMPTY;
}

bool mqtt_response_has(struct mqtt_js_response *a, bool there)
{
    return !a->has_error && (there || fail(a, "incomplete response from JetStream"));
}

bool mqtt_stream_is_gone(const struct mqtt_account *a, const struct mqtt_js_response *answer)
{
    return a->host->alone && answer->error.err_code == MQTT_JS_NO_STREAM;
}

const char *mqtt_error_text(const struct mqtt_js_error *e, char out[MQTT_ERROR_MAX])
{
    int n =
        snprintf(out, MQTT_ERROR_MAX, "%.*s", LOG_SLICE(slice_first(e->description, MQTT_ERROR_MAX - 32)));
    if (e->err_code != 0)
        snprintf(out + n, MQTT_ERROR_MAX - (size_t)n, " (%lld)", (long long)e->err_code);
    return out;
}

bool mqtt_parse_response(const struct mqtt_reply *r, struct mqtt_js_response *a)
{
    *a = (struct mqtt_js_response){.repeated = r->repeated};
    if (r->failed != NULL) {
        a->memory = must_strdup(r->failed);
        fail(a, a->memory);
        a->outcome = MQTT_TRANSIENT;
        return false;
    }
    /* An element of `positions` can take two bytes as JSON and eight in memory, and arrays grow by
     * doubling. */
    size_t room = (slice_starts(r->data, SLICE_LIT("{\"success\"")) ? 16 : 3) * r->data.len + 1024;
    a->memory = malloc(room);
    if (a->memory == NULL)
        return fail(a, "out of memory");
    struct codec_arena arena = codec_arena_on(a->memory, room);
    const struct codec_json_options options = {.arena = &arena};
    struct codec_json_error error;
    if (!codec_json_read(&answer_table, a, r->data, &options, &error))
        return fail(a, "reply cannot be read");
    a->outcome = a->has_error ? outcome_of(&a->error) : MQTT_DONE;
    return !a->has_error;
}
