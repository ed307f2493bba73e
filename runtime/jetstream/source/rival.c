/* Keeps streams at two sites from repeatedly taking one durable consumer away from each other.
 *
 * Streams of the same name, account and domain get the same consumer on their origin, which refuses to create
 * it again while it has a subscriber. That subscriber may be a dead connection, so the upstream requests the
 * consumer's info after each refusal. A midge origin then sends the subscriber a flow control request. If the
 * subscriber replies, or acknowledges later deliveries, it is a live *rival*. The upstream then *yields*: it
 * creates the consumer only if there is none, and never deletes it. The stream's history records this. */
#include "jetstream/source/source_private.h"

#include "jetstream/config/fields.h"
#include "jetstream/config/metadata.h"
#include "jetstream/config/probe.h"

/* A deposed leader of this very stream may acknowledge deliveries for some seconds. */
#define LEADER_OVERLAP INT64_C(30000000000)

struct position {
    uint64_t consumer_seq;
};
static const struct codec_json_field position_rows[] = {
    FIELD(struct position, consumer_seq, CODEC_JSON_T_UINT, KEEP),
};
static const struct codec_json_table position_table =
    CODEC_JSON_TABLE("server.SequenceInfo", struct position, position_rows);

struct settings {
    struct codec_json_map metadata;
};
static const struct codec_json_field settings_rows[] = {
    FIELD(struct settings, metadata, CODEC_JSON_T_MAP, KEEP),
};
static const struct codec_json_table settings_table =
    CODEC_JSON_TABLE("server.ConsumerConfig", struct settings, settings_rows);

struct progress {
    void *memory;
    slice name;
    uint64_t midge_replies;
    struct settings config;
    struct position delivered, ack_floor;
};
static const struct codec_json_field progress_rows[] = {
    FIELD(struct progress, name, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct progress, midge_replies, CODEC_JSON_T_UINT, KEEP),
    FIELD_FIXED(struct progress, config, &settings_table),
    FIELD_FIXED(struct progress, delivered, &position_table),
    FIELD_FIXED(struct progress, ack_floor, &position_table),
};
static const struct codec_json_table progress_table =
    CODEC_JSON_TABLE("server.JSApiConsumerInfoResponse", struct progress, progress_rows);

void rival_explain(struct upstream *in)
{
    js_fail_text(
        &in->error,
        upstream_is_mirror(in) ? JS_ERR_MIRROR_CONSUMER_SETUP_FAILED : JS_ERR_SOURCE_CONSUMER_SETUP_FAILED,
        "another site with the same stream name, account and domain owns the consumer %.*s. Give this "
        "site a domain of its own, or delete that consumer if the other site is gone for good",
        (int)in->consumer.len, (const char *)in->consumer.ptr);
}

/* Returns true if a deposed leader of this stream may be reading the consumer, so that a rival is reported
 * only after a delay. A clone of this server from a disk image looks the same, and gets that delay too. */
static bool may_old_leader_be_reading(const struct sourcing *s, const struct settings *consumer)
{
    char own[HASH_LEN];
    slice owner = js_metadata_get(&consumer->metadata, OWNER_KEY);
    js_time_identity(stream_created(s->options.stream), own);
    return s->config->num_replicas > 1 && (owner.len == 0 || slice_eq(owner, slice_make(own, sizeof own)));
}

void rival_on_info(struct upstream *in, const struct sourcing_msg *m, int64_t now)
{
    const struct sourcing *s = in->all;
    struct rival *r = &in->rival;
    struct progress p = {.memory = NULL};
    struct js_failure why = {0};
    upstream_unsubscribe(in, &in->answers);
    if (!js_document_read(&progress_table, &p, m->data, false, &why))
        return;
    bool exists = p.name.len > 0, overlaps = may_old_leader_be_reading(s, &p.config);
    uint64_t delivered = p.delivered.consumer_seq, acked = p.ack_floor.consumer_seq,
             replies = p.midge_replies;
    js_document_free(&progress_table, &p);
    if (!exists || r->yields)
        return;
    if (!r->is_watched)
        *r = (struct rival){.is_watched = true,
                            .counts_from = now + (overlaps ? LEADER_OVERLAP : 0),
                            .delivered = UINT64_MAX,
                            .replies = UINT64_MAX};
    if (now < r->counts_from)
        return;
    /* The consumer's sequence restarts at 0 whenever its reader attaches again. */
    if (delivered < r->delivered)
        r->delivered = delivered;
    if (replies < r->replies)
        r->replies = replies;
    /* One new flow control reply may be this stream's own. Only two prove that a stream at another site (a
     * rival) reads from the consumer. */
    if (acked <= r->delivered && replies - r->replies < 2)
        return;
    r->yields = in->unrecorded = true;
    upstream_record(in);
    rival_explain(in);
    source_log(s, 2, "JetStream stream '%.*s > %.*s' does not copy '%.*s': %s", (int)s->account.len,
               (const char *)s->account.ptr, (int)s->config->name.len, (const char *)s->config->name.ptr,
               (int)in->config->name.len, (const char *)in->config->name.ptr, in->error.text);
}
