/* prefetch.h: announces to a store which subjects are about to be looked up.
 *
 * In a large key-value bucket a get or a put spends a sixth of its time on two cache misses in the subject
 * index. The hint lets the processor wait for the misses of several requests at once. Owner: the store's
 * thread. */
#ifndef STORE_PREFETCH_H
#define STORE_PREFETCH_H

#include "store/store.h"
#include "store/subject_index.h"

/* A smaller index stays in the processor's cache, and a hint would only cost time. */
enum { STORE_PREFETCH_SUBJECTS_MIN = 4096 };

/* Returns true if the store has enough subjects for store_prefetch to pay. */
static inline bool store_prefetch_pays(struct store *s)
{
    const struct subject_index *x = s->ops->index(s);
    return x != NULL && subject_index_count(x) >= STORE_PREFETCH_SUBJECTS_MIN;
}

/* Announces the subjects of the next look-ups, at most SUBJECT_PREFETCH_MAX. */
static inline void store_prefetch(struct store *s, const slice *subjects, size_t count)
{
    const struct subject_index *x = s->ops->index(s);
    if (x != NULL)
        subject_index_prefetch_many(x, subjects, count);
}

#endif
