/* size.h: converts a 64-bit limit or count, as configurations and requests give them, to a smaller type.
 *
 * A plain cast keeps only the low 32 bits on a 32-bit processor, where a limit of 4 GiB would become 0. */
#ifndef BASE_SIZE_H
#define BASE_SIZE_H

#include <stddef.h>
#include <stdint.h>

/* Returns 0 for a negative number, and at most PTRDIFF_MAX, which no object in memory exceeds. */
static inline size_t size_clamp(int64_t n)
{
    const int64_t most = PTRDIFF_MAX;
    return n < 0 ? 0 : (size_t)(n < most ? n : most);
}

/* Returns 0 for a negative number, and at most INT32_MAX, so that the caller can still add to it. */
static inline uint32_t count_clamp(int64_t n)
{
    return n < 0 ? 0 : n < INT32_MAX ? (uint32_t)n : INT32_MAX;
}

#endif
