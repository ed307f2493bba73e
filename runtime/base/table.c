/* Buckets lie in the order of their hashes. A resize and a sweep therefore each have a hash as their cursor,
 * which means the same whatever the number of buckets. */
#include "base/table.h"

#include "base/prefetch.h"
#include "base/table_bulk.h"

#include <assert.h>
#include <stdlib.h>

enum {
    CHAIN_MAX = 4, /* Up to this many items form a single chain, without a bucket array. */
    BITS_MIN = 4,  /* The smallest bucket array has 2^BITS_MIN buckets. */
    /* The number of buckets of the smaller array that each insertion or removal moves during a resize. */
    MOVE_STEP = 16,
    /* The number of buckets that a resize prefetches ahead of the one that it moves. */
    MOVE_AHEAD = 2 * MOVE_STEP,
};

static size_t size_of(const struct table_buckets *b)
{
    return (size_t)1 << b->bits;
}

static struct table_link **bucket_in(struct table_buckets *b, uint64_t hash)
{
    return b->bits == 0 ? &b->only : &b->at[hash >> (64 - b->bits)];
}

static struct table_link **bucket_of(struct table *t, uint64_t hash)
{
    return bucket_in(hash < t->moved ? &t->next : &t->now, hash);
}

/* Returns the highest hash of the bucket that has `hash`. */
static uint64_t last_hash_in_bucket(const struct table_buckets *b, uint64_t hash)
{
    return hash | UINT64_MAX >> b->bits;
}

static uint64_t last_hash_of_current_bucket(const struct table *t, uint64_t hash)
{
    return last_hash_in_bucket(hash < t->moved ? &t->next : &t->now, hash);
}

static void free_buckets(struct table_buckets *b)
{
    if (b->bits > 0)
        free(b->at);
    *b = (struct table_buckets){0};
}

static void push(struct table_link **bucket, struct table_link *link)
{
    link->next = *bucket;
    *bucket = link;
}

/* Fetches the items that later changes will move, since each is a cache miss in a large table: the first of
 * a distant bucket, and the second of a nearer one, whose first has arrived by now. */
static void prefetch_ahead(const struct table_buckets *from, struct table_link *const *b)
{
    if (from->bits == 0 || (size_t)(b - from->at) + MOVE_AHEAD >= size_of(from))
        return;
    prefetch(b[MOVE_AHEAD]);
    if (b[MOVE_STEP] != NULL)
        prefetch(b[MOVE_STEP]->next);
}

/* Moves the hashes of one bucket of the smaller array. The new buckets are cleared only now, so that starting
 * a resize touches no memory. */
static void migrate_next_bucket(struct table *t)
{
    uint64_t first = t->moved,
             last = last_hash_in_bucket(t->now.bits < t->next.bits ? &t->now : &t->next, first);
    for (struct table_link **b = bucket_in(&t->next, first); b <= bucket_in(&t->next, last); b++)
        *b = NULL;
    for (struct table_link **b = bucket_in(&t->now, first); b <= bucket_in(&t->now, last); b++) {
        prefetch_ahead(&t->now, b);
        for (struct table_link *link = *b, *next; link != NULL; link = next) {
            next = link->next;
            push(bucket_in(&t->next, link->hash), link);
        }
    }
    t->moved = last + 1;
    if (t->moved == 0) {
        free_buckets(&t->now);
        t->now = t->next;
        t->next = (struct table_buckets){0};
    }
}

static void start_resize(struct table *t, unsigned bits)
{
    struct table_link **at = reallocarray(NULL, (size_t)1 << bits, sizeof(struct table_link *));
    if (at == NULL)
        return;
    t->next = (struct table_buckets){.at = at, .bits = bits};
    migrate_next_bucket(t);
}

/* Starts or continues a resize, or frees the buckets of an empty table. Call it after each change. */
static void resize_step(struct table *t)
{
    if (t->count == 0) {
        free_buckets(&t->now);
        free_buckets(&t->next);
        t->moved = 0;
    } else if (t->moved != 0) {
        for (unsigned i = 0; i < MOVE_STEP && t->moved != 0; i++)
            migrate_next_bucket(t);
    } else if (t->count > CHAIN_MAX && t->count > size_of(&t->now)) {
        start_resize(t, t->now.bits == 0 ? BITS_MIN : t->now.bits + 1);
    } else if (t->now.bits >= BITS_MIN + 2 && t->count < size_of(&t->now) / 8) {
        start_resize(t, t->now.bits - 2);
    }
}

