/* republish_awaited.h: lets an MQTT publisher's acknowledgement cover the message that a stream republishes.
 *
 * Such a message needs a copy in $MQTT_msgs. So the stream sends no PubAck. It gives the sink's `republish`
 * that copy, on its stored subject and with the publisher's reply subject, and $MQTT_msgs replies in its
 * place. The live message comes first, and has that reply subject only to tell the sink of the copy. Without
 * a reply the publisher repeats its message, so a duplicate yields the copy again, with the same ID.
 *
 * Owner thread: the stream's. Tests: test_mqtt_forwarding */
#ifndef JETSTREAM_STREAM_REPUBLISH_AWAITED_H
#define JETSTREAM_STREAM_REPUBLISH_AWAITED_H

#include "jetstream/stream/stream_private.h"

/* Republishes the new message `m` to `to` in that way. Returns false, and does nothing, if no MQTT publisher
 * waits for it. */
bool republish_awaited(const struct incoming *, slice to, const struct store_msg *m, uint64_t last);
/* Sends the copy again for a duplicate of the message `seq`. Returns false if it is to get a PubAck. */
bool republish_repeat(const struct incoming *, uint64_t seq);

#endif
