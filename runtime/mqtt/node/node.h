/* node.h: the MQTT parts of the JetStream node. It implements mqtt_hooks.node (mqtt/hooks.h).
 *
 *   streams.c            the queues of the sessions, and the checks of MQTT's other streams
 *   captured.c           the MQTT messages that any stream captures
 *   forward.c            the messages of other domains and accounts
 *   forward_topics.c     the local subjects and headers of forwarded messages
 *   forward_responses.c  the validation of forwarded service responses
 *
 * Owner thread: the stream's loop. Tests: test_mqtt_quotas, test_mqtt_captures, test_mqtt_forwarding */
#ifndef MQTT_NODE_NODE_H
#define MQTT_NODE_NODE_H

#include "mqtt/hooks.h"

/* Calls stream_publish for a message whose MQTT publisher awaits the PubAck, unless the message is out of
 * order. `id` comes from the reply subject, and may be added as Nats-Msg-Id, which modifies the struct
 * stream_publish. */
bool hosted_store_captured_message(struct hosted_stream *, struct stream_publish *, slice id, int64_t now);

/* ---- hooks ---- */

void hosted_queues_open(struct hosted_stream *);
void hosted_mqtt_close(struct hosted_stream *);
bool hosted_mqtt_update_leader_subscriptions(struct hosted_stream *, bool leads);
bool hosted_mqtt_try_handle_message(struct hosted_stream *, const struct internal_msg *, int64_t now);
void hosted_queues_turn(struct hosted_stream *, int64_t now);
void hosted_queues_find_problems(const struct hosted_stream *, const struct finding_sink *);
enum mqtt_ingress hosted_mqtt_classify_incoming(const struct hosted_stream *, const struct delivery *,
                                                const struct origin *, const struct message *);
slice hosted_mqtt_mark_reply_untrusted(slice hdr, struct byte_buf *out);
bool hosted_mqtt_publish(struct hosted_stream *, struct stream_publish *, int64_t now);
bool hosted_mqtt_store_republished_copy(struct hosted_stream *, const struct stream_message *);
bool hosted_queues_admit(struct hosted_stream *);
int64_t hosted_mqtt_max_bytes_over_quota(const struct hosted_stream *, int64_t bytes, int64_t limit,
                                         int64_t most);

#endif
