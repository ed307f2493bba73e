/* held_ack.h: holds back the PubAck of a leaf node's write until the relay has stored its mapped copy.
 *
 * Both writes reply to this server, which then passes the stream's reply on. An error for the write
 * itself is passed on at once. If the copy fails, or a reply is missing for js_api_timeout, the publisher
 * gets none. It repeats its write, and the copy's message ID keeps that from storing the copy twice.
 *
 * Owner thread: the loop of the leaf connection. Tests: test_mqtt_forwarding, test_mqtt_sim */
#ifndef MQTT_HELD_ACK_H
#define MQTT_HELD_ACK_H

#include "mqtt/delivery/edge.h"
#include "mqtt/core/core.h"

/* In a release record (mqtt/upkeep/releases.c), this header says that no mapped copy was stored. */
#define MQTT_UNCOPIED "Nmqtt-Uncopied"
/* A write with this header line only makes a server store the mapped copy, which lacks the line. Every stream
 * refuses the write itself, and the server holds back that refusal like a PubAck. */
#define MQTT_ONLY_COPY_LINE "Nats-Expected-Stream:.\r\n"

struct held_ack;

/* Sets held->instead, and points *confirmation at the copy's reply subject, which lies in `room`. Returns
 * NULL on allocation failure, and after the loop has stopped. The result frees itself. */
struct held_ack *mqtt_hold_ack(struct mqtt_account *, struct net_loop *, struct mqtt_held_ack *held,
                               char room[MQTT_REPLY_MAX], slice *confirmation);
/* Call it only if the copy is not written after all. Otherwise the held PubAck frees itself. */
void mqtt_held_ack_free(struct held_ack *);

#endif
