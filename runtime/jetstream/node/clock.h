/* clock.h: the offset between a shard's two clocks.
 *
 * Engines take the monotonic clock as `now`, so no deadline depends on the wall clock. They add the offset
 * where they need a timestamp. The shard measures the offset once a second, and in each turn in which a
 * stream receives messages. After a step (NTP, an operator, a resumed virtual machine) it gives the new one
 * to its streams, and timestamps, max_age and schedules follow.
 *
 * Owner: the shard's loop. js_shard_now and js_shard_wall (shard.h) read the clocks. */
#ifndef JETSTREAM_CLOCK_H
#define JETSTREAM_CLOCK_H

struct js_shard;

/* Sets the offset of a shard that has no streams yet. */
void js_clock_start(struct js_shard *);
/* Follows a step of the wall clock, if there was one. Must not be called from inside an engine. */
void js_clock_follow(struct js_shard *);

#endif
