/* heap.h: who holds the program's memory.
 *
 * The program (not the tests, which link its library) stands in front of the allocator's malloc and notes the
 * caller of about one in HEAP_STEP bytes that are asked for, until that memory is freed. It begins with the
 * first question, since it costs a busy server a part of its speed: what was allocated before is not shown.
 * Libraries are seen, too. Absent in builds with sanitizers, which have a malloc of their own,
 * and where the C library's malloc cannot be wrapped (cmake/allocator.cmake). */
#ifndef SERVER_MONITOR_HEAP_H
#define SERVER_MONITOR_HEAP_H

#include <stddef.h>
#include <stdint.h>

enum {
    HEAP_STEP = 512 * 1024, /* bytes between two samples, on average: as the Go server has it */
    HEAP_FRAMES_MAX = 32,
};

struct heap_sample {
    size_t size; /* of the one allocation */
    uint64_t frames[HEAP_FRAMES_MAX];
    unsigned depth;
};

/* [any] Copies up to `room` samples of memory that is held now; their number is the result. The
 * first call (room may be 0) starts the noting. */
size_t heap_samples(struct heap_sample *out, size_t room) __attribute__((weak));

struct heap_usage {
    size_t used; /* bytes that are allocated */
    size_t held; /* bytes that the allocator has taken from the operating system */
};

/* [any] Reports the allocator's totals. Absent if the allocator has none, and outside of the program. */
void heap_usage(struct heap_usage *out) __attribute__((weak));

#endif
