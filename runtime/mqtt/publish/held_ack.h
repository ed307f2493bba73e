/* held_ack.h: delays the PubAck of a leaf node's write until the relay has stored its mapped copy.
 *
 * The stream replies to this server for the write and for the copy, and this server passes the first reply
 * on. An error for the write is passed on at once. If the copy fails, or a reply takes longer than
 * js_api_timeout, the publisher gets no reply and retries. The copy's message ID prevents a duplicate.
 *
 * Owner thread: the loop of the leaf connection. Tests: test_mqtt_forwarding, test_mqtt_sim */
#ifndef MQTT_HELD_ACK_H
#define MQTT_HELD_ACK_H

#include "mqtt/delivery/edge.h"
#include "mqtt/core/core.h"

/* In a release record (mqtt/upkeep/releases.c), this header says that $MQTT_msgs lacked the message under a
 * mapped subject. If the server beyond the leaf connection maps its topic, it must still store that copy. */
#define MQTT_UNCOPIED "Nmqtt-Uncopied"
/* With this header line, a write only makes a leaf peer store the copy on its mapped subject, which lacks the
 * line. No stream has the name ".", so all refuse the write itself. The peer holds that refusal back until
 * the copy is stored, as it would a PubAck. */
#define MQTT_ONLY_COPY_LINE "Nats-Expected-Stream:.\r\n"

struct held_ack;

/* Delays a write's PubAck until the message is also stored under its mapped subject. The caller must use
 * held->instead as the write's reply subject, and *confirmation (in `room`) as that of the mapped copy.
 * Returns NULL on allocation failure, and after the loop has stopped. The result frees itself. */
struct held_ack *mqtt_delay_puback(struct mqtt_account *, struct net_loop *, struct mqtt_held_ack *held,
                                   char room[MQTT_REPLY_MAX], slice *confirmation);
/* Call it only if the copy is not written after all. Otherwise the held PubAck frees itself. */
void mqtt_held_ack_free(struct held_ack *);

#endif
