#include "mqtt/format/fault.h"

#include <midge/quote.h>
#include <stdio.h>

enum { QUOTED_MAX = 200 }; /* bytes of a text that are shown */

void mqtt_quoted(char text[MQTT_FAULT_MAX], const char *before, slice bytes)
{
    uint8_t quoted[4 * QUOTED_MAX + 2];
    struct codec_out out = codec_out_on(quoted, sizeof quoted);
    codec_quote(&out, slice_first(bytes, QUOTED_MAX));
    snprintf(text, MQTT_FAULT_MAX, "%s\"%.*s", before, (int)(out.len > 0 ? out.len - 1 : 0),
             (const char *)quoted + 1);
}

static bool is_ack(enum codec_mqtt_type type)
{
    return type >= CODEC_MQTT_PUBACK && type <= CODEC_MQTT_PUBCOMP;
}

static void bad_text(const struct codec_mqtt_fault *f, const char *what, char text[MQTT_FAULT_MAX])
{
    char before[96];
    snprintf(before, sizeof before, "%s for %s ", what, codec_mqtt_field_name(f->field));
    mqtt_quoted(text, before, f->text);
}

static void truncated(const struct codec_mqtt_fault *f, char text[MQTT_FAULT_MAX])
{
    bool one_byte = f->field == CODEC_MQTT_PROTOCOL_LEVEL || f->field == CODEC_MQTT_CONNECT_FLAGS ||
                    f->field == CODEC_MQTT_OPTIONS;
    snprintf(text, MQTT_FAULT_MAX, "error reading %s: %s", codec_mqtt_field_name(f->field),
             one_byte ? "EOF" : "unexpected EOF");
}

static const char *empty_text(const struct codec_mqtt_fault *f)
{
    return f->field == CODEC_MQTT_WILL_TOPIC     ? "empty Will topic not allowed"
           : f->field == CODEC_MQTT_TOPIC_FILTER ? "topic filter cannot be empty"
                                                 : "topic cannot be empty";
}

static enum mqtt_reason reason_of(const struct codec_mqtt_event *ev)
{
    switch ((enum codec_mqtt_error)ev->error.kind) {
    case CODEC_MQTT_BAD_LEVEL:
        return MQTT_BAD_VERSION;
    case CODEC_MQTT_PACKET_TOO_LONG:
        return MQTT_TOO_LARGE;
    case CODEC_MQTT_WILDCARD_IN_TOPIC:
        return MQTT_BAD_TOPIC;
    case CODEC_MQTT_BAD_UTF8:
    case CODEC_MQTT_NUL_IN_STRING:
        return ev->fault.field == CODEC_MQTT_CLIENT_ID   ? MQTT_BAD_CLIENT_ID
               : ev->fault.field == CODEC_MQTT_USER_NAME ? MQTT_BAD_USER
                                                         : MQTT_MALFORMED;
    case CODEC_MQTT_SECOND_CONNECT:
    case CODEC_MQTT_UNKNOWN_TYPE:
    case CODEC_MQTT_EMPTY_TOPIC:
    case CODEC_MQTT_ZERO_PACKET_ID:
    case CODEC_MQTT_NO_FILTERS:
    case CODEC_MQTT_PROPERTY_NOT_HERE:
    case CODEC_MQTT_PROPERTY_TWICE:
    case CODEC_MQTT_PROPERTY_RANGE:
        return MQTT_PROTOCOL_ERROR;
    /* Reserved bits make the packet malformed. An undefined value is a protocol error. */
    case CODEC_MQTT_BAD_OPTIONS:
        return ev->fault.value & 0xc0 ? MQTT_MALFORMED : MQTT_PROTOCOL_ERROR;
    default:
        return MQTT_MALFORMED;
    }
}

uint8_t mqtt_return_code(enum mqtt_reason reason)
{
    switch (reason) {
    case MQTT_BAD_VERSION:
        return 1;
    case MQTT_BAD_CLIENT_ID:
        return 2;
    case MQTT_UNAVAILABLE:
    case MQTT_BUSY:
        return 3;
    case MQTT_BAD_USER:
        return 4;
    case MQTT_NOT_AUTHORIZED:
        return 5;
    case MQTT_QOS:
        return 0x10; /* The Go server's return code for a will whose QoS it refuses. */
    default:
        return 0;
    }
}

