/* mqtt_encode.h: what the MQTT encoders, checks and writers share. Not installed; pure. */
#ifndef CODEC_MQTT_ENCODE_H
#define CODEC_MQTT_ENCODE_H

#include "codec/mqtt_body.h"
#include "codec/sink.h"

/* codec_mqtt_check of a packet, except for its total length. */
enum codec_refusal codec_mqtt_check_fields(const struct codec_mqtt_event *e);

static inline void mqtt_put_u16(struct sink *s, uint16_t v)
{
    sink_byte(s, (uint8_t)(v >> 8));
    sink_byte(s, (uint8_t)v);
}

static inline void mqtt_put_counted(struct sink *s, slice text)
{
    mqtt_put_u16(s, (uint16_t)text.len);
    sink_put(s, text);
}

static inline void mqtt_put_varint(struct sink *s, size_t v)
{
    for (; v > 0x7f; v >>= 7)
        sink_byte(s, (uint8_t)(v | 0x80));
    sink_byte(s, (uint8_t)v);
}

/* Returns the first byte of a PUBLISH. */
static inline uint8_t mqtt_publish_byte(const struct codec_mqtt_publish *p)
{
    return (uint8_t)(CODEC_MQTT_PUBLISH << 4 | p->dup << 3 | p->qos << 1 | p->retain);
}

static inline bool mqtt_is_empty_response_topic(const struct codec_mqtt_property *p)
{
    return p->id == CODEC_MQTT_RESPONSE_TOPIC && p->text.len == 0;
}

/* A field that is not empty counts even if the caller has forgotten its flag. */
static inline bool mqtt_has_will(const struct codec_mqtt_connect *c)
{
    return c->has_will || c->will_topic.len > 0;
}

static inline bool mqtt_has_user(const struct codec_mqtt_connect *c)
{
    return c->has_user || c->user_name.len > 0;
}

static inline bool mqtt_has_password(const struct codec_mqtt_connect *c)
{
    return c->has_password || c->password.len > 0;
}

#endif
