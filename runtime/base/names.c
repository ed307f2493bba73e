#include "base/names.h"

#include "base/array.h"

#include <stdlib.h>

/* Returns the index of the first item whose name is not below `name`. */
static size_t lower_bound(const struct names *n, slice name)
{
    size_t low = 0, high = n->count;
    while (low < high) {
        size_t mid = low + (high - low) / 2;
        if (slice_cmp(n->items[mid].name, name) < 0)
            low = mid + 1;
        else
            high = mid;
    }
    return low;
}

static bool is_at(const struct names *n, size_t at, slice name)
{
    return at < n->count && slice_eq(n->items[at].name, name);
}

void *names_get(const struct names *n, slice name)
{
    size_t at = lower_bound(n, name);
    return is_at(n, at, name) ? n->items[at].value : NULL;
}

void names_put(struct names *n, slice name, void *value)
{
    ARRAY_MUST_RESERVE(n->items, n->cap, n->count + 1, 8);
    size_t at = lower_bound(n, name);
    memmove(n->items + at + 1, n->items + at, (n->count - at) * sizeof(*n->items));
    n->items[at] = (struct named){name, value};
    n->count++;
}

void *names_take(struct names *n, slice name)
{
    size_t at = lower_bound(n, name);
    if (!is_at(n, at, name))
        return NULL;
    void *value = n->items[at].value;
    n->count--;
    memmove(n->items + at, n->items + at + 1, (n->count - at) * sizeof(*n->items));
    return value;
}
