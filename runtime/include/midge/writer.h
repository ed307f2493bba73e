/* writer.h: appends a whole NATS or MQTT message to a buffer, with one call.
 *
 *     uint8_t bytes[4096];
 *     struct codec_out out = codec_out_on(bytes, sizeof(bytes));
 *     struct codec_header id = {SLICE_LIT("Nats-Msg-Id"), SLICE_LIT("17")};
 *     enum codec_refusal why = codec_write_publish(&out, SLICE_LIT("orders"), SLICE_EMPTY, &id, 1, body);
 *     if (why != CODEC_ACCEPTED)
 *         return puts(codec_refusal_text(why));
 *     send(fd, out.ptr, out.len, 0);
 *     out.len = 0;
 *
 * Each function appends all of its message and returns CODEC_ACCEPTED, or leaves out->len as it was and says
 * why. So check the result, not codec_out_ok. After CODEC_REFUSED_NO_ROOM, send what the buffer has and call
 * again. If the buffer was empty, the message needs a larger one, or an output with a `grow` function. No
 * argument may point into the output's unused room, or into an output that can grow.
 *
 * An event that has a size but neither a payload nor payload_complete, as after a reader's skip_large, is
 * CODEC_REFUSED_NO_PAYLOAD. PAYLOAD events are refused too. To write a message in parts, use the encoders.
 *
 * The functions allocate nothing and keep no state. They do not know the peer's max_payload. */
#ifndef MIDGE_WRITER_H
#define MIDGE_WRITER_H

#include <midge/memory.h>
#include <midge/refusal.h>

#ifdef __cplusplus
extern "C" {
#endif

/* ------------------------------------------------------------------------------------------ a NATS client */

/* What a client says about itself. Empty members are left out. connect.h has all the options. */
struct codec_login {
    codec_slice name;
    codec_slice user;
    codec_slice password;
    codec_slice token;
    bool no_echo; /* the client does not want its own messages */
};

/* Writes a CONNECT that turns on headers, "no responders" replies and INFO updates, and turns off +OK.
 * `login` may be NULL. Send it after the server's first INFO; the PONG of a following PING confirms the
 * login. */
CODEC_API enum codec_refusal codec_write_connect(struct codec_out *out, const struct codec_login *login);

/* A header of a message. headers.h has the checks of names and values. */
struct codec_header {
    codec_slice name;
    codec_slice value;
};

/* Writes a PUB, or an HPUB if header_count is not 0. `reply` may be empty. Both subjects must pass
 * codec_subject_is_valid, which allows the wildcards that some requests to JetStream have. */
CODEC_API enum codec_refusal codec_write_publish(struct codec_out *out, codec_slice subject,
                                                 codec_slice reply, const struct codec_header *headers,
                                                 size_t header_count, codec_slice body);

/* Writes a SUB. `queue` may be empty. `sid` is a word of your choice, which the messages will carry. */
CODEC_API enum codec_refusal codec_write_subscribe(struct codec_out *out, codec_slice subject,
                                                   codec_slice queue, codec_slice sid);

/* Writes an UNSUB that ends the subscription after `max` messages in all, or at once if that is 0. */
CODEC_API enum codec_refusal codec_write_unsubscribe(struct codec_out *out, codec_slice sid, uint32_t max);

/* Each writes its verb, which is the same in both directions. A client must reply to each PING with a PONG.
 */
CODEC_API enum codec_refusal codec_write_ping(struct codec_out *out);
CODEC_API enum codec_refusal codec_write_pong(struct codec_out *out);

/* ---------------------------------------------------------------------------- any NATS event, for a proxy */

/* Each writes an event by the rules of codec_client_encode, but never a message's line alone. */
CODEC_API enum codec_refusal codec_write_client(struct codec_out *out,
                                                const struct codec_client_event *event);
CODEC_API enum codec_refusal codec_write_server(struct codec_out *out,
                                                const struct codec_server_event *event);

/* Each writes a message with another header block and body. Only the subject, reply and sid are taken from
 * the message; the verb and the sizes follow from the new content. An empty block means no headers. The
 * message's own block is codec_slice_first(payload, hdr_size), and its body is the rest of the payload.
 * A skipped message is refused unless it gets a body that is not empty. */
CODEC_API enum codec_refusal codec_write_pub(struct codec_out *out, const struct codec_client_pub *pub,
                                             codec_slice header_block, codec_slice body);
CODEC_API enum codec_refusal codec_write_msg(struct codec_out *out, const struct codec_server_msg *msg,
                                             codec_slice header_block, codec_slice body);

/* Writes a JSON object, such as the text of a CONNECT or INFO, with one member replaced or added. `value` is
 * JSON text, and an empty one removes the member. Keys match in any letter case, as in a server. All other
 * members keep their text. */
CODEC_API enum codec_refusal codec_write_json_member(struct codec_out *out, codec_slice object,
                                                     codec_slice key, codec_slice value);

/* ---------------------------------------------------------------------------------------------------- MQTT
 */

/* Writes any whole packet by the rules of codec_mqtt_encode.
 *
 * In the functions below, `version` is 4 (for 3.1.1) or 5. */
CODEC_API enum codec_refusal codec_write_mqtt(struct codec_out *out, const struct codec_mqtt_event *event);

/* Writes a CONNECT that asks for a clean session. `user` and `password` may be empty. `keep_alive` is in
 * seconds, and the client must send a packet that often unless it is 0. For a will or a lasting session, give
 * codec_write_mqtt an event. */
CODEC_API enum codec_refusal codec_write_mqtt_connect(struct codec_out *out, uint8_t version,
                                                      codec_slice client_id, codec_slice user,
                                                      codec_slice password, uint16_t keep_alive);

/* Writes a whole PUBLISH, whose size follows from its payload. The `count` properties follow those that it
 * already has; version 4 omits all of them. user_property.h makes the property of a NATS header. */
CODEC_API enum codec_refusal codec_write_mqtt_publish(struct codec_out *out, uint8_t version,
                                                      const struct codec_mqtt_publish *publish,
                                                      const struct codec_mqtt_property *properties,
                                                      size_t count);

/* Each writes a packet with `count` filters, which must pass codec_topic_filter_is_valid. `packet_id` is not
 * 0. A filter needs only `filter`, and for a SUBSCRIBE `qos`. */
CODEC_API enum codec_refusal codec_write_mqtt_subscribe(struct codec_out *out, uint8_t version,
                                                        uint16_t packet_id,
                                                        const struct codec_mqtt_filter *filters,
                                                        size_t count);
CODEC_API enum codec_refusal codec_write_mqtt_unsubscribe(struct codec_out *out, uint8_t version,
                                                          uint16_t packet_id,
                                                          const struct codec_mqtt_filter *filters,
                                                          size_t count);

/* Writes a PUBACK, PUBREC, PUBREL or PUBCOMP that reports success, which is the same in both versions. */
CODEC_API enum codec_refusal codec_write_mqtt_ack(struct codec_out *out, enum codec_mqtt_type type,
                                                  uint16_t packet_id);

/* Writes a PINGREQ, a PINGRESP or a normal DISCONNECT, which are the same in both versions. */
CODEC_API enum codec_refusal codec_write_mqtt_bare(struct codec_out *out, enum codec_mqtt_type type);

/* Appends one property to a list, which can then be the `properties` of any event. */
CODEC_API enum codec_refusal codec_write_mqtt_property(struct codec_out *out,
                                                       const struct codec_mqtt_property *property);

#ifdef __cplusplus
}
#endif

#endif
