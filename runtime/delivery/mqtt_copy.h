/* mqtt_copy.h: tracks whether a live message also has a stored copy for MQTT sessions.
 *
 * An MQTT message of QoS 1 or 2 is published twice: on its subject, and below "$MQTT.msgs.". A subscription
 * of QoS 1 or 2 skips the first and waits for the second. NATS clients pass the first on with its headers but
 * without the second, and then it must not be skipped. So do imports and mappings until the second is
 * forwarded (mqtt_forward.h).
 *
 * Within a server, origin.mqtt_copy tells which case it is. Between servers, a message has a stored copy if
 * its headers begin exactly as servers write them. Otherwise the sender inserts a space after the colon,
 * which leaves the header's value unchanged.
 *
 * All functions run on the publisher's loop, online, and keep nothing. */
#ifndef DELIVERY_MQTT_COPY_H
#define DELIVERY_MQTT_COPY_H

#include "account/reply_prefix.h"
#include "delivery/mqtt_capture.h"

#define MQTT_COPY_HEAD SLICE_LIT("NATS/1.0\r\nNmqtt-Pub:")

/* Returns whether another server would conclude from these headers that there is a stored copy. */
static inline bool mqtt_copy_is_announced(slice hdr)
{
    size_t at = MQTT_COPY_HEAD.len;
    return hdr.len > at && (hdr.ptr[at] == '1' || hdr.ptr[at] == '2') && slice_starts(hdr, MQTT_COPY_HEAD);
}

/* Returns whether the reply subject is that of an MQTT publisher which waits for a stream's PubAck. All
 * subscribers see it on the `confirmed_subjects`, but it is no Response Topic. */
static inline bool mqtt_copy_is_confirmed(slice reply)
{
    return reply.len > 0 && slice_starts(reply_prefix_strip(reply), SLICE_LIT("$MQTT.JSA."));
}

static inline bool mqtt_copy_exists(const struct origin *from, const struct message *m)
{
    return mqtt_copy_is_announced(m->hdr) &&
           (from->mqtt_copy == MQTT_COPY_STORED ||
            (from->mqtt_copy == MQTT_COPY_DEFAULT && from->from >= FROM_ROUTE));
}

/* A stream import, service import or mapping has turned the subject `before` into `after`. These return
 * whether the account's configuration also takes the stored copy there. */
bool mqtt_copy_follows_stream(const struct share *importer, const struct account *exporter, slice before,
                              slice after);
bool mqtt_copy_follows_service(const struct share *importer, const struct share *exporter, slice before,
                               slice after);
bool mqtt_copy_follows_mapping(const struct share *share, slice before, slice after);

/* The slow path of mqtt_copy_send. */
bool mqtt_copy_send_unannounced(struct delivery *d, struct origin *from, struct account *a,
                                const struct delivery_frame *to, struct message *m);

/* Calls the peer's `send`, with headers that announce a stored copy only if there is one. Returns false if
 * the peer did not accept the frame, or on allocation failure. */
static inline bool mqtt_copy_send(struct delivery *d, struct origin *from, struct account *a,
                                  const struct delivery_frame *to, struct message *m)
{
    if (mqtt_copy_is_announced(m->hdr) && !mqtt_copy_exists(from, m))
        return mqtt_copy_send_unannounced(d, from, a, to, m);
    if (from->capture != NULL)
        return mqtt_capture_send(d, from, a, to, m);
    return d->ops[to->peer->kind]->send(d, from, a, to, m);
}

#endif
