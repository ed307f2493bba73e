/* A histogram with LATENCY_STEPS buckets for each power of two. */
#include "server/commands/cli/bench/bench_private.h"
#include "server/commands/cli/bench/pace.h"

enum { STEP_BITS = 7 };
_Static_assert(LATENCY_STEPS == 1 << STEP_BITS, "a power of two");

void latency_add(struct latency *l, int64_t ns, uint64_t times)
{
    uint64_t value = ns > 0 ? (uint64_t)ns : 0;
    unsigned shift = value < LATENCY_STEPS ? 0 : 63 - (unsigned)__builtin_clzll(value) - STEP_BITS;
    l->buckets[(size_t)shift * LATENCY_STEPS + (size_t)(value >> shift)] += times;
    l->count += times;
    l->most = ns > l->most ? ns : l->most;
}

int64_t latency_quantile(const struct latency *l, double q)
{
    if (l->count == 0)
        return 0;
    size_t at = 0;
    for (uint64_t rank = quantile_rank(l->count, q), below = 0; (below += l->buckets[at]) <= rank;)
        at++;
    size_t shift = at < LATENCY_STEPS ? 0 : at / LATENCY_STEPS - 1;
    uint64_t middle = ((uint64_t)(at - shift * LATENCY_STEPS) << shift) + (UINT64_C(1) << shift) / 2;
    return middle < (uint64_t)l->most ? (int64_t)middle : l->most;
}
