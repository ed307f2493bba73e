/* writer_mqtt.c: whole MQTT packets, appended to an output. */
#include "codec/mqtt_encode.h"
#include "codec/payload_rules.h"
#include "codec/writer_private.h"
#include <midge/topic.h>

static bool lacks_payload(const struct codec_mqtt_publish *p)
{
    return payload_is_missing(p->payload_complete, p->payload, p->size);
}

/* ---- events ---- */

enum codec_refusal codec_write_mqtt(struct codec_out *out, const struct codec_mqtt_event *event)
{
    if (event->type == CODEC_MQTT_PAYLOAD)
        return CODEC_REFUSED_KIND;
    size_t start = out->len, size = codec_mqtt_encode(event, NULL, 0);
    if (size == 0)
        return codec_mqtt_check(event);
    if (event->type == CODEC_MQTT_PUBLISH && lacks_payload(&event->publish))
        return CODEC_REFUSED_NO_PAYLOAD;
    uint8_t *at = codec_out_room(out, size);
    if (at != NULL)
        codec_mqtt_encode(event, at, size);
    return writer_finish(out, start, CODEC_ACCEPTED);
}

enum codec_refusal codec_write_mqtt_property(struct codec_out *out,
                                             const struct codec_mqtt_property *property)
{
    size_t start = out->len, size = codec_mqtt_property_encode(property, NULL, 0);
    if (size == 0)
        return codec_mqtt_property_check(property);
    uint8_t *at = codec_out_room(out, size);
    if (at != NULL)
        codec_mqtt_property_encode(property, at, size);
    return writer_finish(out, start, CODEC_ACCEPTED);
}

enum codec_refusal codec_write_mqtt_connect(struct codec_out *out, uint8_t version, slice client_id,
                                            slice user, slice password, uint16_t keep_alive)
{
    const struct codec_mqtt_event event = {.type = CODEC_MQTT_CONNECT,
                                           .connect = {.level = version,
                                                       .clean_start = true,
                                                       .keep_alive = keep_alive,
                                                       .client_id = client_id,
                                                       .user_name = user,
                                                       .password = password}};
    return codec_write_mqtt(out, &event);
}

enum codec_refusal codec_write_mqtt_ack(struct codec_out *out, enum codec_mqtt_type type, uint16_t packet_id)
{
    if (type < CODEC_MQTT_PUBACK || type > CODEC_MQTT_PUBCOMP)
        return CODEC_REFUSED_KIND;
    return codec_write_mqtt(
        out, &(struct codec_mqtt_event){.type = type, .version = 4, .ack = {.packet_id = packet_id}});
}

enum codec_refusal codec_write_mqtt_bare(struct codec_out *out, enum codec_mqtt_type type)
{
    if (type < CODEC_MQTT_PINGREQ || type > CODEC_MQTT_DISCONNECT)
        return CODEC_REFUSED_KIND;
    return codec_write_mqtt(out, &(struct codec_mqtt_event){.type = type, .version = 4});
}

/* ---- packets with a list that the caller gives as an array ---- */

static size_t varint_size(size_t value)
{
    struct sink s = {NULL, 0};
    mqtt_put_varint(&s, value);
    return s.len;
}

/* Reserves a packet and writes its fixed header. Returns a sink without memory if there is no room. */
static struct sink begin_packet(struct codec_out *out, unsigned first_byte, size_t length)
{
    struct sink s = {codec_out_room(out, 1 + varint_size(length) + length), 0};
    sink_byte(&s, (uint8_t)first_byte);
    mqtt_put_varint(&s, length);
    return s;
}

/* Returns what the parser says about the PUBLISH that was just written. Only the whole list of properties
 * shows whether one is repeated, or is an alias that stands for an empty topic. */
static enum codec_refusal read_back(const struct sink *packet, uint8_t version)
{
    struct codec_mqtt parser;
    struct codec_mqtt_event event;
    slice in = slice_make(packet->out, packet->len);
    codec_mqtt_init(&parser, CODEC_MQTT_FROM_ANY);
    parser.version = version;
    if (codec_mqtt_next(&parser, &in, &event) == CODEC_EVENT)
        return CODEC_ACCEPTED;
    return codec_mqtt_refusal_of((enum codec_mqtt_error)event.error.kind);
}

