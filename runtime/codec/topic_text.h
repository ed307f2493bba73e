/* topic_text.h: the unchecked conversions behind midge/topic.h, which the server calls with texts that it has
 * checked. Not installed; pure. */
#ifndef CODEC_TOPIC_TEXT_H
#define CODEC_TOPIC_TEXT_H

#include <midge/slice.h>

/* The static library shows these symbols to the programs that link it, so they carry its prefix. */
#define mqtt_subject_of      codec_mqtt_subject_of
#define mqtt_topic_of        codec_mqtt_topic_of
#define mqtt_filter_is_valid codec_mqtt_filter_is_valid

/* Writes the subject of a topic, or of a filter with its wildcards, and returns its length. Returns 0 for a
 * topic with a wildcard. `out` has room for the subject, or is NULL. */
size_t mqtt_subject_of(slice topic, bool filter, uint8_t *out);

/* Writes the topic of a subject and returns its length. `out` has room for the topic, which is not longer
 * than the subject, or is NULL. It may be the subject's own memory. */
size_t mqtt_topic_of(slice subject, uint8_t *out);

/* Returns whether wildcards are whole levels, "#" is the last level, and a shared filter names its group. */
bool mqtt_filter_is_valid(slice filter);

#endif
