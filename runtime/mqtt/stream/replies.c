/* Handles the refusals and the repeats of the writes of MQTT's publishers. */
#include "jetstream/stream/stream_private.h"
#include "mqtt/stream/stream.h"

/* An MQTT server waits for its own $MQTT_msgs to refuse a write that only asks for a mapped copy
 * (mqtt/publish/held_ack.h). That refusal begins like a PubAck, so that it names the domain. If `out` is too
 * small for that, the refusal has the usual form. */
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
static int64_t original_time_of(slice hdr)
{
    slice digits = SLICE_EMPTY;
    uint64_t since = 0;
    codec_headers_get_unchecked(hdr, SLICE_LIT(MQTT_SINCE), &digits);
    for (size_t i = 0; i < digits.len; i++)
        since = since * 10 + (uint8_t)(digits.ptr[i] - '0');
    return since <= INT64_MAX ? (int64_t)since : 0;
}

/* Returns whether this is the id of a QoS 2 release, "q2-[DOMAIN.]SEQUENCE-HASH" (mqtt/publish/publish.c).
 * The Go server and release 0.3.0 omit the hash, so their IDs can name another message later. */
static bool is_release_id(slice id)
{
    const slice prefix = SLICE_LIT("q2-");
    if (!slice_starts(id, prefix))
        return false;
    size_t end = id.len;
    while (end > prefix.len && id.ptr[end - 1] != '-' && id.ptr[end - 1] != '.')
        end--;
    return end > prefix.len && id.ptr[end - 1] == '-';
}

/* A mapped copy can be repeated with its PUBREL, and a single response (mqtt/delivery/sealed.h) at any time.
 * A republished copy's ID contains a sequence, which a restored stream reuses. So that ID gets a longer
 * window only in a resent copy, back to the time of the original (republish.c). */
int64_t mqtt_duplicate_window_for_id(const struct incoming *d, slice id)
{
    const slice mapped = SLICE_LIT("mapped-");
    if (is_release_id(slice_starts(id, mapped) ? slice_from(id, mapped.len) : id) ||
        slice_starts(id, SLICE_LIT("mqtt-response-")))
        return INT64_MAX;
    const int64_t since = slice_starts(id, SLICE_LIT("copy-")) ? original_time_of(d->hdr) : 0,
                  age = since > 0 && since < d->ts ? d->ts - since : 0;
    return id_window(d->s) < INT64_MAX - age ? id_window(d->s) + age : INT64_MAX;
}
