/* The replies and copies for the MQTT publishers whose messages any stream captures. */
#include "jetstream/stream/mqtt.h"

#include "codec/sink.h"

#define SINCE "Nmqtt-Since"

bool mqtt_write_awaited_refusal(const struct stream *s, slice reply, const struct js_failure *f,
                                struct codec_out *out)
{
    if (f->error != JS_ERR_STREAM_NOT_MATCH || reply.len == 0 ||
        s->view.traits.kind != STREAM_KIND_MQTT_MESSAGES ||
        !slice_starts(reply_prefix_strip(reply), SLICE_LIT("$MQTT.JSA.")))
        return false;
    struct codec_out named = *out;
    codec_out_put(&named, codec_out_slice(&s->ack_head));
    codec_out_put(&named, SLICE_LIT("0,\"error\":"));
    struct codec_json_writer w = codec_json_writer_on(&named);
    js_failure_write(&w, f);
    codec_out_byte(&named, '}');
    if (codec_out_ok(&named))
        *out = named;
    return codec_out_ok(&named);
}

void mqtt_count_refusal(struct stream *s, slice reply, enum js_error error)
{
    if (slice_starts(reply, SLICE_LIT("$MQTT.JSA.")) && !stream_kind_is_mqtt(s->view.traits.kind) &&
        error != JS_ERR_STREAM_DUPLICATE_MESSAGE_CONFLICT)
        s->mqtt_refusals++;
}

/* The reply to a write on one of MQTT's own subjects must come from the publisher's own domain. */
bool mqtt_has_waiting_publisher(const struct incoming *d)
{
    const struct stream_entry *e = d->entry;
    return mqtt_has_qos(d->hdr) &&
           slice_starts(reply_prefix_strip(e->message.reply), SLICE_LIT("$MQTT.JSA.")) && e->batch.len == 0 &&
           !e->more && !e->trace_only && !d->s->config.no_ack &&
           !slice_starts(e->message.subject, SLICE_LIT("$MQTT."));
}

/* The copy has an ID only if it can come again: if the message has one, or mqtt_copies.h covers it. That
 * takes the place of the message's own, which another stream may see too. */
void mqtt_send_copy(struct stream *s, slice to, slice reply, const struct store_msg *m, uint64_t mark,
                    bool is_repeat)
{
    struct codec_out *out = &s->copy_hdr;
    const size_t head = sizeof "NATS/1.0\r\nNmqtt-Pub:1\r\n" - 1;
    uint8_t digits[20];
    out->len = 0;
    codec_out_put(out, SLICE_LIT("$MQTT.msgs."));
    codec_out_put(out, to);
    const size_t subject = out->len;
    codec_out_put(out, slice_first(m->hdr, head));
    bool has_id = s->mqtt_copies.from != 0;
    slice rest = slice_from(m->hdr, head);
    for (const uint8_t *end; rest.len > 2 && (end = memchr(rest.ptr, '\n', rest.len)) != NULL;) {
        const slice line = slice_first(rest, (size_t)(end - rest.ptr) + 1);
        const bool is_id = slice_starts(line, SLICE_LIT("Nats-Msg-Id:"));
        if (!is_id && !slice_starts(line, SLICE_LIT(SINCE ":")))
            codec_out_put(out, line);
        has_id |= is_id;
        rest = slice_from(rest, line.len);
    }
    if (has_id) {
        codec_out_put(out, SLICE_LIT("Nats-Msg-Id:copy-"));
        codec_out_put(out, sink_digits(digits, mqtt_copy_origin(s)));
        codec_out_byte(out, '-');
        codec_out_put(out, sink_digits(digits, m->seq));
        codec_out_put(out, SLICE_LIT("\r\n"));
    }
    if (is_repeat) {
        codec_out_put(out, SLICE_LIT(SINCE ":"));
        codec_out_put(out, sink_digits(digits, (uint64_t)m->ts));
        codec_out_put(out, SLICE_LIT("\r\n"));
    }
    codec_headers_end(out);
    if (!codec_out_ok(out)) /* Without a reply, the message or its copy is repeated. */
        return;
    reply_republish(
        s,
        &(struct stream_message){.subject = slice_first(codec_out_slice(out), subject),
                                 .reply = reply,
                                 .hdr = slice_from(codec_out_slice(out), subject),
                                 .data = s->config.republish.headers_only ? SLICE_EMPTY : m->data},
        mark);
}

int64_t mqtt_copy_repeats_since(slice hdr)
{
    slice digits = SLICE_EMPTY;
    uint64_t since = 0;
    codec_headers_get_unchecked(hdr, SLICE_LIT(SINCE), &digits);
    for (size_t i = 0; i < digits.len; i++)
        since = since * 10 + (uint8_t)(digits.ptr[i] - '0');
    return since <= INT64_MAX ? (int64_t)since : 0;
}

bool mqtt_republish_awaited(const struct incoming *d, slice to, const struct store_msg *m, uint64_t last)
{
    if (!mqtt_has_waiting_publisher(d) || to.ptr[0] == '$')
        return false;
    republish_live(d->s, to, d->entry->message.reply, m, last, reply_mark(d->s));
    mqtt_send_copy(d->s, to, d->entry->message.reply, m, reply_mark(d->s), false);
    return true;
}

bool mqtt_republish_repeat(const struct incoming *d, uint64_t seq)
{
    slice to;
    if (d->s->mappings.republish == NULL || !mqtt_has_waiting_publisher(d) || policy_skips(d) ||
        !republish_to(d->s, d->subject, d->now, &to) || to.ptr[0] == '$')
        return false;
    mqtt_send_copy(d->s, to, d->entry->message.reply,
                   &(struct store_msg){.seq = seq, .hdr = d->hdr, .data = d->data}, reply_mark(d->s), false);
    return true;
}
