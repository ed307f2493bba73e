#include "mqtt/delivery/capture_request.h"

#include <midge/headers.h>
#include <midge/subject.h>

#define PREFIX SLICE_LIT("$MQTT.JSA.")

enum { KIND_AT = sizeof "$MQTT.JSA.12345678." - 1, ID_AT = KIND_AT + sizeof "C0." - 1 };

bool mqtt_capture_parse_reply_subject(slice reply, slice *id)
{
    if (reply.len <= ID_AT + MQTT_CAPTURE_ID || reply.ptr[KIND_AT] != 'C' || !slice_starts(reply, PREFIX) ||
        reply.ptr[KIND_AT + 1] < MQTT_ATTEMPT_FIRST || reply.ptr[KIND_AT + 1] > MQTT_ATTEMPT_REPEAT)
        return false;
    *id = slice_make(reply.ptr + ID_AT, reply.ptr[ID_AT] == '_' ? 0 : MQTT_CAPTURE_ID);
    return true;
}

/* A NATS client cannot forge a PubAck request. This runs only for a message with the header Nmqtt-Pub and a
 * QoS of 1 or 2, and clients may send that header only on MQTT's own subjects. */
void mqtt_extract_puback_request(struct origin *from, struct message *m, struct mqtt_capture *room)
{
    slice id, topic;
    if (!mqtt_capture_parse_reply_subject(m->reply, &id) || slice_starts(m->subject, SLICE_LIT("$MQTT.")))
        return;
    const uint8_t attempt = m->reply.ptr[KIND_AT + 1];
    *room = (struct mqtt_capture){.reply = m->reply, .is_repeat = attempt == MQTT_ATTEMPT_REPEAT};
    from->capture = room;
    m->reply = m->mapped_reply = SLICE_EMPTY;
    if (attempt == MQTT_ATTEMPT_REQUEST &&
        codec_headers_get_unchecked(m->hdr, SLICE_LIT("Nmqtt-Reply"), &topic) &&
        codec_subject_is_literal(topic))
        m->reply = topic;
}

static bool may_send_puback_request_to(struct delivery *d, const struct origin *from,
                                       const struct delivery_peer *to)
{
    if (from->imported || to->behind != NULL)
        return false;
    return to->kind != DELIVERY_LEAF || from->capture->is_beyond_leaf ||
           d->host->ops[DELIVERY_LEAF]->shares_jetstream(d, to);
}

bool mqtt_send_with_puback_request(struct delivery *d, struct origin *from, struct account *a,
                                   const struct delivery_frame *to, struct message *m)
{
    const struct delivery_ops *ops = d->ops[to->peer->kind];
    if (!may_send_puback_request_to(d, from, to->peer))
        return !from->capture->is_repeat && ops->send(d, from, a, to, m);
    const slice reply = m->reply, mapped_reply = m->mapped_reply;
    m->reply = from->capture->reply;
    m->mapped_reply = SLICE_EMPTY;
    bool sent = ops->send(d, from, a, to, m);
    m->reply = reply;
    m->mapped_reply = mapped_reply;
    return sent;
}
