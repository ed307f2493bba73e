/* heap.h: samples the program's live allocations, for heap profiles.
 *
 * The program wraps malloc, and records the call stack of about one allocation per HEAP_STEP bytes until that
 * memory is freed. Allocations of libraries are included. Sampling slows a busy server, so it starts with the
 * first call of heap_samples, and earlier allocations are missing.
 *
 * The functions are weak symbols, which the caller must compare with NULL. They are absent in tests and the
 * library, in sanitizer builds, and where malloc cannot be wrapped (cmake/allocator.cmake). */
#ifndef SERVER_MONITOR_HEAP_H
#define SERVER_MONITOR_HEAP_H

#include <stddef.h>
#include <stdint.h>

enum {
    HEAP_STEP = 512 * 1024, /* average bytes between two samples, as in the Go server */
    HEAP_FRAMES_MAX = 32,
};

struct heap_sample {
    size_t size; /* The size of the sampled allocation, in bytes. */
    uint64_t frames[HEAP_FRAMES_MAX];
    unsigned depth;
};

/* [any] Copies up to `room` samples of live allocations to `out`, and returns their number. The first call,
 * whose `room` may be 0, starts the sampling. */
size_t heap_samples(struct heap_sample *out, size_t room) __attribute__((weak));

struct heap_usage {
    size_t used; /* bytes that are allocated */
    size_t held; /* bytes that the allocator has taken from the operating system */
};

/* [any] Reports the allocator's totals. Absent if the allocator has none, and outside of the program. */
void heap_usage(struct heap_usage *out) __attribute__((weak));

#endif
