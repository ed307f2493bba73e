/* The JSON table of a consumer's configuration. consumer_check.c validates it. */
#include "jetstream/config/consumer_config.h"
#include "jetstream/config/document.h"
#include "jetstream/config/fields.h"

ENUM_WORDS(deliver, WORDS_SYNONYM, "all", "last", "new", "by_start_sequence", "by_start_time",
           "last_per_subject", "undefined")
ENUM_WORDS(ack, WORDS_PLAIN, "none", "all", "explicit", "flow_control")
ENUM_WORDS(replay, WORDS_PLAIN, "instant", "original")
ENUM_WORDS(priority, WORDS_PLAIN, "none", "overflow", "pinned_client", "prioritized")

static void priority_refusal(struct codec_out *out, slice value)
{
    codec_out_put(out, SLICE_LIT("unknown priority policy: "));
    codec_out_put(out, value);
}

/* The contents of meta.inf, in which the configuration follows the creation time and the name. */
struct consumer_document {
    struct consumer_config config;
    struct js_time created;
    slice name;
};

#define C struct consumer_config
static const struct codec_json_field rows[] = {
    FIELD_TIME_FIXED(struct consumer_document, created, "Created"),
    CODEC_JSON_FIELD(struct consumer_document, name, "Name", CODEC_JSON_T_STRING, KEEP),
    FIELD(C, durable_name, CODEC_JSON_T_STRING, OMIT),
    FIELD(C, name, CODEC_JSON_T_STRING, OMIT),
    FIELD(C, description, CODEC_JSON_T_STRING, OMIT),
    FIELD_ENUM(C, deliver_policy, KEEP, deliver),
    FIELD(C, opt_start_seq, CODEC_JSON_T_UINT, OMIT),
    FIELD_TIME(C, opt_start_time),
    FIELD_ENUM(C, ack_policy, KEEP, ack),
    FIELD_DURATION(C, ack_wait, OMIT),
    FIELD(C, max_deliver, CODEC_JSON_T_INT, OMIT),
    FIELD_AS(C, backoff, CODEC_JSON_T_INTS, OMIT, "[]time.Duration"),
    FIELD(C, filter_subject, CODEC_JSON_T_STRING, OMIT),
    FIELD(C, filter_subjects, CODEC_JSON_T_STRINGS, OMIT),
    FIELD_ENUM(C, replay_policy, KEEP, replay),
    FIELD(C, rate_limit_bps, CODEC_JSON_T_UINT, OMIT),
    FIELD(C, sample_freq, CODEC_JSON_T_STRING, OMIT),
    FIELD(C, max_waiting, CODEC_JSON_T_INT, OMIT),
    FIELD(C, max_ack_pending, CODEC_JSON_T_INT, OMIT),
    FIELD(C, flow_control, CODEC_JSON_T_BOOL, OMIT),
    FIELD(C, headers_only, CODEC_JSON_T_BOOL, OMIT),
    FIELD(C, max_batch, CODEC_JSON_T_INT, OMIT),
    FIELD_DURATION(C, max_expires, OMIT),
    FIELD(C, max_bytes, CODEC_JSON_T_INT, OMIT),
    FIELD(C, deliver_subject, CODEC_JSON_T_STRING, OMIT),
    FIELD(C, deliver_group, CODEC_JSON_T_STRING, OMIT),
    FIELD_DURATION(C, idle_heartbeat, OMIT),
    FIELD_DURATION(C, inactive_threshold, OMIT),
    FIELD(C, num_replicas, CODEC_JSON_T_INT, KEEP),
    FIELD(C, mem_storage, CODEC_JSON_T_BOOL, OMIT),
    FIELD(C, direct, CODEC_JSON_T_BOOL, OMIT),
    FIELD(C, sourcing, CODEC_JSON_T_BOOL, OMIT),
    FIELD(C, metadata, CODEC_JSON_T_MAP, OMIT),
    FIELD_TIME(C, pause_until),
    FIELD(C, priority_groups, CODEC_JSON_T_STRINGS, OMIT),
    FIELD_ENUM_WITH_ERROR(C, priority_policy, OMIT, priority),
    FIELD_DURATION(C, priority_timeout, OMIT),
};
#undef C
enum { ROWS = countof(rows) };

const struct codec_json_table consumer_config_table = {"server.ConsumerConfig", rows + 2, ROWS - 2,
                                                       sizeof(struct consumer_config)};
static const struct codec_json_table meta_table = {"server.FileConsumerInfo", rows, ROWS,
                                                   sizeof(struct consumer_document)};

bool consumer_config_read(slice json, bool strict, struct consumer_config *out, struct js_failure *f)
{
    memset(out, 0, sizeof(*out));
    return js_document_read(&consumer_config_table, out, json, strict, f);
}

void consumer_config_write(struct codec_json_writer *w, const struct consumer_config *c)
{
    codec_json_write(w, &consumer_config_table, c);
}

bool consumer_config_copy(struct consumer_config *to, const struct consumer_config *from)
{
    return js_document_copy(&consumer_config_table, to, from);
}

void consumer_config_free(struct consumer_config *c)
{
    js_document_free(&consumer_config_table, c);
}

bool consumer_meta_read(slice json, bool strict, int64_t *created, slice *name, struct consumer_config *out,
                        struct js_failure *f)
{
    struct consumer_document d = {.created = js_time_at(STORE_TIME_NONE)};
    bool ok = js_document_read_stored(&meta_table, &d, json, strict, f);
    *out = d.config;
    *created = js_time_ns(d.created);
    *name = d.name;
    return ok;
}

void consumer_meta_write(struct codec_out *out, int64_t created, slice name, const struct consumer_config *c)
{
    struct codec_json_writer w = codec_json_writer_on(out);
    const struct consumer_document d = {.config = *c, .created = js_time_at(created), .name = name};
    codec_json_write(&w, &meta_table, &d);
}
