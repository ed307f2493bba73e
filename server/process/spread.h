/* spread.h: a long list of short pieces of work, done on all processors.
 *
 * For a start or a reload that reads thousands of things which have nothing to do with each other. Not for
 * loops: the caller works, too, and waits for the others. */
#ifndef SERVER_SPREAD_H
#define SERVER_SPREAD_H

#include <stddef.h>

/* Calls `work` for each number below `count`, in no order, on several threads at a time; what it writes may
 * be read when this returns. Few pieces, or no thread to be had: the caller does all of it. */
void spread(size_t count, void (*work)(void *ctx, size_t i), void *ctx);

#endif
