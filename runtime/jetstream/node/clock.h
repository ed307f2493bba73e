/* clock.h: the time that a shard gives to its engines.
 *
 * Engines take one time, in nanoseconds of the Unix epoch, for both timestamps and durations. A shard derives
 * it from the monotonic clock and an offset, so it never jumps between two calls. Once a second the shard
 * compares it with the wall clock. After a step (NTP, an operator, a resumed virtual machine) it adopts the
 * new offset and, in the same call, moves every deadline of its engines by the step. So heartbeats, ack waits
 * and the duplicate window keep their lengths, while timestamps, max_age and schedules follow the wall clock.
 *
 * Owner: the shard's loop. js_shard_now (shard.h) reads the time. */
#ifndef JETSTREAM_CLOCK_H
#define JETSTREAM_CLOCK_H

struct js_shard;

/* Sets the offset of a shard that has no streams yet. */
void js_clock_start(struct js_shard *);
/* Follows a step of the wall clock, if there was one. Must not be called from inside an engine. */
void js_clock_follow(struct js_shard *);

#endif
