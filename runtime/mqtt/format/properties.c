#include "mqtt/format/properties.h"

#include "base/must.h"
#include "delivery/api_guard.h"
#include "mqtt/format/topic.h"
#include "codec/utf8.h"
#include <inttypes.h>
#include <midge/base64.h>
#include <midge/headers.h>
#include <midge/user_property.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#define MS      1000
#define OWN     "Nmqtt-"
#define ESCAPED OWN "Property"

/* ---- text in header lines ---- */

/* Ignores letter case, since some readers of headers do. */
static bool has_prefix(slice name, const char *prefix)
{
    size_t n = strlen(prefix);
    return name.len >= n && strncasecmp((const char *)name.ptr, prefix, n) == 0;
}

static void put_line(struct codec_out *out, slice name, slice value)
{
    codec_out_put(out, name);
    codec_out_byte(out, ':');
    codec_out_put(out, value);
    codec_out_put(out, SLICE_LIT("\r\n"));
}

static void put_base64(struct codec_out *out, const char *prefix, slice bytes)
{
    codec_out_put(out, slice_str(prefix));
    uint8_t *room = codec_out_room(out, codec_base64_size(bytes.len, CODEC_BASE64_STD));
    if (room != NULL)
        codec_base64_encode(bytes, CODEC_BASE64_STD, room);
}

static void put_base64_line(struct codec_out *out, const char *prefix, slice bytes)
{
    put_base64(out, prefix, bytes);
    codec_out_put(out, SLICE_LIT("\r\n"));
}

/* Returns whether the text is free of control characters and Unicode non-characters, for which a receiver may
 * disconnect (MQTT 5, section 1.5.4). A plain NATS header that has them is not passed to MQTT clients. An
 * MQTT client's text that has them travels in a base64 header, and so is passed on. */
static bool has_only_allowed_mqtt_characters(slice text)
{
    for (uint32_t c; text.len > 0;) {
        text = slice_from(text, utf8_decode(text, &c));
        if (c < 0x20 || (c >= 0x7f && c < 0xa0) || (c >= 0xfdd0 && c < 0xfdf0) || (c & 0xfffe) == 0xfffe)
            return false;
    }
    return true;
}

static void put_user_property(struct codec_out *lines, slice name, slice value)
{
    if (has_only_allowed_mqtt_characters(value)) {
        codec_user_property_to_header(lines, name, value);
    } else {
        put_base64(lines, ESCAPED ":", name);
        put_base64_line(lines, ",", value);
    }
}

/* Decodes into `room`, which has text.len + 3 bytes. */
static bool decode(slice text, uint8_t *room, slice *bytes)
{
    size_t n = 0, at;
    bool ok = text.len == 0 || codec_base64_decode(text, CODEC_BASE64_STD, room, &n, &at);
    *bytes = slice_make(room, n);
    return ok;
}

/* Decodes the value of an Nmqtt-Property line. Returns the property's memory for the caller to free, or NULL
 * when the value is malformed or on allocation failure. */
static void *unescape(slice text, struct codec_mqtt_property *p)
{
    uint8_t *room = text.len == 0 ? NULL : malloc(text.len);
    if (room != NULL && codec_user_property_from_header(SLICE_LIT(ESCAPED), text, room, p))
        return room;
    free(room);
    return NULL;
}

/* ---- from MQTT ---- */

static void read_response_topic(slice topic, struct codec_out *lines, struct codec_out *reply)
{
    uint8_t *room = codec_out_room(reply, MQTT_SUBJECT_ROOM(topic.len));
    if (room == NULL)
        return;
    reply->len = mqtt_subject_of(topic, false, room);
    if (reply->len > 0)
        put_line(lines, SLICE_LIT(OWN "Reply"), codec_out_slice(reply));
}

void mqtt_properties_read(slice properties, int64_t now_ms, struct codec_out *lines, struct codec_out *reply)
{
    struct codec_mqtt_property p;
    char text[32];
    while (codec_mqtt_property_next(&properties, &p)) {
        switch (p.id) {
        case CODEC_MQTT_USER_PROPERTY:
            put_user_property(lines, p.text, p.pair);
            break;
        case CODEC_MQTT_CONTENT_TYPE:
            if (codec_headers_value_is_valid(p.text) && has_only_allowed_mqtt_characters(p.text))
                put_line(lines, SLICE_LIT(OWN "Content-Type"), p.text);
            else
                put_base64_line(lines, OWN "Content-Type64:", p.text);
            break;
        case CODEC_MQTT_PAYLOAD_FORMAT:
            put_line(lines, SLICE_LIT(OWN "Format"), p.number == 1 ? SLICE_LIT("1") : SLICE_LIT("0"));
            break;
        case CODEC_MQTT_CORRELATION_DATA:
            put_base64_line(lines, OWN "Correlation:", p.text);
            break;
        case CODEC_MQTT_MESSAGE_EXPIRY:
            if (p.number == 0) /* As in mosquitto, 0 means no expiry. */
                break;
            snprintf(text, sizeof text, "%" PRId64, now_ms + (int64_t)p.number * MS);
            put_line(lines, SLICE_LIT(OWN "Expires"), slice_str(text));
            break;
        case CODEC_MQTT_RESPONSE_TOPIC:
            read_response_topic(p.text, lines, reply);
            break;
        default:
            break;
        }
    }
}

