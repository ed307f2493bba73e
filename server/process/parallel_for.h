/* parallel_for.h: a parallel for loop over many short, independent items, such as the JWTs that a start or
 * reload verifies.
 *
 * The caller takes part in the work and waits for the threads that it has started, so it must not be an event
 * loop. */
#ifndef SERVER_PARALLEL_FOR_H
#define SERVER_PARALLEL_FOR_H

#include <stddef.h>

/* Calls `work` once for each index below `count`, concurrently and in no order. All its writes are visible
 * when the function returns. With fewer than 512 items, or if no thread can be started, the caller does all
 * the work. */
void parallel_for(size_t count, void (*work)(void *ctx, size_t i), void *ctx);

#endif
