/* topic.h: MQTT topics and filters as NATS subjects, and back, as the midge server maps them.
 *
 *     in a topic                     in a subject
 *     "/" between levels             "."
 *     an empty level                 "/"
 *     "."                            "//"
 *     space, tab, LF, FF, CR, DEL    "/20", "/09", "/0A", "/0C", "/0D", "/7F"
 *     a level that is "*" or ">"     "/2A", "/3E"
 *     "+" and "#" in a filter        "*" and ">"
 *
 * nats-server has the same mapping, except that it refuses or misreads the topics of the two rows with
 * digits. The filter "a/#" also matches the topic "a", which "a.>" does not: subscribe to both. A prefix
 * "$share/GROUP/" is mapped like any other levels.
 *
 * Each conversion appends its result to `out` and returns CODEC_ACCEPTED, or leaves out->len as it was and
 * says why. A topic is never longer than its subject. The functions allocate nothing and keep no state. */
#ifndef MIDGE_TOPIC_H
#define MIDGE_TOPIC_H

#include <midge/memory.h>
#include <midge/refusal.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The most bytes that the subject of a topic or filter of n bytes takes. */
#define CODEC_SUBJECT_ROOM(n) (3 * (n) + 2)

/* Returns whether a PUBLISH can have this topic: 1 to 65,535 bytes of UTF-8 without NUL, "+" or "#". */
CODEC_API bool codec_topic_is_valid(codec_slice topic);

/* Returns whether a SUBSCRIBE can have this filter: wildcards are whole levels, "#" is the last level, and a
 * shared filter names its group. Otherwise the rules are those of a topic. */
CODEC_API bool codec_topic_filter_is_valid(codec_slice filter);

/* Returns whether every MQTT receiver must accept this text as a string: at most 65,535 bytes of UTF-8
 * without control characters (U+0000 to U+001F, U+007F to U+009F) and Unicode non-characters. The parser and
 * the writers allow these, except for NUL. A receiver may close the connection for them, and libmosquitto
 * does. So check topics and properties that come from elsewhere. */
CODEC_API bool codec_mqtt_text_is_portable(codec_slice text);

/* Writes the subject of a topic. Every valid topic has one. */
CODEC_API enum codec_refusal codec_topic_to_subject(struct codec_out *out, codec_slice topic);

/* Writes the subject of a filter, with its wildcards. Every valid filter has one. */
CODEC_API enum codec_refusal codec_topic_filter_to_subject(struct codec_out *out, codec_slice filter);

/* Writes the topic of a subject. Returns CODEC_REFUSED_NO_TOPIC unless a valid topic leads back to the same
 * subject: "lang.c++" and "a/b" have none. */
CODEC_API enum codec_refusal codec_subject_to_topic(struct codec_out *out, codec_slice subject);

/* Like codec_subject_to_topic, for the subject of a subscription. Its wildcards become those of a filter. */
CODEC_API enum codec_refusal codec_subject_to_topic_filter(struct codec_out *out, codec_slice subject);

#ifdef __cplusplus
}
#endif

#endif
