/* retained_fence.h: lets the leader of $MQTT_rmsgs refuse a value that was delayed on a route, after its
 * client has moved to another server and written the same topic there.
 *
 * The write's reply subject has a struct queue_order. Its `publisher` stands for the client ID, and its
 * `number` is the sequence of the session's record, which grows with each takeover. A writer that is refused
 * reads that record. If it still owns the session, as after $MQTT_sess was recreated, it repeats the write
 * with `is_first`, which passes.
 *
 * A fence belongs to the stream's thread, and starts zeroed. It remembers a client and topic for at least
 * five minutes, which is longer than a route stays silent. numbers.h has the other limits. */
#ifndef MQTT_QUEUES_RETAINED_FENCE_H
#define MQTT_QUEUES_RETAINED_FENCE_H

#include "mqtt/hooks.h"

/* Returns whether the write may be stored, and then records its writer. One without a queue_order passes. */
bool retained_fence_admit_write_unless_late(struct mqtt_writers *fence, slice subject, slice reply,
                                            int64_t now);

#endif
