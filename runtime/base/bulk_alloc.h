/* bulk_alloc.h: allocates a large block that is kept for a long time, in as few pages as the allocator
 * allows.
 *
 * The default is malloc. A program whose allocator can do better defines the function itself, as
 * server/heap/heap_samples.c does for jemalloc. Any thread may call it. */
#ifndef BASE_BULK_ALLOC_H
#define BASE_BULK_ALLOC_H

#include <stddef.h>

/* Returns a block for `free`, or NULL on allocation failure. It may be slower than malloc. */
void *bulk_alloc(size_t size);

#endif
