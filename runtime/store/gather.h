/* gather.h: decides whether a group commit waits for the clients that the previous commit has served.
 *
 * A client that waits for each reply sends its next request just after the next fsync has begun. Such clients
 * split into two sets that take turns, and every request waits for two fsyncs. So after a slow fsync the next
 * group waits until as many requests have arrived as that fsync has served, for at most three quarters of its
 * time. Requests that arrive at random do not come that fast. A wait that ends without them makes the next
 * waits rare.
 *
 * `arrived` is the number of requests so far, and times are monotonic nanoseconds. The functions read no
 * clock and allocate nothing. Zeroed memory is the initial state. One thread at a time.
 *
 * Tests: test_gather */
#ifndef STORE_GATHER_H
#define STORE_GATHER_H

#include <stdbool.h>
#include <stdint.h>

struct gather {
    uint64_t taken;     /* The value of `arrived` when the last group began. */
    uint64_t served;    /* The number of requests in the last group. */
    int64_t began;      /* The time at which the last group began. */
    int64_t last_fsync; /* The duration of the previous group. */
    uint64_t goal;      /* The next group waits until `arrived` reaches this value. */
    int64_t until;      /* The next group waits until this time at the latest. */
    unsigned skips;     /* The number of upcoming groups that do not wait. */
    /* The value of `skips` after the next unsuccessful wait. A successful wait halves it. */
    unsigned penalty;
};

/* Records that a group begins. */
void gather_begin(struct gather *, uint64_t arrived, int64_t now);
/* Records that the group is durable. Call it before any client can learn that. `early` counts the clients
 * that have come back already, because other replicas have committed their requests. */
void gather_end(struct gather *, uint64_t arrived, uint64_t early, int64_t now);
/* Returns true if the next group should wait for `goal` or `until`. */
bool gather_waits(const struct gather *, uint64_t arrived, int64_t now);
/* Records the end of a wait that gather_waits has advised. */
void gather_waited(struct gather *, bool reached_goal);

#endif
