#include "base/array.h"

#include "base/must.h"

#include <assert.h>
#include <midge/memory.h>
#include <stdint.h>
#include <stdlib.h>

enum { FIRST_BYTES = 256 };

/* Returns the next capacity, or 0 if its size would overflow. */
static size_t next_capacity(size_t cap, size_t needed, size_t item_size, size_t first_cap)
{
    assert(needed > cap && item_size > 0);
    size_t wanted = cap == 0 ? first_cap : 2 * cap;
    wanted = wanted < needed ? needed : wanted;
    return wanted <= SIZE_MAX / 2 / item_size ? wanted : 0;
}

void *array_grow(void *items, size_t *cap, size_t needed, size_t item_size, size_t first_cap)
{
    size_t wanted = next_capacity(*cap, needed, item_size, first_cap);
    void *grown = wanted > 0 ? realloc(items, wanted * item_size) : NULL;
    if (grown == NULL)
        return items;
    *cap = wanted;
    return grown;
}

void *array_must_grow(void *items, size_t *cap, size_t needed, size_t item_size, size_t first_cap)
{
    *cap = next_capacity(*cap, needed, item_size, first_cap);
    if (*cap == 0)
        must_fail(0);
    return must_realloc(items, *cap * item_size);
}

bool array_grow_out(struct codec_out *out, size_t needed)
{
    return ARRAY_RESERVE(out->ptr, out->cap, needed, FIRST_BYTES);
}

bool array_grow_output_or_abort(struct codec_out *out, size_t needed)
{
    ARRAY_MUST_RESERVE(out->ptr, out->cap, needed, FIRST_BYTES);
    return true;
}

struct codec_out array_must_join(const slice *parts, size_t count)
{
    struct codec_out out = MUST_OUT;
    for (size_t i = 0; i < count; i++)
        codec_out_put(&out, parts[i]);
    return out;
}