static bool may_expose(slice name, slice value, mqtt_trace_check *may_trace, void *ctx)
{
    if (!has_prefix(name, "Nats-") || !codec_user_property_fits_header(name, value))
        return false;
    if (slice_eq_str(name, "Nats-Trace-Dest"))
        return may_trace(ctx, value);
    return !has_prefix(name, "Nats-Trace-") && !has_prefix(name, "Nats-Request-Info");
}

void mqtt_properties_expose(slice lines, mqtt_trace_check *may_trace, void *ctx, struct codec_out *out)
{
    const uint8_t *end;
    while (lines.len > 0 && (end = memchr(lines.ptr, '\n', lines.len)) != NULL) {
        slice line = slice_first(lines, (size_t)(end - lines.ptr) + 1);
        const slice prefix = SLICE_LIT(ESCAPED ":");
        struct codec_mqtt_property p = {0};
        void *memory = NULL;
        if (slice_starts(line, prefix))
            memory = unescape(slice_from(slice_first(line, line.len - 2), prefix.len), &p);
        if (memory != NULL && may_expose(p.text, p.pair, may_trace, ctx))
            put_line(out, p.text, p.pair);
        else
            codec_out_put(out, line);
        free(memory);
        lines = slice_from(lines, line.len);
    }
}

void mqtt_properties_lines(slice hdr, struct codec_out *lines)
{
    struct codec_headers parser = {.pos = 0};
    struct codec_headers_event e;
    while (codec_headers_next(&parser, &hdr, &e) == CODEC_EVENT && e.kind != CODEC_HEADERS_END) {
        if (e.kind != CODEC_HEADERS_FIELD)
            continue;
        if (!has_prefix(e.name, OWN)) /* earlier versions staged "Nats-" names unescaped */
            codec_user_property_to_header(lines, e.name, e.value);
        else if (!slice_eq_str(e.name, OWN "Pub") && !slice_eq_str(e.name, OWN "Subject") &&
                 !slice_eq_str(e.name, OWN "Mapped") && !slice_eq_str(e.name, OWN "Domain"))
            put_line(lines, e.name, e.value);
    }
}

/* ---- to MQTT ---- */

/* A NATS publisher can write any header, so everything is validated and no property is written twice. */
struct writer {
    struct codec_out *out;
    uint64_t written; /* a bit for each property id */
    int64_t now_ms;
};

void mqtt_property_put(struct codec_out *out, const struct codec_mqtt_property *p)
{
    size_t n = codec_mqtt_property_encode(p, NULL, 0);
    uint8_t *room = n == 0 ? NULL : codec_out_room(out, n);
    if (room != NULL)
        codec_mqtt_property_encode(p, room, n);
}

static void write_once(struct writer *w, uint8_t id, enum codec_mqtt_value kind, slice text, uint32_t number)
{
    const struct codec_mqtt_property p = {.id = id, .value = kind, .text = text, .number = number};
    if ((w->written >> id & 1) || (kind == CODEC_MQTT_STRING && !mqtt_is_string(text)))
        return;
    w->written |= UINT64_C(1) << id;
    mqtt_property_put(w->out, &p);
}

static void write_pair(struct writer *w, slice name, slice value)
{
    const struct codec_mqtt_property p = {
        .id = CODEC_MQTT_USER_PROPERTY, .value = CODEC_MQTT_PAIR, .text = name, .pair = value};
    if (mqtt_is_string(name) && mqtt_is_string(value))
        mqtt_property_put(w->out, &p);
}

static void write_response_topic(struct writer *w, slice subject)
{
    uint8_t *topic = mqtt_has_topic(subject) && !api_guard_is_call(subject) ? must_malloc(subject.len) : NULL;
    if (topic != NULL)
        write_once(w, CODEC_MQTT_RESPONSE_TOPIC, CODEC_MQTT_STRING,
                   slice_make(topic, mqtt_topic_of(subject, topic)), 0);
    free(topic);
}

