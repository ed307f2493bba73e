/* stacks.h: what the program's threads are doing, as call stacks.
 *
 * A recording interrupts threads by SIGPROF and notes where each was: every so often of the processor time
 * that it uses (stacks_record), or once, at work or waiting (stacks_of_threads). There is one recording at a
 * time in a process, for the signal is one. The handler allocates nothing and takes no lock. Outside of a
 * recording SIGPROF is ignored.
 *
 * Samples lie one behind another as words: the number of frames, then their addresses, innermost first. */
#ifndef SERVER_MONITOR_STACKS_H
#define SERVER_MONITOR_STACKS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    STACKS_FRAMES_MAX = 64,
    STACKS_WORDS_MAX = 1 << 20, /* of all samples; what comes then is counted as lost */
    STACKS_HZ = 100,
};

struct stacks {
    uint64_t *words;
    size_t count; /* of words */
    size_t lost;  /* samples for which there was no room */
};

/* [any] Returns false in a process whose signals are not the server's, where no recording can begin. */
bool stacks_available(void);
/* [any] Begin to sample every thread that there is now. false: another recording runs, or there is no memory.
 */
bool stacks_record(void);
/* [any] The end of it. The samples are the caller's: stacks_free. */
struct stacks stacks_take(void);
/* [a job: waits up to 50 ms] One sample of each thread. false as above. */
bool stacks_of_threads(struct stacks *out);
void stacks_free(struct stacks *s);

#endif
