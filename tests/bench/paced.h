/* paced.h: measures latency at a fixed request rate, for the load generators.
 *
 * A request's latency counts from the time at which it was due, not from the time at which it was sent, so a
 * stall is charged to every request that it delays. One thread; a failure ends the program. */
#ifndef TESTS_BENCH_PACED_H
#define TESTS_BENCH_PACED_H

#include "nats_load.h"

enum { PACED_REQUESTS_PER_S = 4000, PACED_PUBLISHES_PER_S = 1000 };

/* Sends the link's frames at `rate` a second, for the run's time but at least four seconds, and reports
 * p50_us, p99_us and p999_us. It also reports late_us, the longest time by which it sent a request late: for
 * that long the generator did not run, whatever the server did. Replies must arrive in order. `replies`
 * counts them; NULL counts the link's frames. */
void paced_run(struct run *run, struct link *link, double rate, const uint64_t *replies);

/* Forks a process that calls `play` with connections of its own and reports nothing. `play` must not end
 * before bulk_stop does. Returns after the load has had time to start. */
pid_t bulk_start(struct run *run, void (*play)(struct run *run));
void bulk_stop(pid_t bulk);

#endif
