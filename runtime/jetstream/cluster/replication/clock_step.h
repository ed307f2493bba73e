/* clock_step.h: moves the snapshot and catch-up deadlines of replicas after a step of the wall clock.
 *
 * Owner: the stream's thread. node/clock.h says when this happens. */
#ifndef JETSTREAM_CLUSTER_CLOCK_STEP_H
#define JETSTREAM_CLUSTER_CLOCK_STEP_H

#include <stdint.h>

struct consumer_group;
struct stream_group;

void stream_group_clock_stepped(struct stream_group *, int64_t step);
void consumer_group_clock_stepped(struct consumer_group *, int64_t step);

#endif
