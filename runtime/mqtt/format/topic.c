#include "mqtt/format/topic.h"

#include "base/must.h"
#include "codec/utf8.h"

#include <stdlib.h>

bool mqtt_is_string(slice text)
{
    return text.len == 0 ||
           (text.len <= UINT16_MAX && memchr(text.ptr, 0, text.len) == NULL && utf8_valid(text));
}

/* Returns whether the subject's topic maps back to the same subject. If not, the subject is a second spelling
 * of that topic, with a stray slash, and could bypass the permissions for the usual spelling. */
static bool is_canonical(slice subject)
{
    uint8_t small[1024];
    size_t room = subject.len + MQTT_SUBJECT_ROOM(subject.len);
    uint8_t *topic = room <= sizeof small ? small : must_malloc(room);
    uint8_t *back = topic + subject.len;
    size_t len = mqtt_subject_of(slice_make(topic, mqtt_topic_of(subject, topic)), false, back);
    bool same = slice_eq(slice_make(back, len), subject);
    if (topic != small)
        free(topic);
    return same;
}

bool mqtt_has_topic(slice subject)
{
    uint8_t all = 0;
    bool has_slash = false;
    for (size_t i = 0; i < subject.len; i++) {
        uint8_t b = subject.ptr[i];
        if (b == '+' || b == '#' || b == 0)
            return false;
        all |= b;
        has_slash |= b == '/';
    }
    if (subject.len == 0 || (has_slash && !is_canonical(subject)) || (all >= 0x80 && !utf8_valid(subject)))
        return false;
    return subject.len <= UINT16_MAX || mqtt_topic_of(subject, NULL) <= UINT16_MAX;
}

slice mqtt_take_group(slice *subject)
{
    const slice share = SLICE_LIT("$share.");
    if (!slice_starts(*subject, share))
        return SLICE_EMPTY;
    slice rest = slice_from(*subject, share.len);
    const uint8_t *dot = rest.len == 0 ? NULL : memchr(rest.ptr, '.', rest.len);
    if (dot == NULL || dot == rest.ptr)
        return SLICE_EMPTY;
    *subject = slice_from(rest, (size_t)(dot - rest.ptr) + 1);
    return slice_first(rest, (size_t)(dot - rest.ptr));
}

slice mqtt_parent_of(slice subject)
{
    if (subject.len < 3 || memcmp(subject.ptr + subject.len - 2, ".>", 2) != 0)
        return SLICE_EMPTY;
    return slice_first(subject, subject.len - 2);
}

bool mqtt_starts_with_wildcard(slice subject)
{
    return subject.len > 0 && ((subject.len == 1 && (subject.ptr[0] == '>' || subject.ptr[0] == '*')) ||
                               (subject.len > 1 && subject.ptr[0] == '*' && subject.ptr[1] == '.'));
}

size_t mqtt_filter_of(uint8_t *subject, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        bool is_token = (i == 0 || subject[i - 1] == '.') && (i + 1 == len || subject[i + 1] == '.');
        if (is_token && (subject[i] == '*' || subject[i] == '>'))
            subject[i] = subject[i] == '*' ? '+' : '#';
    }
    return mqtt_topic_of(slice_make(subject, len), subject);
}
