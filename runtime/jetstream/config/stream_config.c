/* The JSON table of a stream's configuration, which drives parsing, writing, copying and comparing.
 * stream_check.c validates it. */
#include "jetstream/config/stream_config.h"
#include "jetstream/config/document.h"
#include "jetstream/config/fields.h"

/* ---- nested objects ---- */

static const struct codec_json_field mapping_rows[] = {
    FIELD(struct subject_mapping, src, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct subject_mapping, dest, CODEC_JSON_T_STRING, KEEP),
};
static const struct codec_json_table mapping_table =
    CODEC_JSON_TABLE("server.SubjectTransformConfig", struct subject_mapping, mapping_rows);

static const struct codec_json_field external_rows[] = {
    FIELD(struct external_stream, api, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct external_stream, deliver, CODEC_JSON_T_STRING, KEEP),
};
static const struct codec_json_table external_table =
    CODEC_JSON_TABLE("server.ExternalStream", struct external_stream, external_rows);

static const struct codec_json_field source_consumer_rows[] = {
    FIELD(struct source_consumer, name, CODEC_JSON_T_STRING, OMIT),
    FIELD(struct source_consumer, deliver_subject, CODEC_JSON_T_STRING, OMIT),
};
static const struct codec_json_table source_consumer_table =
    CODEC_JSON_TABLE("server.StreamConsumerSource", struct source_consumer, source_consumer_rows);

static const struct codec_json_field source_rows[] = {
    FIELD(struct stream_source, name, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct stream_source, opt_start_seq, CODEC_JSON_T_UINT, OMIT),
    FIELD_TIME(struct stream_source, opt_start_time),
    FIELD(struct stream_source, filter_subject, CODEC_JSON_T_STRING, OMIT),
    FIELD_ARRAY(struct stream_source, subject_transforms, OMIT, &mapping_table,
                "[]server.SubjectTransformConfig"),
    FIELD_OBJECT(struct stream_source, external, &external_table),
    FIELD_OBJECT(struct stream_source, consumer, &source_consumer_table),
};
const struct codec_json_table stream_source_table =
    CODEC_JSON_TABLE("server.StreamSource", struct stream_source, source_rows);

static const struct codec_json_field placement_rows[] = {
    FIELD(struct stream_placement, cluster, CODEC_JSON_T_STRING, OMIT),
    FIELD(struct stream_placement, tags, CODEC_JSON_T_STRINGS, OMIT),
    FIELD(struct stream_placement, preferred, CODEC_JSON_T_STRING, OMIT),
};
const struct codec_json_table stream_placement_table =
    CODEC_JSON_TABLE("server.Placement", struct stream_placement, placement_rows);

static const struct codec_json_field republish_rows[] = {
    FIELD(struct stream_republish, src, CODEC_JSON_T_STRING, OMIT),
    FIELD(struct stream_republish, dest, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct stream_republish, headers_only, CODEC_JSON_T_BOOL, OMIT),
};
static const struct codec_json_table republish_table =
    CODEC_JSON_TABLE("server.RePublish", struct stream_republish, republish_rows);

static const struct codec_json_field limit_rows[] = {
    FIELD_DURATION(struct stream_consumer_limits, inactive_threshold, OMIT),
    FIELD(struct stream_consumer_limits, max_ack_pending, CODEC_JSON_T_INT, OMIT),
};
static const struct codec_json_table limits_table =
    CODEC_JSON_TABLE("server.StreamConsumerLimits", struct stream_consumer_limits, limit_rows);

ENUM_WORDS(retention, WORDS_PLAIN, "limits", "interest", "workqueue")
ENUM_WORDS(discard, WORDS_ANY_CASE, "old", "new")
ENUM_WORDS(storage, WORDS_PLAIN, "file", "memory")
ENUM_WORDS(compression, WORDS_UNESCAPED, "none", "s2")
ENUM_WORDS(persist, WORDS_SYNONYM, "default", "async", "")

static void compression_refusal(struct codec_out *out, slice value)
{
    static const struct codec_json_field text = {.type = CODEC_JSON_T_STRING};
    static const struct codec_json_table any = {.name = "string"};
    enum codec_json_event got;
    struct codec_json p;
    struct codec_json_token token;
    codec_json_init(&p, value);
    got = codec_json_next(&p, &token);
    if (got == CODEC_JSON_STRING || got == CODEC_JSON_NULL) {
        codec_out_put(out, SLICE_LIT("unknown compression algorithm"));
        return;
    }
    char sentence[CODEC_JSON_ERROR_MAX];
    const struct codec_json_error error = {
        .kind = CODEC_JSON_E_TYPE, .got = got, .table = &any, .field = &text};
    codec_out_put(out, slice_make(sentence, codec_json_error_text(&error, value, sentence)));
}

/* ---- the configuration ---- */

