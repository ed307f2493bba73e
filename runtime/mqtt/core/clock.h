/* clock.h: notices when the process has been paused, and logs when the wall clock has stepped forward.
 *
 * Owner thread: the first loop, unless a function is marked. The state is part of the host, and starts as
 * zero. Nothing here can fail. */
#ifndef MQTT_CLOCK_H
#define MQTT_CLOCK_H

#include "mqtt/core/core.h"

/* How long a server waits for another to hand over a session. A shorter pause of the process therefore loses
 * no session. */
#define MQTT_HANDOVER_TIMEOUT NS_PER_SECOND

/* Starts to watch the clocks, unless that has been done. */
void mqtt_clock_start(struct mqtt_host *h);
void mqtt_clock_stop(struct mqtt_host *h);
/* [any] Returns whether the process has been paused between `since` and `now`, which are monotonic. It
 * notices every pause of MQTT_HANDOVER_TIMEOUT, and some shorter ones. A server that is alone notices
 * none. */
bool mqtt_process_was_paused(const struct mqtt_host *h, int64_t since, int64_t now);

#endif
