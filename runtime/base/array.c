#include "base/array.h"

#include <assert.h>
#include <midge/memory.h>
#include <stdint.h>
#include <stdlib.h>

enum { FIRST_BYTES = 256 };

void *array_grow(void *items, size_t *cap, size_t needed, size_t item_size, size_t first_cap)
{
    assert(needed > *cap && item_size > 0);
    const size_t most = SIZE_MAX / 2 / item_size;
    size_t wanted = *cap == 0 ? first_cap : 2 * *cap;
    wanted = wanted < needed ? needed : wanted;
    void *grown = wanted <= most ? realloc(items, wanted * item_size) : NULL;
    if (grown == NULL)
        return items;
    *cap = wanted;
    return grown;
}

bool array_grow_out(struct codec_out *out, size_t needed)
{
    return ARRAY_RESERVE(out->ptr, out->cap, needed, FIRST_BYTES);
}
