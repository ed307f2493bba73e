/* properties.h: the MQTT 5 properties of a message as NATS header lines, and back. Pure; any thread.
 *
 * | property | header |
 * | user property | its own name, or Nmqtt-Property:<base64 name>,<base64 value> |
 * | response topic | the reply subject, and Nmqtt-Reply |
 * | correlation data | Nmqtt-Correlation, in base64 |
 * | content type | Nmqtt-Content-Type, or Nmqtt-Content-Type64 in base64 |
 * | payload format | Nmqtt-Format |
 * | message expiry | Nmqtt-Expires, in ms of Unix time; none for the interval 0 |
 *
 * The base64 forms carry text that a header line would change, and every user property whose name begins with
 * "Nats-" or "Nmqtt-". The lines are therefore safe to store in the streams that all users of an account
 * share. Only the copy for live subscribers, which the user's own streams capture, gets "Nats-" names back.
 *
 * All outputs must be able to grow; the caller checks codec_out_ok. */
#ifndef MQTT_PROPERTIES_H
#define MQTT_PROPERTIES_H

#include <midge/memory.h>
#include <midge/mqtt.h>

/* Appends the header lines for the properties of a PUBLISH or will. `reply`, empty at first, gets the reply
 * subject. */
void mqtt_properties_read(slice properties, int64_t now_ms, struct codec_out *lines, struct codec_out *reply);

/* Returns whether the publisher may have a message trace sent to this subject. */
typedef bool mqtt_trace_check(void *ctx, slice destination);

/* Appends `lines` in the form for live subscribers: user properties named "Nats-..." become headers again.
 * Those that only a server may write stay escaped, and so does a trace destination that `may_trace` refuses.
 */
void mqtt_properties_expose(slice lines, mqtt_trace_check *may_trace, void *ctx, struct codec_out *out);

/* Appends the properties, without their length, of a message with this header block and reply subject. Text
 * that is not valid in MQTT is left out. `stored`: the message comes from one of MQTT's streams, so its
 * message id is the server's own. */
void mqtt_properties_write(slice hdr, slice reply, bool stored, int64_t now_ms, struct codec_out *out);

/* Appends the lines that mqtt_properties_read made for a QoS 2 message, taken from its staged header block.
 */
void mqtt_properties_lines(slice hdr, struct codec_out *lines);

/* Returns when a message expires, in ms of Unix time; 0: never. */
int64_t mqtt_expiry_of(slice hdr);
/* Returns whether the message has an expiry, and that is not later than `now_ms`. */
bool mqtt_has_expired(slice hdr, int64_t now_ms);

/* Appends one encoded property. */
void mqtt_property_put(struct codec_out *out, const struct codec_mqtt_property *p);

/* Stores the first property with this id in *p, which borrows from `properties`. Returns false if there is
 * none. */
bool mqtt_property_find(slice properties, uint8_t id, struct codec_mqtt_property *p);

#endif
