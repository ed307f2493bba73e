/* rng.h: a seeded generator of pseudo-random numbers (xoshiro256**), for tests only.
 *
 * A generator is a plain value that owns nothing, and one thread uses it. The same seed and stream give the
 * same numbers on every platform. Recorded seeds depend on these numbers, so the algorithms must not change.
 */
#ifndef SIM_RNG_H
#define SIM_RNG_H

#include <stdbool.h>
#include <stdint.h>

struct rng {
    uint64_t state[4];
};

/* Returns one of the independent generators of a seed. */
struct rng rng_make(uint64_t seed, unsigned stream);

uint64_t rng_next(struct rng *r);
/* Returns a uniform number in 0..n-1. n must not be 0. */
uint64_t rng_below(struct rng *r, uint64_t n);
/* Returns a uniform number in lo..hi. Returns lo without a draw if hi <= lo. */
int64_t rng_between(struct rng *r, int64_t lo, int64_t hi);
/* Returns true with the probability p. */
bool rng_chance(struct rng *r, double p);

#endif
