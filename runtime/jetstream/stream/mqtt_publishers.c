/* The replies and copies for the MQTT publishers whose messages any stream captures. */
#include "jetstream/stream/mqtt.h"

#include "codec/sink.h"

void mqtt_count_refusal(struct stream *s, slice reply, enum js_error error)
{
    if (slice_starts(reply, SLICE_LIT("$MQTT.JSA.")) && !stream_kind_is_mqtt(s->view.traits.kind) &&
        error != JS_ERR_STREAM_DUPLICATE_MESSAGE_CONFLICT)
        s->mqtt_refusals++;
}

/* The reply to a write on one of MQTT's own subjects must come from the publisher's own domain. */
static bool has_waiting_publisher(const struct incoming *d)
{
    const struct stream_entry *e = d->entry;
    return (slice_starts(d->hdr, SLICE_LIT("NATS/1.0\r\nNmqtt-Pub:1\r\n")) ||
            slice_starts(d->hdr, SLICE_LIT("NATS/1.0\r\nNmqtt-Pub:2\r\n"))) &&
           slice_starts(reply_prefix_strip(e->message.reply), SLICE_LIT("$MQTT.JSA.")) && e->batch.len == 0 &&
           !e->more && !e->trace_only && !d->s->config.no_ack &&
           !slice_starts(e->message.subject, SLICE_LIT("$MQTT."));
}

/* The copy has an ID if the message has, because only then can it come again. That takes the place of the
 * message's own, which another stream may see too. */
static void send_awaited_copy(const struct incoming *d, slice to, uint64_t seq)
{
    struct stream *s = d->s;
    struct codec_out *out = &s->copy_hdr;
    const size_t head = sizeof "NATS/1.0\r\nNmqtt-Pub:1\r\n" - 1;
    uint8_t digits[20];
    out->len = 0;
    codec_out_put(out, SLICE_LIT("$MQTT.msgs."));
    codec_out_put(out, to);
    const size_t subject = out->len;
    codec_out_put(out, slice_first(d->hdr, head));
    bool has_id = false;
    slice rest = slice_from(d->hdr, head);
    for (const uint8_t *end; rest.len > 2 && (end = memchr(rest.ptr, '\n', rest.len)) != NULL;) {
        const slice line = slice_first(rest, (size_t)(end - rest.ptr) + 1);
        const bool is_id = slice_starts(line, SLICE_LIT("Nats-Msg-Id:"));
        if (!is_id)
            codec_out_put(out, line);
        has_id |= is_id;
        rest = slice_from(rest, line.len);
    }
    if (has_id) {
        codec_out_put(out, SLICE_LIT("Nats-Msg-Id:copy-"));
        codec_out_put(out, sink_digits(digits, hash_bytes(s->config.name, (uint64_t)s->options.created)));
        codec_out_byte(out, '-');
        codec_out_put(out, sink_digits(digits, seq));
        codec_out_put(out, SLICE_LIT("\r\n"));
    }
    codec_headers_end(out);
    if (!codec_out_ok(out)) /* The publisher gets no reply, and repeats its message. */
        return;
    reply_republish(
        s,
        &(struct stream_message){.subject = slice_first(codec_out_slice(out), subject),
                                 .reply = d->entry->message.reply,
                                 .hdr = slice_from(codec_out_slice(out), subject),
                                 .data = s->config.republish.headers_only ? SLICE_EMPTY : d->data},
        reply_mark(s));
}

bool mqtt_republish_awaited(const struct incoming *d, slice to, const struct store_msg *m, uint64_t last)
{
    if (!has_waiting_publisher(d) || to.ptr[0] == '$')
        return false;
    republish_live(d->s, to, d->entry->message.reply, m, last, reply_mark(d->s));
    send_awaited_copy(d, to, m->seq);
    return true;
}

bool mqtt_republish_repeat(const struct incoming *d, uint64_t seq)
{
    slice to;
    if (d->s->mappings.republish == NULL || !has_waiting_publisher(d) || policy_skips(d) ||
        !republish_to(d->s, d->subject, d->now, &to) || to.ptr[0] == '$')
        return false;
    send_awaited_copy(d, to, seq);
    return true;
}
