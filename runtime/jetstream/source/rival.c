/* Keeps two sites from taking turns at one consumer (`exclusive_copies`).
 *
 * Streams of the same name, account and domain get the same durable consumer on their origin. The origin
 * refuses a request while that consumer has a subscriber. That may be the dead connection of a site that was
 * rebuilt, so a refusal proves nothing. The upstream therefore reads the consumer's info after each one. If
 * later deliveries get acknowledged, a *rival* is alive. The upstream then *yields*: it creates the consumer
 * only if there is none, and never deletes the rival's. The stream's history records that. */
#include "jetstream/source/source_private.h"

#include "jetstream/config/fields.h"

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

struct progress {
    void *memory;
    slice name;
    struct position delivered, ack_floor;
};
static const struct codec_json_field progress_rows[] = {
    FIELD(struct progress, name, CODEC_JSON_T_STRING, KEEP),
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

void rival_on_info(struct upstream *in, const struct sourcing_msg *m, int64_t now)
{
    const struct sourcing *s = in->all;
    struct rival *r = &in->rival;
    struct progress p = {.memory = NULL};
    struct js_failure why = {0};
    upstream_unsubscribe(in, &in->answers);
    if (!js_document_read(&progress_table, &p, m->data, false, &why))
        return;
    bool exists = p.name.len > 0;
    uint64_t delivered = p.delivered.consumer_seq, acked = p.ack_floor.consumer_seq;
    js_document_free(&progress_table, &p);
    if (!exists || r->yields)
        return;
    if (!r->is_watched)
        *r = (struct rival){.is_watched = true,
                            .counts_from = now + (s->config->num_replicas > 1 ? LEADER_OVERLAP : 0),
                            .delivered = UINT64_MAX};
    if (now < r->counts_from)
        return;
    /* The consumer's sequence restarts at 0 whenever its reader attaches again. */
    if (delivered < r->delivered)
        r->delivered = delivered;
    if (acked <= r->delivered)
        return;
    r->yields = in->unrecorded = true;
    upstream_record(in);
    rival_explain(in);
    source_log(s, 2, "JetStream stream '%.*s > %.*s' does not copy '%.*s': %s", (int)s->account.len,
               (const char *)s->account.ptr, (int)s->config->name.len, (const char *)s->config->name.ptr,
               (int)in->config->name.len, (const char *)in->config->name.ptr, in->error.text);
}
