/* topic.c: MQTT topics and filters as NATS subjects, and back.
 *
 * The Go server's mapping never puts a single slash before a digit. So an escape, which is a slash and two
 * hexadecimal digits, is reversible, and changes no topic that the Go server can carry. */
#include "codec/mqtt_body.h"
#include "codec/topic_text.h"
#include "codec/utf8.h"
#include "codec/writer_private.h"
#include <midge/topic.h>

static const char hex_digits[] = "0123456789ABCDEF";

/* No subject may contain these bytes. */
static bool is_white(uint8_t b)
{
    return b == ' ' || b == '\t' || b == '\n' || b == '\r' || b == '\f' || b == 0x7f;
}

/* Returns whether the byte is a whole level or token. */
static bool is_whole_token(slice text, size_t at, uint8_t separator)
{
    return (at == 0 || text.ptr[at - 1] == separator) &&
           (at + 1 == text.len || text.ptr[at + 1] == separator);
}

static bool needs_escape(slice topic, size_t at)
{
    uint8_t b = topic.ptr[at];
    if (b != '*' && b != '>')
        return is_white(b);
    return is_whole_token(topic, at, '/');
}

static unsigned hex_value(uint8_t digit)
{
    return digit >= '0' && digit <= '9'   ? digit - 0u - '0'
           : digit >= 'A' && digit <= 'F' ? digit - 0u - 'A' + 10
                                          : 256;
}

/* Returns the byte for which the two digits at the front stand, or 0 when they are no escape. */
static uint8_t escaped_byte(slice digits)
{
    unsigned b = digits.len < 2 ? 0 : hex_value(digits.ptr[0]) << 4 | hex_value(digits.ptr[1]);
    return b < 256 && (is_white((uint8_t)b) || b == '*' || b == '>') ? (uint8_t)b : 0;
}

/* A subject that is written, only counted, or compared with another. */
struct subject_text {
    uint8_t *out;
    slice expected;
    size_t len;
    bool differs;
    uint8_t last;
};

static inline void put(struct subject_text *s, uint8_t byte)
{
    if (s->out != NULL)
        s->out[s->len] = byte;
    else if (s->len >= s->expected.len || s->expected.ptr[s->len] != byte)
        s->differs = true;
    s->len++;
    s->last = byte;
}

/* Writes the dot for a topic's level separator. An empty level next to it is written as a slash. */
static inline void put_separator(struct subject_text *s, slice topic, size_t at)
{
    bool after_empty = at == 0 || s->last == '.';
    if (after_empty)
        put(s, '/');
    put(s, '.');
    if (!after_empty && (at + 1 == topic.len || topic.ptr[at + 1] == '/'))
        put(s, '/');
}

/* Returns false for a topic with a wildcard. */
static inline bool put_subject(struct subject_text *s, slice topic, bool filter)
{
    for (size_t i = 0; i < topic.len; i++) {
        uint8_t b = topic.ptr[i];
        if (b > '>' && b != 0x7f) { /* the common case: letters */
            put(s, b);
        } else if (b == '+' || b == '#') {
            if (!filter)
                return false;
            put(s, b == '+' ? '*' : '>');
        } else if (b == '/') {
            put_separator(s, topic, i);
        } else if (b == '.') {
            put(s, '/');
            put(s, '/');
        } else if (needs_escape(topic, i)) {
            put(s, '/');
            put(s, (uint8_t)hex_digits[b >> 4]);
            put(s, (uint8_t)hex_digits[b & 15]);
        } else {
            put(s, b);
        }
    }
    if (s->last == '.')
        put(s, '/');
    return true;
}

size_t mqtt_subject_of(slice topic, bool filter, uint8_t *out)
{
    struct subject_text s = {.out = out};
    return put_subject(&s, topic, filter) ? s.len : 0;
}

bool mqtt_filter_is_valid(slice filter)
{
    static const char share[] = "$share/";
    if (slice_starts(filter, slice_str(share))) {
        slice rest = slice_from(filter, sizeof share - 1);
        size_t n = 0;
        while (n < rest.len && rest.ptr[n] != '/' && rest.ptr[n] != '+' && rest.ptr[n] != '#')
            n++;
        if (n == 0 || n + 1 >= rest.len || rest.ptr[n] != '/')
            return false;
        filter = slice_from(rest, n + 1);
    }
    for (size_t i = 0; i < filter.len; i++) {
        uint8_t b = filter.ptr[i];
        bool last = i + 1 == filter.len;
        if ((b == '+' || b == '#') &&
            ((i > 0 && filter.ptr[i - 1] != '/') || (!last && (b == '#' || filter.ptr[i + 1] != '/'))))
            return false;
    }
    return true;
}

