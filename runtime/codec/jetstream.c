/* jetstream.c: reads publish acknowledgements and API errors (docs/spec/jetstream-semantics.md, 1.3). */
#include <midge/jetstream.h>

static const struct codec_json_field error_fields[] = {
    CODEC_JSON_FIELD(struct codec_js_error, code, "code", CODEC_JSON_T_INT, 0),
    CODEC_JSON_FIELD(struct codec_js_error, err_code, "err_code", CODEC_JSON_T_UINT, CODEC_JSON_OMIT_EMPTY),
    CODEC_JSON_FIELD(struct codec_js_error, description, "description", CODEC_JSON_T_STRING,
                     CODEC_JSON_OMIT_EMPTY),
};
const struct codec_json_table codec_js_error_table =
    CODEC_JSON_TABLE("server.ApiError", struct codec_js_error, error_fields);

/* A sequence of 0 is valid (a fast batch of duplicates), so the reader notes whether the key was there. */
struct read_ack {
    struct codec_js_pub_ack ack;
    bool has_seq;
};

static const struct codec_json_field ack_fields[] = {
    CODEC_JSON_FIELD(struct read_ack, ack.stream, "stream", CODEC_JSON_T_STRING, 0),
    CODEC_JSON_FIELD(struct read_ack, ack.domain, "domain", CODEC_JSON_T_STRING, 0),
    CODEC_JSON_FIELD_HAS(struct read_ack, ack.seq, has_seq, "seq", CODEC_JSON_T_UINT, 0),
    CODEC_JSON_FIELD(struct read_ack, ack.duplicate, "duplicate", CODEC_JSON_T_BOOL, 0),
    CODEC_JSON_FIELD(struct read_ack, ack.value, "val", CODEC_JSON_T_STRING, 0),
    CODEC_JSON_FIELD(struct read_ack, ack.batch, "batch", CODEC_JSON_T_STRING, 0),
    CODEC_JSON_FIELD(struct read_ack, ack.count, "count", CODEC_JSON_T_UINT, 0),
    CODEC_JSON_FIELD_OBJECT(struct read_ack, ack.error, ack.has_error, "error", 0, &codec_js_error_table),
};
static const struct codec_json_table ack_table =
    CODEC_JSON_TABLE("server.JSPubAckResponse", struct read_ack, ack_fields);

static const struct codec_json_field response_fields[] = {
    CODEC_JSON_FIELD(struct codec_js_response, type, "type", CODEC_JSON_T_STRING, 0),
    CODEC_JSON_FIELD_OBJECT(struct codec_js_response, error, has_error, "error", 0, &codec_js_error_table),
};
static const struct codec_json_table response_table =
    CODEC_JSON_TABLE("server.ApiResponse", struct codec_js_response, response_fields);

/* Returns false unless the payload is one object that fits the table. */
static bool read_reply(const struct codec_json_table *table, void *into, slice payload,
                       struct codec_arena *arena, struct codec_json_error *why)
{
    const struct codec_json_options options = {.arena = arena, .borrow = true};
    struct codec_json_error unused;
    if (!codec_json_read(table, into, payload, &options, why != NULL ? why : &unused))
        return false;
    /* codec_json_read also accepts null, which has no brace. */
    return memchr(payload.ptr, '{', payload.len) != NULL;
}

enum codec_js_rc codec_js_pub_ack_read(slice payload, struct codec_js_pub_ack *ack, struct codec_arena *arena,
                                       struct codec_json_error *why)
{
    struct read_ack r = {.has_seq = false};
    if (!read_reply(&ack_table, &r, payload, arena, why) ||
        !(r.ack.has_error || (r.ack.stream.len > 0 && r.has_seq))) {
        *ack = (struct codec_js_pub_ack){.seq = 0};
        return CODEC_JS_INVALID;
    }
    *ack = r.ack;
    return ack->has_error ? CODEC_JS_ERROR : CODEC_JS_OK;
}

enum codec_js_rc codec_js_response_read(slice payload, struct codec_js_response *response,
                                        struct codec_arena *arena, struct codec_json_error *why)
{
    *response = (struct codec_js_response){.has_error = false};
    if (!read_reply(&response_table, response, payload, arena, why)) {
        *response = (struct codec_js_response){.has_error = false};
        return CODEC_JS_INVALID;
    }
    return response->has_error ? CODEC_JS_ERROR : CODEC_JS_OK;
}
