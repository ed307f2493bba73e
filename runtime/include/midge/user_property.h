/* user_property.h: MQTT 5 user properties as NATS headers, and back, as the midge server maps them.
 *
 *     user property                                header line
 *     one that fits a header                       name:value
 *     any other                                    Nmqtt-Property:BASE64(name),BASE64(value)
 *     a name that begins with Nats- or Nmqtt-      the same, whatever the letter case of the name
 *
 * The base64 is the standard one, with padding. The last row keeps a publisher from steering a stream. The
 * server turns most such "Nats-" names back into plain headers for NATS subscribers, so expect both forms.
 * Order and repeated names are kept. The functions allocate nothing and keep no state. */
#ifndef MIDGE_USER_PROPERTY_H
#define MIDGE_USER_PROPERTY_H

#include <midge/memory.h>
#include <midge/mqtt.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Returns whether a header can carry the name and value unchanged: the name is visible ASCII without a colon
 * and is not empty, and the value passes codec_headers_value_is_valid. */
CODEC_API bool codec_user_property_fits_header(codec_slice name, codec_slice value);

/* Appends the header line of a user property, with its CR LF. Every property has one. Call it between
 * codec_headers_begin and codec_headers_end, check codec_out_ok, and give the block to codec_write_pub. */
CODEC_API void codec_user_property_to_header(struct codec_out *out, codec_slice name, codec_slice value);

/* Stores the user property of a header in *property. Returns false for a malformed Nmqtt-Property, and for
 * the other headers that begin with "Nmqtt-", which are no user properties.
 *
 * `room` has value.len bytes. Only an Nmqtt-Property uses it, and the property then points into it. Any other
 * property points to `name` and `value`. A header can have any bytes, so check `text` and `pair` with
 * codec_mqtt_text_is_portable before you send the property. */
CODEC_API bool codec_user_property_from_header(codec_slice name, codec_slice value, uint8_t *room,
                                               struct codec_mqtt_property *property);

#ifdef __cplusplus
}
#endif

#endif
