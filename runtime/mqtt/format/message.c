#include "mqtt/format/message.h"

#include "codec/bytes.h"
#include <midge/headers.h>
#include <midge/json.h>
#include <stdlib.h>

struct mqtt_message *mqtt_message_new(slice subject, slice hdr, slice payload, uint8_t qos)
{
    struct mqtt_message *m = malloc(sizeof *m + subject.len + hdr.len + payload.len);
    if (m == NULL)
        return NULL;
    uint8_t *at = m->bytes;
    atomic_init(&m->refs, 1);
    atomic_init(&m->replaced, false);
    atomic_init(&m->seq, 0);
    m->time = 0;
    m->seen = 0;
    m->qos = qos;
    m->partial = m->is_owed = false;
    m->subject = bytes_keep(&at, subject);
    m->hdr = bytes_keep(&at, hdr);
    m->payload = bytes_keep(&at, payload);
    return m;
}

struct mqtt_message *mqtt_message_ref(struct mqtt_message *m)
{
    atomic_fetch_add_explicit(&m->refs, 1, memory_order_relaxed);
    return m;
}

void mqtt_message_drop(struct mqtt_message *m)
{
    if (m != NULL && atomic_fetch_sub_explicit(&m->refs, 1, memory_order_acq_rel) == 1)
        free(m);
}

uint8_t mqtt_published_qos(slice hdr)
{
    slice value;
    if (hdr.len == 0 || !codec_headers_get_unchecked(hdr, SLICE_LIT("Nmqtt-Pub"), &value) || value.len == 0 ||
        value.ptr[0] < '0' || value.ptr[0] > '9')
        return 0;
    return value.ptr[0] > '2' ? 2 : (uint8_t)(value.ptr[0] - '0');
}

uint8_t mqtt_stored_qos(slice hdr)
{
    return mqtt_published_qos(hdr) == 2 ? 2 : 1;
}

struct mqtt_stamp mqtt_stamp_of(slice hdr)
{
    return mqtt_stamp_from_header(hdr, MQTT_STAMP);
}

struct mqtt_stamp mqtt_stamp_from_header(slice hdr, const char *name)
{
    enum { DOMAIN_HASH = 8 };
    const struct mqtt_stamp none = {.time = 0};
    slice value;
    int64_t time = 0;
    if (!codec_headers_get_unchecked(hdr, slice_str(name), &value) || value.len <= DOMAIN_HASH + 1)
        return none;
    for (size_t i = DOMAIN_HASH + 1; i < value.len; i++) {
        if (value.ptr[i] < '0' || value.ptr[i] > '9' || time >= INT64_MAX / 11)
            return none;
        time = time * 10 + (value.ptr[i] - '0');
    }
    return (struct mqtt_stamp){slice_first(value, DOMAIN_HASH), time};
}

bool mqtt_stamp_is_later(struct mqtt_stamp a, struct mqtt_stamp b)
{
    return a.time != b.time ? a.time > b.time : b.domain.len > 0 && slice_cmp(a.domain, b.domain) > 0;
}

/* A retained message as Go servers before 2.10 store it: JSON, without headers. */
struct old_retained {
    slice msg;
    int64_t flags;
};
static const struct codec_json_field old_fields[] = {
    CODEC_JSON_FIELD(struct old_retained, msg, "msg", CODEC_JSON_T_BYTES, 0),
    CODEC_JSON_FIELD(struct old_retained, flags, "flags", CODEC_JSON_T_INT, 0),
};
static const struct codec_json_table old_table =
    CODEC_JSON_TABLE("server.mqttRetainedMsg", struct old_retained, old_fields);

/* Parses a retained message in the old JSON form and returns its flags, or -1. Replaces `*payload` by the
 * decoded payload, which lies in `*memory`. The caller frees `*memory`. */
static int64_t read_legacy_retained(slice *payload, void **memory)
{
    struct old_retained old = {.flags = -1};
    size_t room = payload->len + 1024;
    struct codec_json_error error;
    *memory = malloc(room);
    struct codec_arena arena = codec_arena_on(*memory, *memory == NULL ? 0 : room);
    const struct codec_json_options options = {.arena = &arena};
    if (!codec_json_read(&old_table, &old, *payload, &options, &error))
        return -1;
    *payload = old.msg;
    return old.flags;
}

/* Returns the PUBLISH flags of a stored retained message, or -1 if it is not a valid one. */
static int flags_of(slice hdrs, slice *payload, void **memory)
{
    slice value;
    int64_t flags = -1;
    if (!codec_headers_get_unchecked(hdrs, SLICE_LIT("Nmqtt-RFlags"), &value)) {
        flags = read_legacy_retained(payload, memory);
    } else if (value.len == 1) {
        uint8_t b = value.ptr[0];
        flags = b >= '0' && b <= '9' ? b - '0' : b >= 'a' && b <= 'e' ? b - 'a' + 10 : -1;
    }
    return flags < 0 || flags > 14 || (flags >> 1 & 3) == 3 ? -1 : (int)flags;
}

struct mqtt_message *mqtt_message_of_retained(slice subject, slice hdr, slice data)
{
    void *memory = NULL;
    int flags = data.len == 0 ? -1 : flags_of(hdr, &data, &memory);
    struct mqtt_message *m =
        flags < 0 ? NULL : mqtt_message_new(subject, hdr, data, (uint8_t)(flags >> 1 & 3));
    free(memory);
    if (m != NULL)
        m->time = mqtt_stamp_of(hdr).time;
    return m;
}
