/* hosted_mqtt.h: all that the node does for MQTT. The engine's part is stream/mqtt.h.
 *
 *   hosted_mqtt.c     the queues of the sessions, and the rules of MQTT's other streams
 *   hosted_capture.c  the MQTT messages that any stream captures
 *   hosted_forward.c  the messages of other domains and accounts; forward_topics.c has their subjects here
 *
 * Owner thread: the stream's loop, unless a comment names another.
 *
 * Tests: test_mqtt_quotas, test_mqtt_captures, test_mqtt_forwarding */
#ifndef JETSTREAM_NODE_HOSTED_MQTT_H
#define JETSTREAM_NODE_HOSTED_MQTT_H

#include "base/problem.h"
#include "delivery/mqtt_capture.h"
#include "jetstream/node/hosted/hosted_stream.h"

/* ---- the queues (mqtt_queues/queues.h); for a stream without them, these do nothing and succeed ---- */

/* Call it for a new engine. */
void hosted_queues_open(struct hosted_stream *);
/* Subscribes the stream's queue to the requests while it leads. */
bool hosted_queues_listen(struct hosted_stream *, bool leads, uint32_t tag);
/* Serves a request. Returns false if it must be offered again after a turn. */
bool hosted_queues_take(struct hosted_stream *, const struct internal_msg *, int64_t now);
void hosted_queues_turn(struct hosted_stream *, int64_t now);
/* Returns false if the stream must refuse messages, because the rest of the store is kept for logins. */
bool hosted_queues_admit(struct hosted_stream *);
void hosted_queues_close(struct hosted_stream *);
/* Reports on the queues of MQTT sessions, if the stream has them. */
void hosted_queues_find_problems(const struct hosted_stream *, const struct finding_sink *);

/* ---- ingress, on the publisher's loop; only for a stream of a reserved kind ---- */

/* Returns whether a message with these headers is a QoS 2 message that another domain stages. */
bool hosted_is_staged_elsewhere(const struct hosted_stream *, slice hdr);
/* Returns whether a message for $MQTT_msgs has a Response Topic that no MQTT publisher of this account has
 * chosen. */
bool hosted_mqtt_is_unvouched(const struct hosted_stream *, const struct delivery *, const struct origin *,
                              const struct message *);
/* Appends the headers of such a message with the mark that says so, and returns them. */
slice hosted_mqtt_mark_unvouched(slice hdr, struct byte_buf *out);
extern const size_t hosted_mqtt_mark_size;

/* ---- storing ---- */

/* These do what stream_publish does: in a stream of a reserved kind, and for a message whose reply subject
 * mqtt_capture_read has accepted with this ID. The second may change the publish. */
bool hosted_reserved_publish(struct hosted_stream *, const struct stream_publish *, int64_t now);
bool hosted_capture_publish(struct hosted_stream *, struct stream_publish *, slice id, int64_t now);

/* Does what stream_publish does, with MQTT's rules where they apply. */
static inline bool hosted_mqtt_publish(struct hosted_stream *h, struct stream_publish *p, int64_t now)
{
    slice id;
    if (p->message.hdr.len > 0 && mqtt_capture_read(p->message.reply, &id))
        return hosted_capture_publish(h, p, id, now);
    return stream_kind_is_reserved(h->kind) ? hosted_reserved_publish(h, p, now)
                                            : stream_publish(h->engine, p, now);
}

/* Returns the part of `most` by which the stream may exceed a storage limit that others have reached. That
 * lets MQTT clients log in, and remove retained values; hosted_reserved_publish refuses new values. */
int64_t hosted_mqtt_overdraft(const struct hosted_stream *, int64_t limit, int64_t most);
/* Returns whether the session records, with `bytes` more, are within their overdraft by themselves. They then
 * pass however far the other streams are above the limit, as they can be after it was lowered. */
bool hosted_mqtt_fits_overdraft(const struct hosted_stream *, int64_t bytes, int64_t overdraft);

/* Publishes a stored copy of a message that any stream republishes, if that is an MQTT message. Returns
 * whether something has taken it. */
bool hosted_mqtt_republished(struct hosted_stream *, const struct stream_message *);

#endif
