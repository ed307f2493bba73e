/* parallel.h: runs a function that waits for the disk on several short-lived threads at once. A file system
 * covers fsyncs that overlap with one commit and one flush of the device.
 *
 * Any thread that may wait. */
#ifndef BASE_PARALLEL_H
#define BASE_PARALLEL_H

#include <stddef.h>

enum { PARALLEL_MAX = 32 };

/* Calls `fn` on up to `count` threads, including the calling one, and returns after all calls have ended. It
 * starts at most PARALLEL_MAX threads, and fewer under `ulimit -d` or `-v`. */
void parallel_run(void *(*fn)(void *ctx), void *ctx, size_t count);

#endif
