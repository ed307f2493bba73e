/* user_property.c: MQTT 5 user properties as NATS headers, and back. */
#include "codec/bytes.h"
#include <midge/base64.h>
#include <midge/headers.h>
#include <midge/user_property.h>

#define ESCAPED_NAME "Nmqtt-Property"

bool codec_user_property_fits_header(slice name, slice value)
{
    for (size_t i = 0; i < name.len; i++) {
        if (name.ptr[i] <= ' ' || name.ptr[i] > '~' || name.ptr[i] == ':')
            return false;
    }
    return name.len > 0 && codec_headers_value_is_valid(value);
}

/* Ignores letter case, since some readers of headers do. */
static bool has_folded_prefix(slice name, slice prefix)
{
    return bytes_equal_folded(slice_first(name, prefix.len), prefix);
}

static void put_encoded(struct codec_out *out, slice bytes)
{
    size_t size = codec_base64_size(bytes.len, CODEC_BASE64_STD);
    uint8_t *at = codec_out_room(out, size);
    if (at != NULL)
        codec_base64_encode(bytes, CODEC_BASE64_STD, at);
}

void codec_user_property_to_header(struct codec_out *out, slice name, slice value)
{
    if (codec_user_property_fits_header(name, value) && !has_folded_prefix(name, SLICE_LIT("nats-")) &&
        !has_folded_prefix(name, SLICE_LIT("nmqtt-"))) {
        codec_out_put(out, name);
        codec_out_byte(out, ':');
        codec_out_put(out, value);
    } else {
        codec_out_put(out, SLICE_LIT(ESCAPED_NAME ":"));
        put_encoded(out, name);
        codec_out_byte(out, ',');
        put_encoded(out, value);
    }
    codec_out_put(out, SLICE_LIT("\r\n"));
}

/* Padded base64 never decodes to more bytes than it has. */
static bool take_decoded(slice text, uint8_t *room, slice *bytes)
{
    size_t error_at;
    *bytes = slice_make(room, 0);
    return codec_base64_decode(text, CODEC_BASE64_STD, room, &bytes->len, &error_at);
}

bool codec_user_property_from_header(slice name, slice value, uint8_t *room, struct codec_mqtt_property *p)
{
    *p = (struct codec_mqtt_property){
        .id = CODEC_MQTT_USER_PROPERTY, .value = CODEC_MQTT_PAIR, .text = name, .pair = value};
    if (!slice_eq_str(name, ESCAPED_NAME))
        return !slice_starts(name, SLICE_LIT("Nmqtt-"));
    const uint8_t *comma = value.len == 0 ? NULL : memchr(value.ptr, ',', value.len);
    if (comma == NULL)
        return false;
    size_t n = (size_t)(comma - value.ptr);
    return take_decoded(slice_first(value, n), room, &p->text) &&
           take_decoded(slice_from(value, n + 1), room + n, &p->pair);
}
