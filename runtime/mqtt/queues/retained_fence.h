/* retained_fence.h: lets the leader of $MQTT_rmsgs refuse a retained message that was delayed on a route,
 * after its client has moved to another server and published a newer one on the same topic.
 *
 * A server writes a retained message with a struct queue_order in the reply subject. Its `publisher` stands
 * for the client ID, and its `number` is the sequence of the session's record, which grows with each
 * takeover. A server whose write is refused reads that record. If it still owns the session, as after
 * $MQTT_sess was recreated, it repeats the write with `is_first`, which the fence always accepts.
 *
 * A fence belongs to the stream's thread, and starts zeroed. It remembers a client and topic for at least
 * five minutes, which is longer than a route can stall before it is closed. numbers.h has the other limits.
 */
#ifndef MQTT_QUEUES_RETAINED_FENCE_H
#define MQTT_QUEUES_RETAINED_FENCE_H

#include "mqtt/hooks.h"

/* Returns false if the client has meanwhile moved to another server and written the topic there. Otherwise
 * records the writer and returns true. A write without a queue_order in its reply subject always passes. */
bool retained_fence_admit_write(struct mqtt_writers *fence, slice subject, slice reply, int64_t now);

#endif
