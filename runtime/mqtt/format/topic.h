/* topic.h: MQTT topics and filters as NATS subjects, and back. Pure; any thread.
 * midge/topic.h describes the mapping, and codec/topic_text.h has the conversions. */
#ifndef MQTT_TOPIC_H
#define MQTT_TOPIC_H

#include "codec/topic_text.h"

/* The most bytes that the subject of a topic of n bytes takes. */
#define MQTT_SUBJECT_ROOM(n) (3 * (n) + 2)

/* Turns the subject of a subscription into its topic filter, in place, and returns the new length. */
size_t mqtt_filter_of(uint8_t *subject, size_t len);

/* Returns whether every subscriber must accept the topic of this subject: it is not empty, has no wildcards
 * and passes codec_mqtt_text_is_portable. A subject with slashes has a topic only if that leads back to it.
 */
bool mqtt_has_topic(slice subject);

/* Returns "foo" for "foo.>", since MQTT's "foo/#" matches "foo" too. Empty: the subject has no such parent.
 */
slice mqtt_parent_of(slice subject);

/* Returns whether the filter begins with a wildcard. Such a filter does not match topics that begin with "$".
 */
bool mqtt_is_reserved(slice subject);

/* Returns whether the subject belongs to JetStream, whose API reaches every stored message. */
static inline bool mqtt_is_jetstream(slice subject)
{
    return slice_starts(subject, SLICE_LIT("$JS."));
}

/* Returns the group of "$share.GROUP.subject" and leaves the rest in *subject. Empty: it is not shared. */
slice mqtt_take_group(slice *subject);

#endif
