/* pace.h: the arithmetic of a load at a fixed rate, for `midge bench` and the tests' load generators.
 *
 * A request's latency counts from the time at which it was due, not from the time at which it was sent. So a
 * stall is charged to every request that it delays. Times are seconds. The functions are pure. */
#ifndef SERVER_CLI_BENCH_PACE_H
#define SERVER_CLI_BENCH_PACE_H

#include <stdint.h>

struct pace {
    double start, rate;
};

/* Returns when a request is due. The first has the number 0. */
static inline double pace_due(struct pace p, uint64_t request)
{
    return p.start + (double)request / p.rate;
}

/* Returns how many requests are due by now, but at most `most`. */
static inline uint64_t pace_count(struct pace p, double now, uint64_t most)
{
    double count = now < p.start ? 0 : (now - p.start) * p.rate + 1;
    return count < (double)most ? (uint64_t)count : most;
}

/* Returns which of `count` sorted samples is the quantile `q`, from 0 to 1. `count` must be above 0. */
static inline uint64_t quantile_rank(uint64_t count, double q)
{
    uint64_t rank = (uint64_t)(q * (double)count);
    return rank < count ? rank : count - 1;
}

#endif
