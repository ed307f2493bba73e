/* mqtt_encode.c: MQTT events as bytes; the inverse of mqtt.c. */
#include "codec/mqtt_encode.h"
#include "codec/payload_rules.h"

static void put_properties(struct sink *s, uint8_t version, slice properties)
{
    if (version == 5) {
        mqtt_put_varint(s, properties.len);
        sink_put(s, properties);
    }
}

/* Flags follow from what is there. */
static uint8_t connect_flags(const struct codec_mqtt_connect *c)
{
    return (uint8_t)((c->clean_start ? 0x02 : 0) | (mqtt_has_will(c) ? 0x04 : 0) | c->will_qos << 3 |
                     (c->will_retain ? 0x20 : 0) | (mqtt_has_password(c) ? 0x40 : 0) |
                     (mqtt_has_user(c) ? 0x80 : 0));
}

static void put_connect(struct sink *s, const struct codec_mqtt_connect *c)
{
    mqtt_put_counted(s, SLICE_LIT("MQTT"));
    sink_byte(s, c->level);
    sink_byte(s, connect_flags(c));
    mqtt_put_u16(s, c->keep_alive);
    put_properties(s, c->level, c->properties);
    mqtt_put_counted(s, c->client_id);
    if (mqtt_has_will(c)) {
        put_properties(s, c->level, c->will_properties);
        mqtt_put_counted(s, c->will_topic);
        mqtt_put_counted(s, c->will_payload);
    }
    if (mqtt_has_user(c))
        mqtt_put_counted(s, c->user_name);
    if (mqtt_has_password(c))
        mqtt_put_counted(s, c->password);
}

/* 5.0 lets a reason of 0 and empty properties be left out from behind. */
static void put_reason(struct sink *s, uint8_t version, uint8_t reason, slice properties)
{
    if (version != 5 || (reason == 0 && properties.len == 0))
        return;
    sink_byte(s, reason);
    if (properties.len > 0)
        put_properties(s, version, properties);
}

static void put_body(struct sink *s, const struct codec_mqtt_event *e)
{
    switch (e->type) {
    case CODEC_MQTT_CONNECT:
        put_connect(s, &e->connect);
        break;
    case CODEC_MQTT_CONNACK:
        sink_byte(s, e->connack.session_present);
        sink_byte(s, e->connack.reason);
        put_properties(s, e->version, e->connack.properties);
        break;
    case CODEC_MQTT_PUBLISH:
        mqtt_put_counted(s, e->publish.topic);
        if (e->publish.qos > 0)
            mqtt_put_u16(s, e->publish.packet_id);
        put_properties(s, e->version, e->publish.properties);
        break;
    case CODEC_MQTT_PUBACK:
    case CODEC_MQTT_PUBREC:
    case CODEC_MQTT_PUBREL:
    case CODEC_MQTT_PUBCOMP:
        mqtt_put_u16(s, e->ack.packet_id);
        put_reason(s, e->version, e->ack.reason, e->ack.properties);
        break;
    case CODEC_MQTT_SUBSCRIBE:
    case CODEC_MQTT_UNSUBSCRIBE:
        mqtt_put_u16(s, e->filters.packet_id);
        put_properties(s, e->version, e->filters.properties);
        sink_put(s, e->filters.filters);
        break;
    case CODEC_MQTT_SUBACK:
    case CODEC_MQTT_UNSUBACK:
        mqtt_put_u16(s, e->codes.packet_id);
        put_properties(s, e->version, e->codes.properties);
        if (e->type == CODEC_MQTT_SUBACK || e->version == 5)
            sink_put(s, e->codes.codes);
        break;
    case CODEC_MQTT_DISCONNECT:
    case CODEC_MQTT_AUTH:
        put_reason(s, e->version, e->reason.reason, e->reason.properties);
        break;
    default: /* PINGREQ, PINGRESP */
        break;
    }
}

static uint8_t first_byte(const struct codec_mqtt_event *e)
{
    if (e->type == CODEC_MQTT_PUBLISH)
        return mqtt_publish_byte(&e->publish);
    bool flagged =
        e->type == CODEC_MQTT_PUBREL || e->type == CODEC_MQTT_SUBSCRIBE || e->type == CODEC_MQTT_UNSUBSCRIBE;
    return (uint8_t)((unsigned)e->type << 4 | (flagged ? 2 : 0));
}

/* Returns the packet's remaining length, or more than the largest if it is too long. */
static uint64_t remaining_length(const struct codec_mqtt_event *e)
{
    struct sink s = {NULL, 0};
    put_body(&s, e);
    return (uint64_t)s.len +
           (e->type == CODEC_MQTT_PUBLISH ? payload_size(e->publish.payload, e->publish.size) : 0);
}

enum codec_refusal codec_mqtt_check(const struct codec_mqtt_event *e)
{
    if (e->type == CODEC_MQTT_PAYLOAD)
        return CODEC_ACCEPTED;
    enum codec_refusal why = codec_mqtt_check_fields(e);
    return why == CODEC_ACCEPTED && remaining_length(e) > CODEC_MQTT_LENGTH_MAX ? CODEC_REFUSED_TOO_LONG
                                                                                : why;
}

static size_t encode_payload(slice payload, uint8_t *out, size_t cap)
{
    if (payload.len > 0 && payload.len <= cap)
        memcpy(out, payload.ptr, payload.len);
    return payload.len;
}

size_t codec_mqtt_encode(const struct codec_mqtt_event *e, uint8_t *out, size_t cap)
{
    if (e->type == CODEC_MQTT_PAYLOAD)
        return encode_payload(e->payload, out, cap);
    if (codec_mqtt_check(e) != CODEC_ACCEPTED)
        return 0;
    size_t length = (size_t)remaining_length(e);
    size_t total = (length < 128 ? 2 : length < 16384 ? 3 : length < 2097152 ? 4 : 5) + length;
    slice payload = e->type == CODEC_MQTT_PUBLISH ? e->publish.payload : SLICE_EMPTY;
    if (e->type == CODEC_MQTT_PUBLISH && payload.len == 0) /* the caller sends the payload */
        total -= e->publish.size;
    if (total > cap)
        return total;
    struct sink s = {out, 0};
    sink_byte(&s, first_byte(e));
    mqtt_put_varint(&s, length);
    put_body(&s, e);
    sink_put(&s, payload);
    return s.len;
}

size_t codec_mqtt_filter_encode(const struct codec_mqtt_filter *f, bool with_options, uint8_t *out,
                                size_t cap)
{
    size_t n = 2 + f->filter.len + (with_options ? 1 : 0);
    if (codec_mqtt_filter_check(f, with_options) != CODEC_ACCEPTED)
        return 0;
    if (n > cap)
        return n;
    struct sink s = {out, 0};
    mqtt_put_counted(&s, f->filter);
    if (with_options)
        sink_byte(&s, mqtt_options_of(f));
    return n;
}
