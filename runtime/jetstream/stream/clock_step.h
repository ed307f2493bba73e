/* clock_step.h: moves deadlines after a step of the wall clock, so that durations keep their lengths.
 *
 * Owner: the stream's thread. node/clock.h says when this happens. */
#ifndef JETSTREAM_CLOCK_STEP_H
#define JETSTREAM_CLOCK_STEP_H

#include "store/store.h"

/* Leaves STORE_TIME_NONE as it is. */
static inline void time_shift(int64_t *time, int64_t step)
{
    if (*time != STORE_TIME_NONE)
        *time += step;
}

struct stream;

/* Moves the duplicate window, the timeouts of batches and maintenance. The caller gives the stream a turn. */
void stream_clock_stepped(struct stream *, int64_t step, int64_t now);

#endif
