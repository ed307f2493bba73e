/* stacks.h: samples the call stacks of the process's threads.
 *
 * A recording interrupts threads with SIGPROF: either STACKS_HZ times per second of their processor time
 * (stacks_record), or once each, whether running or waiting (stacks_of_threads). The signal is process-wide,
 * so only one recording runs at a time. The handler neither allocates nor locks, and after a recording
 * SIGPROF is ignored. At most 512 threads are sampled.
 *
 * The samples are consecutive words. Each is a frame count followed by that many addresses, innermost
 * first. */
#ifndef SERVER_MONITOR_STACKS_H
#define SERVER_MONITOR_STACKS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    STACKS_FRAMES_MAX = 64,
    /* The capacity for all samples, in words. Further samples are counted as lost. */
    STACKS_WORDS_MAX = 1 << 20,
    STACKS_HZ = 100,
};

struct stacks {
    uint64_t *words;
    size_t count; /* The number of words. */
    size_t lost;  /* samples for which there was no room */
};

/* [any] Returns whether recordings are possible. They are not in an embedded server, where the host program
 * owns the signals. */
bool stacks_available(void);
/* [any] Starts sampling the threads that exist now. Returns false if another recording runs, or on allocation
 * failure. */
bool stacks_record(void);
/* [any] Ends the recording that stacks_record began, and returns its samples, which the caller frees with
 * stacks_free. */
struct stacks stacks_take(void);
/* [job] Takes one sample of each thread into *out, waiting about a second at most. Fails as stacks_record
 * does. */
bool stacks_of_threads(struct stacks *out);
/* Frees the samples and zeroes `s`. */
void stacks_free(struct stacks *s);

#endif
