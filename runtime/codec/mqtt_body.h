/* mqtt_body.h: between mqtt.c and its grammars (grammar/mqtt.rl, grammar/mqtt_property.rl). */
#ifndef CODEC_MQTT_BODY_H
#define CODEC_MQTT_BODY_H

#include <midge/refusal.h>

/* Reading the body of one packet: what stands behind its fixed header. CONNECT, CONNACK's flag and the topic
 * of PUBLISH go into the event; what several packets have is left here. */
struct mqtt_reader {
    struct codec_mqtt_event *event; /* type, version, and of PUBLISH qos are set */
    bool accept_v5, accept_legacy;
    bool old_name; /* the protocol name of a CONNECT is MQIsdp */
    slice body;
    uint16_t packet_id;
    uint8_t reason;
    slice properties;
    slice list;                    /* filters, topics or codes */
    struct codec_mqtt_fault fault; /* with an error: field, value, text */
    bool in_property;              /* with an error: `at` is that of a property */
    size_t at;                     /* where in the body the error is, or the end of the body */
};

/* Reads a whole body; of PUBLISH the variable header alone, whose length the caller has found. */
enum codec_mqtt_error codec_mqtt_body_read(struct mqtt_reader *r, slice body);

/* Each returns what the parser says about a string, or about a topic, which may be empty here. */
enum codec_mqtt_error codec_mqtt_string_error(slice text);
enum codec_mqtt_error codec_mqtt_topic_error(slice text);

/* Returns what the parser says about properties that are valid one by one. `fault` gets the details. */
enum codec_mqtt_error codec_mqtt_properties_error(enum codec_mqtt_side side, enum codec_mqtt_type type,
                                                  slice properties, struct codec_mqtt_fault *fault);

/* Returns what the parser says about an event whose fields are valid one by one. */
enum codec_mqtt_error codec_mqtt_packet_error(const struct codec_mqtt_event *e,
                                              struct codec_mqtt_fault *fault);

/* Returns the refusal of an event about whose bytes the parser would report this error. */
enum codec_refusal codec_mqtt_refusal_of(enum codec_mqtt_error error);

/* QoS 0 to 2; 5.0: no local (4), retain as published (8), retain handling 0 to 2 (bits 4 and 5). */
static inline bool mqtt_options_valid(uint8_t options, uint8_t version)
{
    return (options & 3) != 3 &&
           (version == 5 ? (options & 0xc0) == 0 && (options & 0x30) != 0x30 : options <= 2);
}

/* Returns the options that an encoder writes for a filter. */
static inline uint8_t mqtt_options_of(const struct codec_mqtt_filter *f)
{
    return (uint8_t)(f->qos | f->no_local << 2 | f->retain_as_published << 3 | f->retain_handling << 4);
}

/* Which packets a property may stand in: a bit for each type, and one for the will. */
#define MQTT_IN(type) (1u << CODEC_MQTT_##type)
#define MQTT_IN_WILL  1u /* type 0 is no packet */

/* Checks a list of properties of one kind of packet; *at is where a refused one begins. */
enum codec_mqtt_error codec_mqtt_properties_check(slice properties, unsigned where, uint8_t *id, size_t *at);

/* What the value of a property is; 0: its id is not known. */
enum codec_mqtt_value codec_mqtt_property_value(uint8_t id);

/* Reads one property off the front; returns the bytes it takes. 0: *error says why, TRUNCATED when the bytes
 * end. */
size_t codec_mqtt_property_read(slice bytes, struct codec_mqtt_property *property,
                                enum codec_mqtt_error *error);

#endif
