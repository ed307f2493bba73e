/* table_prefetch.h: hints that hide the cache misses of a look-up in a large table (table.h).
 *
 * A caller that knows its next keys fetches the bucket two look-ups ahead and the item one ahead. The hints
 * change nothing, and need the same locking as a look-up. */
#ifndef BASE_TABLE_PREFETCH_H
#define BASE_TABLE_PREFETCH_H

#include "base/table.h"

static inline void table_prefetch_bucket(const struct table *t, uint64_t hash)
{
    const struct table_buckets *b = hash < t->moved ? &t->next : &t->now;
    if (b->bits > 0)
        __builtin_prefetch(&b->at[hash >> (64 - b->bits)]);
}

/* Reads the bucket, and fetches the link of its first item and the byte `key_offset` after it. Every item
 * must reach that far. */
static inline void table_prefetch_item(const struct table *t, uint64_t hash, size_t key_offset)
{
    const struct table_link *link = table_chain(t, hash);
    if (link == NULL)
        return;
    __builtin_prefetch(link);
    __builtin_prefetch((const char *)link + key_offset);
}

#endif