#define S struct stream_config
static const struct codec_json_field rows[] = {
    FIELD_TIME_FIXED(struct stream_document, created, "Created"),
    FIELD(S, name, CODEC_JSON_T_STRING, KEEP),
    FIELD(S, description, CODEC_JSON_T_STRING, OMIT),
    FIELD(S, subjects, CODEC_JSON_T_STRINGS, OMIT),
    FIELD_ENUM(S, retention, KEEP, retention),
    FIELD(S, max_consumers, CODEC_JSON_T_INT, KEEP),
    FIELD_INT64(S, max_msgs, KEEP),
    FIELD_INT64(S, max_bytes, KEEP),
    FIELD_DURATION(S, max_age, KEEP),
    FIELD_INT64(S, max_msgs_per_subject, KEEP),
    FIELD(S, max_msg_size, CODEC_JSON_T_INT, OMIT),
    FIELD_ENUM(S, discard, KEEP, discard),
    FIELD_ENUM(S, storage, KEEP, storage),
    FIELD(S, num_replicas, CODEC_JSON_T_INT, KEEP),
    FIELD(S, no_ack, CODEC_JSON_T_BOOL, OMIT),
    FIELD_DURATION(S, duplicate_window, OMIT),
    FIELD_OBJECT(S, placement, &stream_placement_table),
    FIELD_OBJECT(S, mirror, &stream_source_table),
    FIELD_ARRAY(S, sources, OMIT, &stream_source_table, "[]*server.StreamSource"),
    FIELD_ENUM_WITH_ERROR(S, compression, KEEP, compression),
    FIELD(S, first_seq, CODEC_JSON_T_UINT, OMIT),
    FIELD_OBJECT(S, subject_transform, &mapping_table),
    FIELD_OBJECT(S, republish, &republish_table),
    FIELD(S, allow_direct, CODEC_JSON_T_BOOL, KEEP),
    FIELD(S, mirror_direct, CODEC_JSON_T_BOOL, KEEP),
    FIELD(S, discard_new_per_subject, CODEC_JSON_T_BOOL, OMIT),
    FIELD(S, sealed, CODEC_JSON_T_BOOL, KEEP),
    FIELD(S, deny_delete, CODEC_JSON_T_BOOL, KEEP),
    FIELD(S, deny_purge, CODEC_JSON_T_BOOL, KEEP),
    FIELD(S, allow_rollup_hdrs, CODEC_JSON_T_BOOL, KEEP),
    FIELD_FIXED(S, consumer_limits, &limits_table),
    FIELD(S, allow_msg_ttl, CODEC_JSON_T_BOOL, KEEP),
    FIELD_DURATION(S, subject_delete_marker_ttl, OMIT),
    FIELD(S, allow_msg_counter, CODEC_JSON_T_BOOL, OMIT),
    FIELD(S, allow_atomic, CODEC_JSON_T_BOOL, OMIT),
    FIELD(S, allow_msg_schedules, CODEC_JSON_T_BOOL, OMIT),
    FIELD_ENUM(S, persist_mode, OMIT, persist),
    FIELD(S, allow_batched, CODEC_JSON_T_BOOL, OMIT),
    FIELD(S, metadata, CODEC_JSON_T_MAP, OMIT),
    FIELD(struct stream_document, pedantic, CODEC_JSON_T_BOOL, OMIT),
};
#undef S
enum { ROWS = countof(rows) };

const struct codec_json_table stream_config_table = {"server.StreamConfig", rows + 1, ROWS - 2,
                                                     sizeof(struct stream_config)};
const struct codec_json_table stream_request_table = {"server.StreamConfigRequest", rows + 1, ROWS - 1,
                                                      sizeof(struct stream_document)};
static const struct codec_json_table meta_table = {"server.FileStreamInfo", rows, ROWS - 1,
                                                   sizeof(struct stream_document)};

bool stream_config_read(slice json, bool strict, struct stream_config *out, struct js_failure *f)
{
    memset(out, 0, sizeof(*out));
    return js_document_read(&stream_config_table, out, json, strict, f);
}

void stream_config_write(struct codec_json_writer *w, const struct stream_config *c)
{
    codec_json_write(w, &stream_config_table, c);
}

bool stream_config_copy(struct stream_config *to, const struct stream_config *from)
{
    return js_document_copy(&stream_config_table, to, from);
}

void stream_config_free(struct stream_config *c)
{
    js_document_free(&stream_config_table, c);
}

bool stream_meta_read(slice json, bool strict, int64_t *created, struct stream_config *out,
                      struct js_failure *f)
{
    struct stream_document d = {.created = js_time_at(STORE_TIME_NONE)};
    bool ok = js_document_read_stored(&meta_table, &d, json, strict, f);
    *out = d.config;
    *created = js_time_ns(d.created);
    return ok;
}

void stream_meta_write(struct codec_out *out, int64_t created, const struct stream_config *c)
{
    struct codec_json_writer w = codec_json_writer_on(out);
    const struct stream_document d = {.config = *c, .created = js_time_at(created)};
    codec_json_write(&w, &meta_table, &d);
}
