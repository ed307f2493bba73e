/* topic.h: MQTT topics and filters as NATS subjects, and back. Pure; any thread.
 * midge/topic.h describes the mapping, and codec/topic_text.h has the conversions.
 *
 * Tests: test_mqtt_topic, test_mqtt_text */
#ifndef MQTT_TOPIC_H
#define MQTT_TOPIC_H

#include "codec/topic_text.h"

/* The most bytes that the subject of a topic of n bytes takes. */
#define MQTT_SUBJECT_ROOM(n) (3 * (n) + 2)

/* Turns the subject of a subscription into its topic filter, in place, and returns the new length. */
size_t mqtt_filter_of(uint8_t *subject, size_t len);

/* Returns whether the topic of this subject is valid in a PUBLISH: a string, not empty, without wildcards. A
 * subject with slashes has a topic only if that topic maps back to the same subject. */
bool mqtt_has_topic(slice subject);

/* Returns whether the text is a valid MQTT string: at most 65,535 bytes of UTF-8 without NUL. */
bool mqtt_is_string(slice text);

/* Returns "foo" for "foo.>", since MQTT's "foo/#" matches "foo" too. Empty: the subject has no such parent.
 */
slice mqtt_parent_of(slice subject);

/* Returns whether the filter begins with a wildcard. Such a filter does not match topics that begin with "$".
 */
bool mqtt_starts_with_wildcard(slice subject);

/* Returns whether the subject belongs to JetStream, whose API reaches every stored message. */
static inline bool mqtt_is_jetstream(slice subject)
{
    return slice_starts(subject, SLICE_LIT("$JS."));
}

/* Returns the group of "$share.GROUP.subject" and leaves the rest in *subject. Empty: it is not shared. */
slice mqtt_take_group(slice *subject);

#endif
