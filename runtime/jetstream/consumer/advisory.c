/* Advisories and metrics (semantics 13.18). */
#include "jetstream/consumer/consumer_private.h"

#define ADVISORY "$JS.EVENT.ADVISORY.CONSUMER."
#define TYPE     "io.nats.jetstream.advisory.v1."

/* An advisory that is being built: call `begin`, write the members, and call `end`. The longest member is a
 * client's reason to terminate a message. */
struct advisory {
    struct codec_json_writer w;
    struct codec_out out;
    slice subject;
    uint8_t name[REPLY_MAX];
    uint8_t text[4096];
};

/* Starts an advisory with the members that all have in common. Returns false if its subject has no
 * subscriber. */
static bool begin(const struct consumer *c, struct advisory *a, const char *prefix, const char *type,
                  bool account, int64_t now)
{
    uint8_t id[PIN_ID];
    a->out = codec_out_on(a->name, sizeof a->name);
    codec_out_put(&a->out, slice_str(prefix));
    codec_out_put(&a->out, c->stream->config->name);
    codec_out_byte(&a->out, '.');
    codec_out_put(&a->out, name_of(c));
    a->subject = codec_out_slice(&a->out);
    if (!c->sink->interest(c->ctx, a->subject))
        return false;
    random_text(c, id, sizeof id);
    a->out = codec_out_on(a->text, sizeof a->text);
    a->w = codec_json_writer_on(&a->out);
    codec_json_object(&a->w);
    codec_json_put_string(&a->w, "type", slice_str(type));
    codec_json_put_string(&a->w, "id", slice_make(id, sizeof id));
    js_time_put(&a->w, "timestamp", wall_of(c, now));
    if (account)
        codec_json_put_string(&a->w, "account", c->stream->account);
    codec_json_put_string(&a->w, "stream", c->stream->config->name);
    codec_json_put_string(&a->w, "consumer", name_of(c));
    return true;
}

static void put_domain(const struct consumer *c, struct advisory *a)
{
    if (c->stream->domain.len > 0)
        codec_json_put_string(&a->w, "domain", c->stream->domain);
}

static void end(const struct consumer *c, struct advisory *a)
{
    codec_json_object_end(&a->w);
    if (codec_out_ok(&a->out))
        c->sink->advise(c->ctx, a->subject, codec_out_slice(&a->out));
}

static void put_message(struct advisory *a, uint64_t dseq, uint64_t seq, uint64_t count)
{
    codec_json_put_uint(&a->w, "consumer_seq", dseq);
    codec_json_put_uint(&a->w, "stream_seq", seq);
    codec_json_put_uint(&a->w, "deliveries", count);
}

static void advise_action(struct consumer *c, bool created, int64_t now)
{
    struct advisory a;
    const char *prefix = created ? ADVISORY "CREATED." : ADVISORY "DELETED.";
    if (!begin(c, &a, prefix, TYPE "consumer_action", false, now))
        return;
    codec_json_put_string(&a.w, "action", created ? SLICE_LIT("create") : SLICE_LIT("delete"));
    put_domain(c, &a);
    end(c, &a);
}

void consumer_advise_action(struct consumer *c, bool created, int64_t now)
{
    if (!c->config.direct)
        advise_action(c, created, now);
    if (created && consumer_paused(c, now))
        advise_pause(c, now);
}

void advise_nak(struct consumer *c, uint64_t dseq, uint64_t seq, uint64_t count, int64_t now)
{
    struct advisory a;
    if (!begin(c, &a, ADVISORY "MSG_NAKED.", TYPE "nak", false, now))
        return;
    put_message(&a, dseq, seq, count);
    put_domain(c, &a);
    end(c, &a);
}

void advise_terminated(struct consumer *c, uint64_t dseq, uint64_t seq, uint64_t count, slice reason,
                       int64_t now)
{
    struct advisory a;
    if (!begin(c, &a, ADVISORY "MSG_TERMINATED.", TYPE "terminated", false, now))
        return;
    put_message(&a, dseq, seq, count);
    if (reason.len > 0)
        codec_json_put_string(&a.w, "reason", slice_first(reason, 512));
    put_domain(c, &a);
    end(c, &a);
}

void advise_exhausted(struct consumer *c, uint64_t seq, uint64_t count, int64_t now)
{
    struct advisory a;
    if (!begin(c, &a, ADVISORY "MAX_DELIVERIES.", TYPE "max_deliver", false, now))
        return;
    codec_json_put_uint(&a.w, "stream_seq", seq);
    codec_json_put_uint(&a.w, "deliveries", count);
    put_domain(c, &a);
    end(c, &a);
}

void advise_dead_letter_failed(struct consumer *c, uint64_t seq, slice error, uint64_t pending, int64_t now)
{
    struct advisory a;
    if (!begin(c, &a, ADVISORY "DEAD_LETTER_FAILED.", "io.midge.jetstream.advisory.v1.dead_letter_failed",
               false, now))
        return;
    codec_json_put_uint(&a.w, "stream_seq", seq);
    codec_json_put_string(&a.w, "subject", slice_first(c->settings.dead_letter, 256));
    codec_json_put_string(&a.w, "error", error);
    codec_json_put_uint(&a.w, "pending", pending);
    put_domain(c, &a);
    end(c, &a);
}

void advise_acked(struct consumer *c, uint64_t dseq, uint64_t seq, uint64_t count, int64_t took, int64_t now)
{
    struct advisory a;
    if (!begin(c, &a, "$JS.EVENT.METRIC.CONSUMER.ACK.", "io.nats.jetstream.metric.v1.consumer_ack", false,
               now))
        return;
    codec_json_put_uint(&a.w, "consumer_seq", dseq);
    codec_json_put_uint(&a.w, "stream_seq", seq);
    codec_json_put_int(&a.w, "ack_time", took);
    codec_json_put_uint(&a.w, "deliveries", count);
    put_domain(c, &a);
    end(c, &a);
}

void advise_pause(struct consumer *c, int64_t now)
{
    struct advisory a;
    if (!begin(c, &a, ADVISORY "PAUSE.", TYPE "consumer_pause", false, now))
        return;
    codec_json_put_bool(&a.w, "paused", consumer_paused(c, now));
    js_time_put(&a.w, "pause_until", paused_until(c));
    put_domain(c, &a);
    end(c, &a);
}

void advise_pin(struct consumer *c, slice group, const char *reason, int64_t now)
{
    struct advisory a;
    bool pinned = reason == NULL;
    if (!begin(c, &a, pinned ? ADVISORY "PINNED." : ADVISORY "UNPINNED.",
               pinned ? TYPE "consumer_group_pinned" : TYPE "consumer_group_unpinned", true, now))
        return;
    put_domain(c, &a);
    codec_json_put_string(&a.w, "group", group);
    if (pinned)
        codec_json_put_string(&a.w, "pinned_id", slice_make(c->pin, PIN_ID));
    else
        codec_json_put_string(&a.w, "reason", slice_str(reason));
    end(c, &a);
}
