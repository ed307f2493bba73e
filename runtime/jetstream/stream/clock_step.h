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

#endif
