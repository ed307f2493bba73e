/* trim_plan.h: decides when to call glibc's malloc_trim.
 *
 * A trim walks every free chunk while it holds the heap's lock, so it runs when the process is quiet, and
 * only once a minute while it is busy. Times are nanoseconds. One owner; a zeroed struct is ready. */
#ifndef SERVER_HEAP_TRIM_PLAN_H
#define SERVER_HEAP_TRIM_PLAN_H

#include "base/duration.h"

#include <stdbool.h>
#include <stdint.h>

#define TRIM_BUSY_EVERY  (60 * NS_PER_SECOND)
#define TRIM_QUIET_SHARE 20  /* A process is quiet if it uses less than 1/TRIM_QUIET_SHARE of a processor. */
#define TRIM_COST_SHARE  200 /* Trims take at most 1/TRIM_COST_SHARE of the time. */

struct trim_plan {
    int64_t asked_at, cpu; /* The arguments `now` and `cpu` of the last call to trim_plan_is_due. */
    int64_t trimmed_at;
    int64_t cost; /* the processor time of the last trim; the caller sets it */
};

/* Returns true if the caller must trim now. `cpu` is the processor time that the process has used so far. */
static inline bool trim_plan_is_due(struct trim_plan *p, int64_t now, int64_t cpu)
{
    bool quiet = (cpu - p->cpu) * TRIM_QUIET_SHARE < now - p->asked_at;
    int64_t since = now - p->trimmed_at;
    p->asked_at = now;
    p->cpu = cpu;
    if (since < p->cost * TRIM_COST_SHARE || (!quiet && since < TRIM_BUSY_EVERY))
        return false;
    p->trimmed_at = now;
    return true;
}

#endif
