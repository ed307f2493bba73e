/* crossing.h: sends a new subscriber the retained values that were published concurrently with its SUBSCRIBE.
 *
 * Another server may publish a retained message before it knows of the new filter, while its write reaches
 * the stream only after the SUBSCRIBE has read the values. If the message or the filter has QoS 0, no stored
 * copy arrives either. So the session checks the index again, and sends the newer values of the topics on
 * which it has had no live message.
 *
 * It checks once a second for twelve seconds. Each check covers only values that the index had a second
 * earlier, so that their live messages have had time to arrive. The topics of live messages are kept in a
 * Bloom filter. A false positive of that filter omits a value, and never repeats one. A standalone server
 * needs no checks. */
#ifndef MQTT_CROSSING_H
#define MQTT_CROSSING_H

#include "mqtt/session/session.h"

/* [loop] Schedules the checks for retained messages that were published concurrently with the SUBSCRIBE. Call
 * it after the new filter's retained messages have been queued. */
void mqtt_crossing_watch(struct mqtt_session *, struct mqtt_filter *);
/* [any loop, under the lock of the client's outbox] Records that the client has had a live message on this
 * subject, so that the checks do not send its retained value too. */
void mqtt_crossing_note_live(struct mqtt_crossing *, slice subject);
/* [loop] Cancels the pending checks for retained values that were published concurrently with a SUBSCRIBE, if
 * there are any. Call it before the session releases its client. */
void mqtt_crossing_end(struct mqtt_session *);

#endif