void table_prefetch(const struct table *t, const uint64_t *hashes, size_t count)
{
    /* The buckets are loaded in a separate loop, so that their cache misses overlap. */
    for (size_t i = 0; i < count; i++)
        prefetch(table_chain(t, hashes[i]));
    for (size_t i = 0; i < count; i++) {
        const struct table_link *first = table_chain(t, hashes[i]);
        if (first != NULL)
            prefetch(first->next);
    }
}

void table_add(struct table *t, struct table_link *link, uint64_t hash)
{
    link->hash = hash;
    push(bucket_of(t, hash), link);
    t->count++;
    resize_step(t);
}

void table_remove(struct table *t, struct table_link *link)
{
    struct table_link **at = bucket_of(t, link->hash);
    for (; *at != link; at = &(*at)->next)
        assert(*at != NULL);
    *at = link->next;
    t->count--;
    resize_step(t);
}

struct table_link *table_after(const struct table *t, const struct table_link *link)
{
    struct table_link *next = link == NULL ? table_chain(t, 0) : link->next;
    uint64_t hash = link == NULL ? 0 : link->hash;
    while (next == NULL && (hash = last_hash_of_current_bucket(t, hash) + 1) != 0)
        next = table_chain(t, hash);
    return next;
}

bool table_sweep_some(struct table *t, uint64_t *cursor, size_t *budget, table_keep_fn keep, void *ctx)
{
    while (*budget > 0) {
        size_t cost = 1, before = t->count;
        for (struct table_link **at = bucket_of(t, *cursor); *at != NULL; cost++) {
            struct table_link *link = *at, *next = link->next;
            /* After a shrink, the bucket may hold items that were visited already. */
            if (link->hash < *cursor || keep(ctx, link)) {
                at = &link->next;
            } else {
                *at = next;
                t->count--;
            }
        }
        *budget -= cost < *budget ? cost : *budget;
        *cursor = last_hash_of_current_bucket(t, *cursor) + 1;
        if (t->count < before)
            resize_step(t);
        if (*cursor == 0)
            return true;
    }
    return false;
}

void table_sweep(struct table *t, table_keep_fn keep, void *ctx)
{
    uint64_t cursor = 0;
    size_t budget = SIZE_MAX;
    (void)table_sweep_some(t, &cursor, &budget, keep, ctx);
}

struct table_link *table_take_all(struct table *t)
{
    struct table_link *all = NULL;
    for (struct table_link *link = table_after(t, NULL), *next; link != NULL; link = next) {
        next = table_after(t, link);
        push(&all, link);
    }
    t->count = 0;
    resize_step(t);
    return all;
}

void table_free_items(struct table *t)
{
    for (struct table_link *link = table_after(t, NULL), *next; link != NULL; link = next) {
        next = table_after(t, link);
        free(link);
    }
    t->count = 0;
    resize_step(t);
}

void table_forget_all(struct table *t)
{
    t->count = 0;
    resize_step(t);
}

static void push_chain(struct table *t, struct table_link *chain)
{
    const struct table_link *ahead = chain;
    for (size_t lead = 0; chain != NULL; lead--) {
        struct table_link *next = chain->next;
        for (; ahead != NULL && lead < MOVE_AHEAD; ahead = ahead->next, lead++)
            prefetch(bucket_of(t, ahead->hash));
        push(bucket_of(t, chain->hash), chain);
        chain = next;
    }
}

void table_add_all(struct table *t, struct table_link *chain, size_t count)
{
    size_t total = t->count + count;
    struct table_buckets wide = {.bits = BITS_MIN};
    while (size_of(&wide) < total)
        wide.bits++;
    if (total > CHAIN_MAX && wide.bits > t->now.bits &&
        (wide.at = calloc(size_of(&wide), sizeof(struct table_link *))) != NULL) {
        struct table_link *old = table_take_all(t);
        t->now = wide;
        push_chain(t, old);
    }
    push_chain(t, chain);
    t->count = total;
}

size_t table_memory(const struct table *t)
{
    size_t buckets = (t->now.bits > 0 ? size_of(&t->now) : 0) + (t->next.bits > 0 ? size_of(&t->next) : 0);
    return buckets * sizeof(struct table_link *);
}

void *table_get(const struct table *t, slice key)
{
    struct table_link *link = table_first(t, table_hash(t, key));
    while (link != NULL && !slice_eq(CONTAINER_OF(link, struct table_item, link)->key, key))
        link = table_next(link);
    return link;
}