static void write_decoded(struct writer *w, uint8_t id, enum codec_mqtt_value kind, slice text)
{
    uint8_t *room = malloc(text.len + 3);
    slice bytes;
    if (room != NULL && decode(text, room, &bytes))
        write_once(w, id, kind, bytes, 0);
    free(room);
}

static void write_escaped_pair(struct writer *w, slice text)
{
    struct codec_mqtt_property p;
    void *memory = unescape(text, &p);
    if (memory != NULL)
        write_pair(w, p.text, p.pair);
    free(memory);
}

static int64_t read_number(slice text)
{
    int64_t n = 0;
    for (size_t i = 0; i < text.len && i < 18; i++)
        n = text.ptr[i] >= '0' && text.ptr[i] <= '9' ? n * 10 + text.ptr[i] - '0' : 0;
    return n;
}

int64_t mqtt_expiry_of(slice hdr)
{
    slice value;
    return hdr.len > 0 && codec_headers_get_unchecked(hdr, SLICE_LIT(OWN "Expires"), &value)
               ? read_number(value)
               : 0;
}

bool mqtt_has_expired(slice hdr, int64_t now_ms)
{
    int64_t expiry = mqtt_expiry_of(hdr);
    return expiry != 0 && expiry <= now_ms;
}

/* `name` is what follows "Nmqtt-". */
static void write_nmqtt_property(struct writer *w, slice name, slice value)
{
    if (slice_eq_str(name, "Property")) {
        write_escaped_pair(w, value);
    } else if (slice_eq_str(name, "Content-Type")) {
        if (has_only_allowed_mqtt_characters(value))
            write_once(w, CODEC_MQTT_CONTENT_TYPE, CODEC_MQTT_STRING, value, 0);
    } else if (slice_eq_str(name, "Content-Type64")) {
        write_decoded(w, CODEC_MQTT_CONTENT_TYPE, CODEC_MQTT_STRING, value);
    } else if (slice_eq_str(name, "Correlation")) {
        write_decoded(w, CODEC_MQTT_CORRELATION_DATA, CODEC_MQTT_BINARY, value);
    } else if (slice_eq_str(name, "Format")) {
        write_once(w, CODEC_MQTT_PAYLOAD_FORMAT, CODEC_MQTT_BYTE, SLICE_EMPTY, slice_eq_str(value, "1"));
    } else if (slice_eq_str(name, "Expires")) {
        int64_t left = (read_number(value) - w->now_ms + MS - 1) / MS;
        write_once(w, CODEC_MQTT_MESSAGE_EXPIRY, CODEC_MQTT_U32, SLICE_EMPTY,
                   left < 0            ? 0
                   : left > UINT32_MAX ? UINT32_MAX
                                       : (uint32_t)left);
    }
}

/* Returns true for a header that the server adds to a message in order to store it. */
static bool is_storage_header(slice name)
{
    return slice_eq_str(name, "Nats-Msg-Id") || slice_eq_str(name, "Nats-Request-Info") ||
           slice_eq_str(name, "Nats-Expected-Last-Subject-Sequence");
}

void mqtt_properties_write(slice hdr, slice reply, bool stored, int64_t now_ms, struct codec_out *out)
{
    struct writer w = {.out = out, .now_ms = now_ms};
    struct codec_headers parser = {.pos = 0};
    struct codec_headers_event e;
    slice value;
    if (!has_only_allowed_mqtt_characters(reply))
        reply = SLICE_EMPTY;
    if (reply.len == 0 && hdr.len > 0 && codec_headers_get_unchecked(hdr, SLICE_LIT(OWN "Reply"), &value))
        reply = value;
    write_response_topic(&w, reply);
    while (codec_headers_next(&parser, &hdr, &e) == CODEC_EVENT && e.kind != CODEC_HEADERS_END) {
        if (e.kind != CODEC_HEADERS_FIELD)
            continue;
        if (slice_starts(e.name, SLICE_LIT(OWN)))
            write_nmqtt_property(&w, slice_from(e.name, sizeof OWN - 1), e.value);
        else if ((!stored || !is_storage_header(e.name)) && has_only_allowed_mqtt_characters(e.name) &&
                 has_only_allowed_mqtt_characters(e.value))
            write_pair(&w, e.name, e.value);
    }
}

bool mqtt_property_find(slice properties, uint8_t id, struct codec_mqtt_property *p)
{
    while (codec_mqtt_property_next(&properties, p)) {
        if (p->id == id)
            return true;
    }
    return false;
}
