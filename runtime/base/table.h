/* table.h: an intrusive hash table that grows and shrinks with its contents, a few buckets at a time.
 *
 * An item embeds a `struct table_link`. The table stores hashes and never sees keys: the caller hashes a key
 * with table_hash, and compares the keys of the items that have this hash. Several items may have the same
 * key. Items that are named by one byte string embed a `struct table_item` instead, and use table_put and
 * table_get.
 *
 * Cost. Adding, finding and removing take constant time, also during a resize. A table holds one to eight
 * pointers for each item, and an empty one owns no memory.
 *
 * A table starts as {.seed = random}; without the seed a peer cannot choose keys that collide. The caller
 * owns the items and provides any locking. No call fails: on allocation failure the chains get longer.
 *
 * Tests: test_table */
#ifndef BASE_TABLE_H
#define BASE_TABLE_H

#include "base/container_of.h"
#include "base/hash.h"

struct table_link {
    struct table_link *next;
    uint64_t hash;
};

/* The highest `bits` of a hash select its bucket. With 0 bits there is one bucket, and it is `only`. */
struct table_buckets {
    union {
        struct table_link **at;
        struct table_link *only;
    };
    unsigned bits;
};

struct table {
    /* The current bucket array. */
    struct table_buckets now;
    /* During a resize, the hashes below `moved` are in `next` already. Otherwise `moved` is 0. */
    struct table_buckets next;
    uint64_t moved;
    size_t count;
    uint64_t seed;
};

static inline uint64_t table_hash(const struct table *t, slice key)
{
    return hash_bytes(key, t->seed);
}

static inline uint64_t table_hash_u64(const struct table *t, uint64_t key)
{
    return hash_bytes(slice_make(&key, sizeof key), t->seed);
}

static inline struct table_link *table_chain(const struct table *t, uint64_t hash)
{
    const struct table_buckets *b = hash < t->moved ? &t->next : &t->now;
    return b->bits == 0 ? b->only : b->at[hash >> (64 - b->bits)];
}

static inline struct table_link *table_skip_to(struct table_link *link, uint64_t hash)
{
    while (link != NULL && link->hash != hash)
        link = link->next;
    return link;
}

/* Returns the first item with this hash, or NULL. */
static inline struct table_link *table_first(const struct table *t, uint64_t hash)
{
    return table_skip_to(table_chain(t, hash), hash);
}

/* Returns the next item with the hash of `link`, or NULL. */
static inline struct table_link *table_next(const struct table_link *link)
{
    return table_skip_to(link->next, link->hash);
}

/* Prefetches the buckets of these hashes and their first two items, so that the cache misses of several
 * searches overlap. */
void table_prefetch(const struct table *, const uint64_t *hashes, size_t count);

void table_add(struct table *, struct table_link *, uint64_t hash);
/* The item must be in the table. */
void table_remove(struct table *, struct table_link *);

/* Returns the item that follows `link`, the first one for NULL, and NULL at the end. Adding or removing an
 * item changes the order; table_sweep allows that. */
struct table_link *table_after(const struct table *, const struct table_link *link);

/* Returns false to have the item removed; it may free the item then. It must not call the table. */
typedef bool (*table_keep_fn)(void *ctx, struct table_link *);

/* Calls `keep` for the items of the next buckets, and subtracts 1 from *budget for each item and each bucket.
 * *cursor starts at 0. Returns true at the end of the table. The table may change between calls: an item that
 * stays in it is visited exactly once. */
bool table_sweep_some(struct table *, uint64_t *cursor, size_t *budget, table_keep_fn keep, void *ctx);
/* Calls `keep` for every item. */
void table_sweep(struct table *, table_keep_fn keep, void *ctx);

/* Empties the table and returns its items, chained by `next`. */
struct table_link *table_take_all(struct table *);
/* Empties the table and frees each item, whose link must be its first member. */
void table_free_items(struct table *);

/* Returns the bytes of the table's buckets. */
size_t table_memory(const struct table *);

/* ---- items with a name ---- */

struct table_item {
    struct table_link link;
    slice key; /* points into the item */
};

static inline void table_put(struct table *t, struct table_item *item, slice key)
{
    item->key = key;
    table_add(t, &item->link, table_hash(t, key));
}

static inline void table_drop(struct table *t, struct table_item *item)
{
    table_remove(t, &item->link);
}

/* Returns the table_item with this key, or NULL. A struct that begins with it needs no cast. */
void *table_get(const struct table *, slice key);

/* As table_after, for a table of table_items. */
static inline void *table_item_after(const struct table *t, const struct table_item *item)
{
    return table_after(t, item == NULL ? NULL : &item->link);
}

#endif
