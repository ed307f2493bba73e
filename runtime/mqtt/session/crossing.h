/* crossing.h: sends a new subscriber the retained values that have crossed its SUBSCRIBE.
 *
 * Another server may publish a retained message before it knows of the new filter, while its write reaches
 * the stream only after the SUBSCRIBE has read the values. If the message or the filter has QoS 0, no stored
 * copy arrives either. So the session checks the index again, and sends the newer values of the topics on
 * which it has had no live message.
 *
 * It checks once a second for twelve seconds. Each check sends what the index had at the one before, so that
 * the live copies of those values have arrived. The topics of live messages are kept in a Bloom
 * filter. A false positive of that filter omits a value, and never repeats one. A server that is alone does
 * none of this. */
#ifndef MQTT_CROSSING_H
#define MQTT_CROSSING_H

#include "mqtt/session/session.h"

/* [loop] Call it after a new filter's retained messages have been queued. It schedules the later checks. */
void mqtt_crossing_watch(struct mqtt_session *, struct mqtt_filter *);
/* [any loop, under the lock of the client's outbox] Records that the client has had a live message on this
 * subject, so that the checks do not send its retained value too. */
void mqtt_crossing_note_live(struct mqtt_crossing *, slice subject);
/* [loop] Cancels the pending checks for retained values that were published concurrently with a SUBSCRIBE, if
 * there are any. Call it before the session releases its client. */
void mqtt_crossing_end(struct mqtt_session *);

#endif
