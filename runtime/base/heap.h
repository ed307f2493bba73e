/* heap.h: a binary heap of any type, with the least item on top.
 *
 *     HEAP_STRUCT(jobs, struct job *);
 *     HEAP_FUNCTIONS(jobs, job_before, job_placed)
 *
 * `before(a, b)` gets pointers to two items and returns true if a must leave the heap first. `placed(item,
 * index)` learns each new index of an item, which jobs_remove and jobs_fix need; HEAP_UNPLACED ignores it.
 *
 *   jobs_first(h)        returns the least item, or NULL
 *   jobs_reserve(h, n)   makes room for n items in all; returns false on allocation failure
 *   jobs_push(h, item)   adds an item; returns false on allocation failure, so never if there is room
 *   jobs_must_push(h, item) adds an item, and ends the process on allocation failure (must.h)
 *   jobs_pop(h)          removes the least item of a heap that is not empty
 *   jobs_remove(h, i)    removes the item at index i
 *   jobs_fix(h, i)       restores the order after the item at index i was changed or replaced
 *   jobs_append(h, item) adds an item out of order; call jobs_order before anything else
 *   jobs_order(h)        restores the order after any change of `items` and `count`, in linear time
 *   jobs_shrink(h)       frees half of the room if three quarters are unused
 *   jobs_free(h)         leaves an empty heap
 *
 * A zeroed struct is an empty heap. The owner provides any locking.
 *
 * Tests: test_heap */
#ifndef BASE_HEAP_H
#define BASE_HEAP_H

#include "base/must.h"

#include <assert.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>

#define HEAP_ROOM_MIN 16

#define HEAP_UNPLACED(item, index) ((void)0)

#define HEAP_STRUCT(name, type) \
    typedef type name##_item;   \
    struct name {               \
        name##_item *items;     \
        size_t count, cap;      \
    }

#define HEAP_INLINE static inline __attribute__((unused))

#define HEAP_FUNCTIONS(name, before, placed)                                            \
    HEAP_INLINE void name##_set(struct name *h, size_t i, name##_item item)             \
    {                                                                                   \
        h->items[i] = item;                                                             \
        placed(&h->items[i], i);                                                        \
    }                                                                                   \
    HEAP_INLINE void name##_sift_down(struct name *h, size_t i, name##_item item)       \
    {                                                                                   \
        for (size_t child; (child = 2 * i + 1) < h->count; i = child) {                 \
            if (child + 1 < h->count && before(&h->items[child + 1], &h->items[child])) \
                child++;                                                                \
            if (!before(&h->items[child], &item))                                       \
                break;                                                                  \
            name##_set(h, i, h->items[child]);                                          \
        }                                                                               \
        name##_set(h, i, item);                                                         \
    }                                                                                   \
    HEAP_INLINE void name##_settle(struct name *h, size_t i, name##_item item)          \
    {                                                                                   \
        for (; i > 0 && before(&item, &h->items[(i - 1) / 2]); i = (i - 1) / 2)         \
            name##_set(h, i, h->items[(i - 1) / 2]);                                    \
        name##_sift_down(h, i, item);                                                   \
    }                                                                                   \
    HEAP_INLINE bool name##_resize(struct name *h, size_t cap)                          \
    {                                                                                   \
        name##_item *items = reallocarray(h->items, cap, sizeof(name##_item));          \
        if (items == NULL)                                                              \
            return false;                                                               \
        h->items = items;                                                               \
        h->cap = cap;                                                                   \
        return true;                                                                    \
    }                                                                                   \
    HEAP_INLINE bool name##_reserve(struct name *h, size_t count)                       \
    {                                                                                   \
        size_t cap = h->cap == 0 ? HEAP_ROOM_MIN : 2 * h->cap;                          \
        return count <= h->cap || name##_resize(h, count > cap ? count : cap);          \
    }                                                                                   \
    HEAP_INLINE void name##_shrink(struct name *h)                                      \
    {                                                                                   \
        if (h->cap > HEAP_ROOM_MIN && h->count < h->cap / 4)                            \
            (void)name##_resize(h, h->cap / 2);                                         \
    }                                                                                   \
    HEAP_INLINE void name##_free(struct name *h)                                        \
    {                                                                                   \
        free(h->items);                                                                 \
        *h = (struct name){0};                                                          \
    }                                                                                   \
    HEAP_INLINE name##_item *name##_first(const struct name *h)                         \
    {                                                                                   \
        return h->count > 0 ? h->items : NULL;                                          \
    }                                                                                   \
    HEAP_INLINE void name##_fix(struct name *h, size_t i)                               \
    {                                                                                   \
        name##_settle(h, i, h->items[i]);                                               \
    }                                                                                   \
    HEAP_INLINE bool name##_append(struct name *h, name##_item item)                    \
    {                                                                                   \
        if (!name##_reserve(h, h->count + 1))                                           \
            return false;                                                               \
        name##_set(h, h->count++, item);                                                \
        return true;                                                                    \
    }                                                                                   \
    HEAP_INLINE bool name##_push(struct name *h, name##_item item)                      \
    {                                                                                   \
        if (!name##_reserve(h, h->count + 1))                                           \
            return false;                                                               \
        name##_settle(h, h->count++, item);                                             \
        return true;                                                                    \
    }                                                                                   \
    HEAP_INLINE void name##_must_push(struct name *h, name##_item item)                 \
    {                                                                                   \
        if (h->count == h->cap) {                                                       \
            h->cap = h->cap == 0 ? HEAP_ROOM_MIN : 2 * h->cap;                          \
            h->items = must_realloc(h->items, h->cap * sizeof(name##_item));            \
        }                                                                               \
        name##_settle(h, h->count++, item);                                             \
    }                                                                                   \
    HEAP_INLINE void name##_remove(struct name *h, size_t i)                            \
    {                                                                                   \
        assert(i < h->count);                                                           \
        if (i < --h->count)                                                             \
            name##_settle(h, i, h->items[h->count]);                                    \
    }                                                                                   \
    HEAP_INLINE void name##_pop(struct name *h)                                         \
    {                                                                                   \
        name##_remove(h, 0);                                                            \
    }                                                                                   \
    HEAP_INLINE void name##_order(struct name *h)                                       \
    {                                                                                   \
        for (size_t i = h->count; i-- > 0;)                                             \
            name##_sift_down(h, i, h->items[i]);                                        \
    }

#endif
