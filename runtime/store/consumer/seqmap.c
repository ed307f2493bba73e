#include "store/consumer/seqmap.h"

#include "base/array.h"
#include "base/must.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define LEAF_MAX 42 /* a leaf stays below 1 KiB, which allocators serve from a per-thread cache */

struct seqmap_leaf {
    size_t count;
    struct seqmap_entry entries[LEAF_MAX];
};

void seqmap_free(struct seqmap *m)
{
    for (size_t i = 0; i < m->leaf_count; i++)
        free(m->leaves[i]);
    free(m->leaves);
    *m = (struct seqmap){0};
}

/* ---- searching ---- */

static uint64_t last_key(const struct seqmap_leaf *leaf)
{
    return leaf->entries[leaf->count - 1].key;
}

/* Returns the index of the first leaf that has a key >= `key`, or leaf_count. */
static inline size_t leaf_from(const struct seqmap *m, uint64_t key)
{
    size_t low = 0, high = m->leaf_count;
    if (high == 0 || last_key(m->leaves[0]) >= key)
        return 0;
    if (last_key(m->leaves[high - 1]) < key)
        return high;
    uint64_t without_gaps = 1 + (key - last_key(m->leaves[0]) - 1) / LEAF_MAX;
    if (without_gaps < high && last_key(m->leaves[without_gaps - 1]) < key &&
        key <= last_key(m->leaves[without_gaps]))
        return (size_t)without_gaps;
    while (low < high) {
        size_t mid = low + (high - low) / 2;
        if (last_key(m->leaves[mid]) < key)
            low = mid + 1;
        else
            high = mid;
    }
    return low;
}

/* Returns the index of the leaf's first entry with a key >= `key`, or its count. Deliveries mostly add the
 * highest key and acks remove the lowest, so both searches look at the ends first. */
static inline size_t entry_from(const struct seqmap_leaf *leaf, uint64_t key)
{
    size_t low = 0, high = leaf->count;
    if (high == 0 || leaf->entries[0].key >= key)
        return 0;
    if (last_key(leaf) < key)
        return high;
    uint64_t without_gaps = key - leaf->entries[0].key;
    if (without_gaps < high && leaf->entries[without_gaps].key == key)
        return (size_t)without_gaps;
    while (low < high) {
        size_t mid = (low + high) / 2;
        if (leaf->entries[mid].key < key)
            low = mid + 1;
        else
            high = mid;
    }
    return low;
}

static struct seqmap_entry *find_from(const struct seqmap *m, uint64_t key)
{
    size_t i = leaf_from(m, key);
    return i == m->leaf_count ? NULL : &m->leaves[i]->entries[entry_from(m->leaves[i], key)];
}

struct seqmap_entry *seqmap_get(const struct seqmap *m, uint64_t key)
{
    struct seqmap_entry *e = find_from(m, key);
    return e != NULL && e->key == key ? e : NULL;
}

struct seqmap_entry *seqmap_after(const struct seqmap *m, uint64_t key)
{
    return key == UINT64_MAX ? NULL : find_from(m, key + 1);
}

const struct seqmap_entry *seqmap_leaf_entries(const struct seqmap *m, size_t index, size_t *count)
{
    assert(index < m->leaf_count);
    *count = m->leaves[index]->count;
    return m->leaves[index]->entries;
}

/* ---- adding ---- */

/* Inserts an empty leaf, which the caller fills. */
static struct seqmap_leaf *insert_leaf(struct seqmap *m, size_t at)
{
    ARRAY_MUST_RESERVE(m->leaves, m->leaf_cap, m->leaf_count + 1, 4);
    struct seqmap_leaf *leaf = must_malloc(sizeof *leaf);
    leaf->count = 0;
    memmove(&m->leaves[at + 1], &m->leaves[at], (m->leaf_count - at) * sizeof(struct seqmap_leaf *));
    m->leaves[at] = leaf;
    m->leaf_count++;
    return leaf;
}

/* Returns the leaf for a new key, with room for it. A key above all others starts a new leaf instead of
 * splitting the last one, so that rising keys leave full leaves. */
static struct seqmap_leaf *leaf_with_room(struct seqmap *m, uint64_t key)
{
    size_t i = leaf_from(m, key);
    if (i == m->leaf_count)
        return i > 0 && m->leaves[i - 1]->count < LEAF_MAX ? m->leaves[i - 1] : insert_leaf(m, i);
    struct seqmap_leaf *left = m->leaves[i];
    if (left->count < LEAF_MAX)
        return left;
    struct seqmap_leaf *right = insert_leaf(m, i + 1);
    left->count = LEAF_MAX / 2;
    right->count = LEAF_MAX - left->count;
    memcpy(right->entries, &left->entries[left->count], right->count * sizeof right->entries[0]);
    return key < last_key(left) ? left : right;
}

