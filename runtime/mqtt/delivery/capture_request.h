/* capture_request.h: passes an MQTT publisher's request for a PubAck to the user stream that listens on the
 * message's subject, and so *captures* it.
 *
 * Within a server the request travels in origin.capture, and the message has the reply subject that its
 * subscribers are to see: its Response Topic, or none. Between servers the request takes the place of that
 * reply subject, so that a stream on a Go server or an earlier release replies to it too:
 *
 *   $MQTT.JSA.<node>.C<attempt>.<ID, or "_">.MS.<struct queue_order>.<token>
 *
 * The request stays in the publisher's account and JetStream domain. The stream's leader gives the message
 * that ID (mqtt/node/captured.c), so a retry is stored once. A retry reaches no ordinary subscriber.
 *
 * All functions run on the publisher's loop, keep nothing, and cannot fail.
 *
 * Tests: test_mqtt_captures, test_mqtt_sim */
#ifndef MQTT_DELIVERY_CAPTURE_REQUEST_H
#define MQTT_DELIVERY_CAPTURE_REQUEST_H

#include "delivery/delivery.h"
#include "mqtt/hooks.h"

enum mqtt_attempt {
    MQTT_ATTEMPT_FIRST = '0',
    MQTT_ATTEMPT_REQUEST = '1', /* a first attempt of a message that has a Response Topic */
    MQTT_ATTEMPT_REPEAT = '2',
};
enum { MQTT_CAPTURE_ID = 16 /* characters */ };

/* Returns whether the reply subject requests the PubAck of an MQTT publish. Sets *id, which may be empty. */
bool mqtt_capture_parse_reply_subject(slice reply, slice *id);

/* Implements mqtt_hooks.delivery.receive (mqtt/hooks.h). */
void mqtt_extract_puback_request(struct origin *from, struct message *m, struct mqtt_capture *room);

/* Sends a message to a peer, with from->capture's PubAck request as reply subject if the peer may get it. */
bool mqtt_send_with_puback_request(struct delivery *d, struct origin *from, struct account *a,
                                   const struct delivery_frame *to, struct message *m);

#endif
