/* allocator.h: tunes the program's allocator, and returns free memory to the operating system after a burst.
 *
 * cmake/allocator.cmake links one implementation into the server program: jemalloc, or the C library's
 * malloc. The server library never calls these functions, so a program that embeds it keeps its own
 * allocator. Owner thread: the main thread.
 *
 * Tests: test_trim_plan, memory_returns */
#ifndef SERVER_HEAP_ALLOCATOR_H
#define SERVER_HEAP_ALLOCATOR_H

#include <stdint.h>

#define ALLOCATOR_TICK_S 2

/* Call once, before the server starts its loops. */
void allocator_start(void);

/* Call every ALLOCATOR_TICK_S seconds. It may return free pages to the operating system. */
void allocator_tick(void);

/* [any thread] Gives up the free memory that the calling thread keeps for itself. */
void allocator_thread_idle(void);

/* [any thread] Returns all free pages to the operating system now. */
void allocator_reclaim(void);

/* [any thread] Returns the bytes of address space that the allocator keeps mapped for later blocks. */
int64_t allocator_unused_address_space(void);

#endif
