/* array.h: makes room in an array that its owner keeps as a pointer and a capacity of type size_t.
 *
 * A NULL pointer with capacity 0 is an empty array, and the owner frees it with free(). The capacity at least
 * doubles, so appending takes constant time on average. Growth moves the items. An array has one owner.
 *
 * Tests: test_array */
#ifndef BASE_ARRAY_H
#define BASE_ARRAY_H

#include <midge/memory.h>
#include <stdlib.h>

/* The number of items of a fixed array. Unlike a division of sizes, it does not compile for a pointer. */
#define countof(array) (__extension__ _Countof(array))

/* Returns the grown array and sets *cap, or returns `items` and leaves *cap if it cannot grow. */
void *array_grow(void *items, size_t *cap, size_t needed, size_t item_size, size_t first_cap);
void *array_must_grow(void *items, size_t *cap, size_t needed, size_t item_size, size_t first_cap);

/* Makes room for `needed` items in all. An empty array gets at least `first_cap`. Yields false, and changes
 * nothing, on allocation failure or if the size overflows. It evaluates its arguments more than
 * once, so `needed` must not depend on `cap`. */
#define ARRAY_RESERVE(items, cap, needed, first_cap) \
    ((needed) <= (cap) ||                            \
     ((items) = array_grow((items), &(cap), (needed), sizeof *(items), (first_cap)), (needed) <= (cap)))
/* Like ARRAY_RESERVE, but ends the process on failure. Use it only for arrays of bounded size (must.h). */
#define ARRAY_MUST_RESERVE(items, cap, needed, first_cap) \
    ((void)((needed) <= (cap) ||                          \
            ((items) = array_must_grow((items), &(cap), (needed), sizeof *(items), (first_cap)))))

/* Makes room for `needed` bytes in an output buffer on the heap. It serves as the `grow` callback of a struct
 * codec_out, whose owner frees `ptr`. Returns false on failure. */
bool array_grow_out(struct codec_out *, size_t needed);
/* Grows the buffer, and ends the process on failure (must.h). */
bool array_grow_output_or_abort(struct codec_out *, size_t needed);

/* An empty output buffer for a subject, a header or metadata. It ends the process if it cannot grow, so
 * codec_out_ok is false only after an encoder, such as that for headers or JSON, has refused its input. */
#define MUST_OUT ((struct codec_out){.grow = array_grow_output_or_abort})
struct codec_out array_must_join(const slice *parts, size_t count);
/* A MUST_OUT buffer that holds the concatenation of the slices. */
#define MUST_JOIN(...) array_must_join((const slice[]){__VA_ARGS__}, countof(((const slice[]){__VA_ARGS__})))

static inline void array_free_output_buffer(const struct codec_out *out)
{
    free(out->ptr);
}
/* The type of a local output buffer on the heap, which is freed at the end of its scope. */
#define SCOPED_OUT [[gnu::cleanup(array_free_output_buffer)]] struct codec_out

#endif