/* In a filter, the tokens "*" and ">" become wildcards. */
static inline size_t topic_of(slice subject, bool filter, uint8_t *out)
{
    size_t n = 0;
    for (size_t i = 0; i < subject.len; i++) {
        uint8_t b = subject.ptr[i], next = i + 1 < subject.len ? subject.ptr[i + 1] : 0;
        if (b == '.') {
            b = '/';
        } else if (filter && (b == '*' || b == '>') && is_whole_token(subject, i, '.')) {
            b = b == '*' ? '+' : '#';
        } else if (b == '/' && (next == '.' || next == '/')) {
            b = next == '.' ? '/' : '.';
            i++;
        } else if (b == '/') {
            b = escaped_byte(slice_from(subject, i + 1));
            if (b == 0)
                continue;
            i += 2;
        }
        if (out != NULL)
            out[n] = b;
        n++;
    }
    return n;
}

size_t mqtt_topic_of(slice subject, uint8_t *out)
{
    return topic_of(subject, false, out);
}

/* ---- the checked conversions ---- */

static enum codec_refusal check(slice topic, bool filter)
{
    if (topic.len > UINT16_MAX)
        return CODEC_REFUSED_TOO_LONG;
    if (topic.len == 0 || (filter && !mqtt_filter_is_valid(topic)))
        return filter ? CODEC_REFUSED_FILTER : CODEC_REFUSED_TOPIC;
    return codec_mqtt_refusal_of(filter ? codec_mqtt_string_error(topic) : codec_mqtt_topic_error(topic));
}

bool codec_topic_is_valid(slice topic)
{
    return check(topic, false) == CODEC_ACCEPTED;
}

bool codec_topic_filter_is_valid(slice filter)
{
    return check(filter, true) == CODEC_ACCEPTED;
}

bool codec_mqtt_text_is_portable(slice text)
{
    if (text.len > UINT16_MAX)
        return false;
    for (size_t at = 0; at < text.len;) {
        if (text.ptr[at] >= ' ' && text.ptr[at] <= '~') {
            at++;
            continue;
        }
        uint32_t rune;
        size_t n = utf8_decode(slice_from(text, at), &rune); /* 1 for an ASCII control or an invalid byte */
        if (n == 1 || rune <= 0x9f || (rune >= 0xfdd0 && rune <= 0xfdef) || (rune & 0xfffe) == 0xfffe)
            return false;
        at += n;
    }
    return true;
}

static enum codec_refusal to_subject(struct codec_out *out, slice topic, bool filter)
{
    enum codec_refusal why = check(topic, filter);
    if (why != CODEC_ACCEPTED)
        return why;
    size_t start = out->len;
    mqtt_subject_of(topic, filter, codec_out_room(out, mqtt_subject_of(topic, filter, NULL)));
    return writer_finish(out, start, CODEC_ACCEPTED);
}

enum codec_refusal codec_topic_to_subject(struct codec_out *out, slice topic)
{
    return to_subject(out, topic, false);
}

enum codec_refusal codec_topic_filter_to_subject(struct codec_out *out, slice filter)
{
    return to_subject(out, filter, true);
}

/* Converts a subject to a topic, which must convert back to the same subject. Otherwise a stray slash would
 * give a topic a second subject, which the permissions on the first do not cover. */
static enum codec_refusal to_topic(struct codec_out *out, slice subject, bool filter)
{
    size_t start = out->len, len = topic_of(subject, filter, NULL);
    if (len == 0 || len > UINT16_MAX)
        return CODEC_REFUSED_NO_TOPIC;
    uint8_t *at = codec_out_room(out, len);
    if (at == NULL)
        return writer_finish(out, start, CODEC_REFUSED_NO_ROOM);
    slice topic = slice_make(at, topic_of(subject, filter, at));
    struct subject_text back = {.expected = subject};
    bool ok = check(topic, filter) == CODEC_ACCEPTED && put_subject(&back, topic, filter) && !back.differs &&
              back.len == subject.len;
    return writer_finish(out, start, ok ? CODEC_ACCEPTED : CODEC_REFUSED_NO_TOPIC);
}

enum codec_refusal codec_subject_to_topic(struct codec_out *out, slice subject)
{
    return to_topic(out, subject, false);
}

enum codec_refusal codec_subject_to_topic_filter(struct codec_out *out, slice subject)
{
    return to_topic(out, subject, true);
}
