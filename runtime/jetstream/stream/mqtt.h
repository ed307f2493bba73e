/* mqtt.h: all that the stream engine does for MQTT. The node's part is node/hosted/hosted_mqtt.h.
 *
 * Owner thread: the stream's. Tests: test_mqtt_quotas, test_mqtt_forwarding, test_mqtt_captures */
#ifndef JETSTREAM_STREAM_MQTT_H
#define JETSTREAM_STREAM_MQTT_H

#include "account/reply_prefix.h"
#include "jetstream/stream/stream_private.h"

#include <midge/headers.h>

/* ---- mqtt_drain.c ----
 *
 * The writes by which MQTT clients empty a store pass the storage limits, however far the
 * account or the server is above them. Refusing them would keep the store full.
 *
 * | write | bound |
 * | a session record that replaces one; the removal of a retained value | They do not enlarge their stream by
 *   more than STREAM_OVERDRAFT, counted from the first one that this replica has let pass a limit. |
 * | the copy of an unacknowledged message whose consumer is to be deleted | The same. |
 * | a PUBREL of a session with consumers | $MQTT_out stays within 1 MiB. |
 *
 * New session records have an overdraft instead (hosted_mqtt_overdraft). */

/* Returns true if the message may be stored although a storage limit has refused it. */
bool mqtt_drain_admits(const struct incoming *);
/* Returns whether the message may take a part of the space that a full disk keeps for acks and deletions. New
 * session records may too, while their stream is within STREAM_OVERDRAFT. */
bool mqtt_drain_may_use_headroom(const struct incoming *);
/* Resets the measure of the stream's growth if the server has room again. Call it after a reservation in the
 * account's quota has succeeded. */
void mqtt_drain_note_room(struct stream *);

/* ---- mqtt_publishers.c ---- */

/* Returns the message without its reply subject if that is an MQTT 5 response topic, which is for the
 * responder alone. */
static inline struct stream_message mqtt_without_response_topic(struct stream_message m)
{
    slice topic;
    if (slice_starts(m.hdr, SLICE_LIT("NATS/1.0\r\nNmqtt-Pub:")) &&
        codec_headers_get_unchecked(m.hdr, SLICE_LIT("Nmqtt-Reply"), &topic) &&
        slice_eq(reply_prefix_strip(m.reply), topic))
        m.reply = SLICE_EMPTY;
    return m;
}

/* Counts an error reply to an MQTT publisher whose message this stream has captured (service.h). */
void mqtt_count_refusal(struct stream *, slice reply, enum js_error);
/* An MQTT server waits for its own store to refuse a write that only asks for a mapped copy
 * (mqtt/publish/held_ack.h). That refusal begins like a PubAck, so that it names the domain. Returns false,
 * with `out` empty, for any other refusal and if the domain does not fit. */
bool mqtt_write_awaited_refusal(const struct stream *, slice reply, const struct js_failure *,
                                struct codec_out *out);

/* An MQTT publisher's acknowledgement also covers the message that a stream republishes.
 *
 * Such a message needs a copy in $MQTT_msgs. So the stream sends no PubAck. It gives the sink's `republish`
 * that copy, on its stored subject and with the publisher's reply subject, and $MQTT_msgs replies in its
 * place. The live message comes first, and has that reply subject only to tell the sink of the copy. Without
 * a reply the publisher repeats its message, so a duplicate yields the copy again, with the same ID. */

static inline bool mqtt_has_qos(slice hdr)
{
    return slice_starts(hdr, SLICE_LIT("NATS/1.0\r\nNmqtt-Pub:1\r\n")) ||
           slice_starts(hdr, SLICE_LIT("NATS/1.0\r\nNmqtt-Pub:2\r\n"));
}
/* Returns the number that names the stream in the IDs of its copies. */
static inline uint64_t mqtt_copy_origin(const struct stream *s)
{
    return hash_bytes(s->config.name, (uint64_t)s->options.created);
}
/* Returns whether an MQTT publisher waits for this stream's PubAck of the message. */
bool mqtt_has_waiting_publisher(const struct incoming *);
/* Gives the sink the copy of `m`, which must have a QoS and is republished to `to`, once `mark` is durable.
 * With `is_repeat` the copy names the time of `m`, since when $MQTT_msgs may have it already. */
void mqtt_send_copy(struct stream *, slice to, slice reply, const struct store_msg *m, uint64_t mark,
                    bool is_repeat);
/* Returns that time, or 0 if the headers have none. */
int64_t mqtt_copy_repeats_since(slice hdr);
/* Republishes the new message `m` to `to` in that way. Returns false, and does nothing, if no MQTT publisher
 * waits for it. */
bool mqtt_republish_awaited(const struct incoming *, slice to, const struct store_msg *m, uint64_t last);
/* Sends the copy again for a duplicate of the message `seq`. Returns false if it is to get a PubAck. */
bool mqtt_republish_repeat(const struct incoming *, uint64_t seq);

#endif
