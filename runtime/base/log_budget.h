/* log_budget.h: a token bucket for log lines that a peer can trigger. Any thread may use it. */
#ifndef BASE_LOG_BUDGET_H
#define BASE_LOG_BUDGET_H

#include "base/duration.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

/* Starts as {0}, which is a full bucket. */
struct log_budget {
    _Atomic int64_t full_at; /* monotonic ns at which the bucket is full again */
};

/* Takes one line from a bucket that holds `burst` lines and gains `per_second`. Returns false if it is empty.
 */
static inline bool log_budget_take(struct log_budget *b, int64_t now, int64_t burst, int64_t per_second)
{
    int64_t cost = NS_PER_SECOND / per_second, old = atomic_load(&b->full_at), next;
    do {
        next = (old > now ? old : now) + cost;
        if (next - now > burst * cost)
            return false;
    } while (!atomic_compare_exchange_weak(&b->full_at, &old, next));
    return true;
}

/* The log budget of one connection: the size of a burst in lines, and the lines per second. */
enum { LOG_CONNECTION_BURST = 100, LOG_CONNECTION_RATE = 1 };

#endif
