/* parallel.h: runs a function that waits for the disk on several short-lived threads at once. A file system
 * covers fsyncs that overlap with one commit and one flush of the device.
 *
 * Any thread that may wait. */
#ifndef BASE_PARALLEL_H
#define BASE_PARALLEL_H

#include <stddef.h>

enum { PARALLEL_MAX = 32 };

/* Calls `fn` once on the calling thread, and once on each of `count` - 1 new threads, of which there are at
 * most PARALLEL_MAX, and fewer under `ulimit -d` or `-v`. Returns after all calls have ended. */
void parallel_run(void *(*fn)(void *ctx), void *ctx, size_t count);

#endif
