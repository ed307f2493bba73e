/* sched.h: the one deterministic scheduler of all simulations.
 *
 * A schedule is a heap of events over virtual time, and the random generators of a run. Events due at the
 * same moment run in an order drawn from the seed, so that one seed is one exact history and many seeds are
 * many interleavings. Each source of chance has a generator of its own, so one more draw by one source leaves
 * the numbers of the others as they were. Single-threaded; nothing here reads a real clock. Times are
 * nanoseconds from 0. The scheduler aborts the program after a lasting storm of events. */
#ifndef SIM_SCHED_H
#define SIM_SCHED_H

#include "sim/rng.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct sched;

typedef void (*sched_fn)(void *ctx);

/* The sources of chance. A source's number selects its generator, so add a new one at the end. */
enum rng_source {
    RNG_CLIENTS,    /* the workload: configurations, requests, payloads and pauses */
    RNG_SCHEDULING, /* the order of events, and the delays of turns, timers and jobs */
    RNG_NETWORK,    /* latency, buffer sizes, short reads and writes, lost packets */
    RNG_DISK,       /* the time of an fsync, short writes, and what survives a power cut */
    RNG_SERVER,     /* the server's own random numbers, and its machine's uptime */
    RNG_FAULTS,     /* which fault is injected, where and when */
    RNG_SOURCES
};

struct sched *sched_new(uint64_t seed);
/* Returns a schedule whose sources all share one generator. It exists for the recorded seeds of
 * crash_model.h, which replay their faults only with that sequence of draws. */
struct sched *sched_new_shared(uint64_t seed);
void sched_free(struct sched *s); /* pending events are dropped, not run */

uint64_t sched_seed(const struct sched *s);
int64_t sched_now(const struct sched *s);
uint64_t sched_steps(const struct sched *s); /* events run so far */

/* Run fn(ctx) `delay` from now (negative counts as 0). The id, never 0, cancels it. */
uint64_t sched_after(struct sched *s, int64_t delay, sched_fn fn, void *ctx);
/* true when the event was still pending. */
bool sched_cancel(struct sched *s, uint64_t id);

/* Run the next event, moving time to it: false when none is left. */
bool sched_step(struct sched *s);
/* Run all events up to that time and set the clock to it. Returns how many ran; stops at max_steps. */
uint64_t sched_run_until(struct sched *s, int64_t until, uint64_t max_steps);

/* Returns the generator of a source, which lives as long as the schedule. */
struct rng *sched_rng(struct sched *s, enum rng_source source);

/* These draw from RNG_CLIENTS, as the functions of rng.h do. */
uint64_t sched_rand(struct sched *s);
uint64_t sched_below(struct sched *s, uint64_t n);
int64_t sched_between(struct sched *s, int64_t lo, int64_t hi);
bool sched_chance(struct sched *s, double p);

/* Fills buf from RNG_SERVER. It has the signature of the callbacks through which modules get random bytes. */
void sched_bytes(void *sched, void *buf, size_t len);

#endif