enum mqtt_reason mqtt_fault(const struct codec_mqtt_event *ev, char text[MQTT_FAULT_MAX])
{
    const struct codec_mqtt_fault *f = &ev->fault;
    enum codec_mqtt_error kind = (enum codec_mqtt_error)ev->error.kind;
    unsigned type = (unsigned)f->type << 4;
    size_t room = MQTT_FAULT_MAX;
    switch (kind) {
    case CODEC_MQTT_NOT_CONNECT:
        snprintf(text, room, "the first packet should be a CONNECT (16), got %u", f->value << 4);
        break;
    case CODEC_MQTT_SECOND_CONNECT:
        snprintf(text, room, "received a second CONNECT packet");
        break;
    case CODEC_MQTT_UNKNOWN_TYPE:
        snprintf(text, room, "received unknown packet type %u", f->value);
        break;
    case CODEC_MQTT_BAD_FLAGS:
        snprintf(text, room, "invalid fixed header flags %x for packet type %x", f->value, type);
        break;
    case CODEC_MQTT_BAD_QOS:
        snprintf(text, room, "QoS=3 is invalid in MQTT");
        break;
    case CODEC_MQTT_BAD_VARINT:
        snprintf(text, room, "malformed variable int");
        break;
    case CODEC_MQTT_BAD_LENGTH:
        snprintf(text, room, "invalid remaining length %u for packet type %x", f->value, type);
        break;
    case CODEC_MQTT_TRUNCATED:
        truncated(f, text);
        break;
    case CODEC_MQTT_BAD_UTF8:
        bad_text(f, "invalid utf8", text);
        break;
    case CODEC_MQTT_NUL_IN_STRING:
        bad_text(f, "invalid null character", text);
        break;
    case CODEC_MQTT_EMPTY_TOPIC:
        snprintf(text, room, "%s", empty_text(f));
        break;
    case CODEC_MQTT_WILDCARD_IN_TOPIC:
        mqtt_quoted(text, "wildcards not allowed in publish's topic: ", f->text);
        break;
    case CODEC_MQTT_OLD_PROTOCOL:
        snprintf(text, room, "older protocol \"MQIsdp\" not supported");
        break;
    case CODEC_MQTT_BAD_PROTOCOL:
        mqtt_quoted(text, "expected connect packet with protocol name \"MQTT\", got ", f->text);
        break;
    case CODEC_MQTT_BAD_LEVEL:
        snprintf(text, room, "unacceptable protocol version of %u", f->value);
        break;
    case CODEC_MQTT_RESERVED_FLAG:
        snprintf(text, room, "connect flags reserved bit not set to 0");
        break;
    case CODEC_MQTT_WILL_QOS_NO_WILL:
        snprintf(text, room, "if Will flag is set to 0, Will QoS must be 0 too, got %u", f->value);
        break;
    case CODEC_MQTT_WILL_RETAIN_NO_WILL:
        snprintf(text, room, "if Will flag is set to 0, Will Retain flag must be 0 too");
        break;
    case CODEC_MQTT_BAD_WILL_QOS:
        snprintf(text, room, "if Will flag is set to 1, Will QoS can be 0, 1 or 2, got 3");
        break;
    case CODEC_MQTT_PASSWORD_NO_USER:
        snprintf(text, room, "password flag set but username flag is not");
        break;
    case CODEC_MQTT_ZERO_PACKET_ID:
        snprintf(text, room, "%spacket identifier cannot be 0",
                 is_ack(f->type) || f->type != CODEC_MQTT_PUBLISH ? "" : "with QoS=1, ");
        break;
    case CODEC_MQTT_NO_FILTERS:
        snprintf(text, room, "%s protocol must contain at least 1 topic filter",
                 f->type == CODEC_MQTT_SUBSCRIBE ? "subscribe" : "unsubscribe");
        break;
    case CODEC_MQTT_BAD_OPTIONS:
        snprintf(text, room, "subscribe QoS value must be 0, 1 or 2, got %u", f->value);
        break;
    default:
        snprintf(text, room, "%s", codec_mqtt_error_text(ev->error.kind));
        break;
    }
    return reason_of(ev);
}