struct seqmap_entry *seqmap_put(struct seqmap *m, uint64_t key)
{
    struct seqmap_entry *e = seqmap_get(m, key);
    if (e != NULL)
        return e;
    struct seqmap_leaf *leaf = leaf_with_room(m, key);
    size_t at = entry_from(leaf, key);
    e = &leaf->entries[at];
    if (at < leaf->count)
        memmove(e + 1, e, (leaf->count - at) * sizeof *e);
    *e = (struct seqmap_entry){.key = key};
    leaf->count++;
    m->count++;
    return e;
}

/* ---- removing ---- */

/* Frees the leaves from..to-1. */
static inline void drop_leaves(struct seqmap *m, size_t from, size_t to)
{
    if (from >= to)
        return;
    for (size_t i = from; i < to; i++)
        free(m->leaves[i]);
    memmove(&m->leaves[from], &m->leaves[to], (m->leaf_count - to) * sizeof(struct seqmap_leaf *));
    m->leaf_count -= to - from;
}

/* Joins leaf `i` and the next one when together they fill at most half a leaf. */
static inline void merge_if_sparse(struct seqmap *m, size_t i)
{
    if (i + 1 >= m->leaf_count)
        return;
    struct seqmap_leaf *left = m->leaves[i];
    const struct seqmap_leaf *right = m->leaves[i + 1];
    if (left->count + right->count > LEAF_MAX / 2)
        return;
    memcpy(&left->entries[left->count], right->entries, right->count * sizeof right->entries[0]);
    left->count += right->count;
    drop_leaves(m, i + 1, i + 2);
}

/* Removes the leaf's keys in lo..hi and returns how many there were. */
static size_t cut(struct seqmap_leaf *leaf, uint64_t lo, uint64_t hi)
{
    size_t from = entry_from(leaf, lo), to = from;
    while (to < leaf->count && leaf->entries[to].key <= hi)
        to++;
    memmove(&leaf->entries[from], &leaf->entries[to], (leaf->count - to) * sizeof leaf->entries[0]);
    leaf->count -= to - from;
    return to - from;
}

void seqmap_remove_between(struct seqmap *m, uint64_t lo, uint64_t hi)
{
    size_t first = leaf_from(m, lo), end = first;
    for (; end < m->leaf_count && m->leaves[end]->entries[0].key <= hi; end++)
        m->count -= cut(m->leaves[end], lo, hi);
    if (end == first)
        return;
    /* Only the first and the last of these leaves can have entries left. */
    drop_leaves(m, first + (m->leaves[first]->count > 0), end - (m->leaves[end - 1]->count > 0));
    merge_if_sparse(m, first);
    if (first > 0)
        merge_if_sparse(m, first - 1);
    assert((m->count == 0) == (m->leaf_count == 0));
    if (m->count == 0)
        seqmap_free(m);
}

bool seqmap_remove(struct seqmap *m, uint64_t key)
{
    size_t before = m->count;
    if (before > 0)
        seqmap_remove_between(m, key, key);
    return m->count < before;
}

void seqmap_remove_upto(struct seqmap *m, uint64_t seq)
{
    seqmap_remove_between(m, 1, seq);
}

void seqmap_remove_above(struct seqmap *m, uint64_t seq)
{
    if (seq < UINT64_MAX)
        seqmap_remove_between(m, seq + 1, UINT64_MAX);
}

/* ---- copies ---- */

struct seqmap_entry *seqmap_sorted(const struct seqmap *m, bool *failed)
{
    struct seqmap_entry *all = m->count == 0 ? NULL : malloc(m->count * sizeof *all);
    *failed = m->count > 0 && all == NULL;
    for (size_t i = 0, n = 0; all != NULL && i < m->leaf_count; n += m->leaves[i++]->count)
        memcpy(&all[n], m->leaves[i]->entries, m->leaves[i]->count * sizeof *all);
    return all;
}

void seqmap_copy(struct seqmap *to, const struct seqmap *from)
{
    *to = (struct seqmap){.count = from->count};
    for (size_t i = 0; i < from->leaf_count; i++) {
        struct seqmap_leaf *leaf = insert_leaf(to, i);
        *leaf = *from->leaves[i];
    }
}