/* Writes a PUBLISH of version 5 whose other fields have been checked. */
static enum codec_refusal write_with_properties(struct codec_out *out, const struct codec_mqtt_publish *p,
                                                const struct codec_mqtt_property *properties, size_t count)
{
    uint64_t list = p->properties.len;
    for (size_t i = 0; i < count; i++) {
        size_t size = codec_mqtt_property_encode(&properties[i], NULL, 0);
        if (size == 0)
            return codec_mqtt_property_check(&properties[i]);
        if (mqtt_is_empty_response_topic(&properties[i]))
            return CODEC_REFUSED_TOPIC;
        list += size;
    }
    uint64_t length =
        2 + p->topic.len + (p->qos > 0 ? 2 : 0) + varint_size((size_t)list) + list + p->payload.len;
    if (length > CODEC_MQTT_LENGTH_MAX)
        return CODEC_REFUSED_TOO_LONG;
    size_t start = out->len;
    struct sink s = begin_packet(out, mqtt_publish_byte(p), (size_t)length);
    if (s.out == NULL)
        return writer_finish(out, start, CODEC_REFUSED_NO_ROOM);
    mqtt_put_counted(&s, p->topic);
    if (p->qos > 0)
        mqtt_put_u16(&s, p->packet_id);
    mqtt_put_varint(&s, (size_t)list);
    sink_put(&s, p->properties);
    for (size_t i = 0; i < count; i++)
        s.len += codec_mqtt_property_encode(&properties[i], s.out + s.len, (size_t)list);
    sink_put(&s, p->payload);
    return writer_finish(out, start, read_back(&s, 5));
}

enum codec_refusal codec_write_mqtt_publish(struct codec_out *out, uint8_t version,
                                            const struct codec_mqtt_publish *publish,
                                            const struct codec_mqtt_property *properties, size_t count)
{
    struct codec_mqtt_event event = {.type = CODEC_MQTT_PUBLISH, .version = version, .publish = *publish};
    if (lacks_payload(publish))
        return CODEC_REFUSED_NO_PAYLOAD;
    event.publish.size = 0;
    if (version != 5 || count == 0)
        return codec_write_mqtt(out, &event);
    if (publish->topic.len == 0) /* read_back checks that an alias stands for it */
        event.publish.topic = SLICE_LIT("alias");
    enum codec_refusal why = codec_mqtt_check(&event);
    return why != CODEC_ACCEPTED ? why : write_with_properties(out, publish, properties, count);
}

static enum codec_refusal write_filters(struct codec_out *out, enum codec_mqtt_type type, uint8_t version,
                                        uint16_t packet_id, const struct codec_mqtt_filter *filters,
                                        size_t count)
{
    bool with_options = type == CODEC_MQTT_SUBSCRIBE;
    if (version != 4 && version != 5)
        return CODEC_REFUSED_VERSION;
    if (packet_id == 0 || count == 0)
        return packet_id == 0 ? CODEC_REFUSED_PACKET_ID : CODEC_REFUSED_EMPTY_LIST;
    size_t length = version == 5 ? 3 : 2;
    for (size_t i = 0; i < count; i++) {
        const struct codec_mqtt_filter *f = &filters[i];
        size_t size = codec_mqtt_filter_encode(f, with_options, NULL, 0);
        if (size == 0)
            return codec_mqtt_filter_check(f, with_options);
        if (!codec_topic_filter_is_valid(f->filter) ||
            (with_options && !mqtt_options_valid(mqtt_options_of(f), version)))
            return CODEC_REFUSED_FILTER;
        length += size;
        if (length > CODEC_MQTT_LENGTH_MAX)
            return CODEC_REFUSED_TOO_LONG;
    }
    size_t start = out->len;
    struct sink s = begin_packet(out, (unsigned)type << 4 | 2, length);
    if (s.out == NULL)
        return writer_finish(out, start, CODEC_REFUSED_NO_ROOM);
    mqtt_put_u16(&s, packet_id);
    if (version == 5)
        sink_byte(&s, 0); /* no properties */
    for (size_t i = 0; i < count; i++)
        s.len += codec_mqtt_filter_encode(&filters[i], with_options, s.out + s.len, length);
    return CODEC_ACCEPTED;
}

enum codec_refusal codec_write_mqtt_subscribe(struct codec_out *out, uint8_t version, uint16_t packet_id,
                                              const struct codec_mqtt_filter *filters, size_t count)
{
    return write_filters(out, CODEC_MQTT_SUBSCRIBE, version, packet_id, filters, count);
}

enum codec_refusal codec_write_mqtt_unsubscribe(struct codec_out *out, uint8_t version, uint16_t packet_id,
                                                const struct codec_mqtt_filter *filters, size_t count)
{
    return write_filters(out, CODEC_MQTT_UNSUBSCRIBE, version, packet_id, filters, count);
}
