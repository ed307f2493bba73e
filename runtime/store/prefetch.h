/* prefetch.h: tells a store which subjects it is about to be asked for.
 *
 * In a large key-value bucket a get spends a sixth of its time on two cache misses in the subject index. The
 * hint lets the processor wait for them during the gets before it. Owner: the store's thread. */
#ifndef STORE_PREFETCH_H
#define STORE_PREFETCH_H

#include "store/store.h"
#include "store/subject_index.h"

/* Announces the subject of the next look-up and of the one after it. Either may be empty. */
static inline void store_prefetch(struct store *s, slice next, slice after_next)
{
    const struct subject_index *x = s->ops->index(s);
    if (x != NULL)
        subject_index_prefetch(x, next, after_next);
}

#endif
