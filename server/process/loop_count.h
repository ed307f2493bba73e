/* loop_count.h: chooses how many event loops fit the limits of the process.
 *
 * With JetStream a loop has two threads and ten descriptors, and under load a few MiB. Loops get an eighth of
 * the descriptors and a quarter of the threads, and there is one for each 16 MiB. Any thread may call the
 * functions.
 *
 * Tests: test_loop_count */
#ifndef SERVER_LOOP_COUNT_H
#define SERVER_LOOP_COUNT_H

#include <stdint.h>

struct log;

/* A limit of 0 means that there is none. */
struct process_limits {
    int64_t memory; /* bytes */
    int64_t descriptors, threads;
};

/* Reads the limits of this process. */
struct process_limits process_limits(void);

/* Returns `wanted`, or fewer if the limits require it, but at least 1. Logs the reason for fewer, unless
 * `log` is NULL. */
unsigned loop_count_within(unsigned wanted, struct process_limits, struct log *log);

/* Returns MIDGE_LOOPS if it is set. Otherwise returns GOMAXPROCS or the number of usable processors, within
 * the limits of this process. The result is from 1 to NET_LOOPS_MAX. */
unsigned loop_count_of_program(struct log *);

#endif
