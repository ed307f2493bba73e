/* due_heap.h: a heap of sequence numbers, ordered by the time at which they are due, the earliest on top
 * (heap.h has the functions).
 *
 * An entry cannot be found by its sequence. When a message is removed early its entry stays, and the owner
 * skips the entry when it reaches the top, or sweeps the heap. Pushing times that rise costs no more than
 * appending them. */
#ifndef BASE_DUE_HEAP_H
#define BASE_DUE_HEAP_H

#include "base/heap.h"

struct due {
    int64_t at;
    uint64_t seq;
};

static inline bool due_before(const struct due *a, const struct due *b)
{
    return a->at < b->at;
}

HEAP_STRUCT(due_heap, struct due);
HEAP_FUNCTIONS(due_heap, due_before, HEAP_UNPLACED)

/* Removes the entries for which `keep` returns false. */
static inline void due_heap_sweep(struct due_heap *h, bool (*keep)(void *ctx, uint64_t seq), void *ctx)
{
    size_t kept = 0;
    for (size_t i = 0; i < h->count; i++) {
        if (keep(ctx, h->items[i].seq))
            h->items[kept++] = h->items[i];
    }
    h->count = kept;
    due_heap_order(h);
    due_heap_shrink(h);
}

#endif
