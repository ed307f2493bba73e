/* Formats the error replies to MQTT publishers, and chooses the duplicate window for their message IDs. */
#include "jetstream/stream/stream_private.h"
#include "mqtt/stream/stream.h"

/* Counts a refused MQTT publish. Returns true if it has written the error reply to `out` itself.
 *
 * It does so when $MQTT_msgs refuses a write that was sent only to get the message stored under its mapped
 * subject (mqtt/publish/held_ack.h). That error begins like a PubAck, because the sender must know which
 * domain has refused the write. If `out` is too small, the error has the usual form. */
bool mqtt_count_and_format_refusal(struct stream *s, slice reply, const struct js_failure *f,
                                   struct codec_out *out)
{
    if (slice_starts(reply, SLICE_LIT("$MQTT.JSA.")) && !stream_kind_is_mqtt(s->view.traits.kind) &&
        f->error != JS_ERR_STREAM_DUPLICATE_MESSAGE_CONFLICT)
        s->mqtt.refusals++;
    if (f->error != JS_ERR_STREAM_NOT_MATCH || s->view.traits.kind != STREAM_KIND_MQTT_MESSAGES ||
        !mqtt_copy_is_confirmed(reply))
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

/* Returns the time in MQTT_SINCE, or 0 if the headers have none. */
static int64_t parse_since_header(slice hdr)
{
    slice digits = SLICE_EMPTY;
    uint64_t since = 0;
    codec_headers_get_unchecked(hdr, SLICE_LIT(MQTT_SINCE), &digits);
    for (size_t i = 0; i < digits.len; i++)
        since = since * 10 + (uint8_t)(digits.ptr[i] - '0');
    return since <= INT64_MAX ? (int64_t)since : 0;
}

/* Returns whether this is the ID of a QoS 2 release, "q2-[DOMAIN.]SEQUENCE-HASH" (mqtt/publish/publish.c).
 * IDs without the hash, from the Go server or release 0.3.0, do not count, because they can be reused. */
static bool is_qos2_release_id(slice id)
{
    const slice prefix = SLICE_LIT("q2-");
    if (!slice_starts(id, prefix))
        return false;
    size_t end = id.len;
    while (end > prefix.len && id.ptr[end - 1] != '-' && id.ptr[end - 1] != '.')
        end--;
    return end > prefix.len && id.ptr[end - 1] == '-';
}

/* Returns for how long $MQTT_msgs detects duplicates of this message ID. The IDs of a released QoS 2 message,
 * of its mapped copy and of the response to a single-response service import never expire, because these can
 * be retried at any time. The ID of a republished message's copy must expire, because it contains a sequence
 * that a restored stream reuses. If such a copy is resent, the window is lengthened by the time since its
 * first attempt (republish.c). */
int64_t mqtt_duplicate_window_for_id(const struct incoming *d, slice id)
{
    const slice mapped = SLICE_LIT("mapped-");
    if (is_qos2_release_id(slice_starts(id, mapped) ? slice_from(id, mapped.len) : id) ||
        slice_starts(id, SLICE_LIT("mqtt-response-")))
        return INT64_MAX;
    const int64_t since = slice_starts(id, SLICE_LIT("copy-")) ? parse_since_header(d->hdr) : 0,
                  age = since > 0 && since < d->ts ? d->ts - since : 0;
    return id_window(d->s) < INT64_MAX - age ? id_window(d->s) + age : INT64_MAX;
}
