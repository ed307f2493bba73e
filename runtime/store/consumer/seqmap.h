/* seqmap.h: an ordered map from stream sequences to two numbers, such as a consumer's pending messages.
 *
 * Entries lie in sorted leaves under one sorted array of leaves. A look-up costs two binary searches.
 * Appending and removing the lowest key, which is what consumers mostly do, need no search for the leaf.
 * Memory follows the count down as well as up.
 *
 * Keys are never 0. One owner thread. Zeroed memory is an empty map. A pointer to an entry is valid until the
 * next put or remove. */
#ifndef STORE_CONSUMER_SEQMAP_H
#define STORE_CONSUMER_SEQMAP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct seqmap_entry {
    uint64_t key;
    uint64_t a;
    int64_t b;
};

struct seqmap {
    struct seqmap_leaf **leaves; /* by rising keys; none is empty */
    size_t leaf_count, leaf_cap;
    size_t count; /* of entries */
};

void seqmap_free(struct seqmap *); /* leaves an empty map */
/* NULL when absent. */
struct seqmap_entry *seqmap_get(const struct seqmap *, uint64_t key);
/* Returns the entry with the lowest key above `key`, or NULL. Key 0 gives the first entry. */
struct seqmap_entry *seqmap_after(const struct seqmap *, uint64_t key);
/* Returns the `count` entries of leaf `index`, which is below leaf_count. The leaves in turn give all entries
 * by rising key, without a search or a copy. */
const struct seqmap_entry *seqmap_leaf_entries(const struct seqmap *, size_t index, size_t *count);
/* Returns the key's entry. A missing entry is created with zero values. */
struct seqmap_entry *seqmap_put(struct seqmap *, uint64_t key);
bool seqmap_remove(struct seqmap *, uint64_t key);
/* Drop every key in lo..hi. These three cost what they remove. */
void seqmap_remove_between(struct seqmap *, uint64_t lo, uint64_t hi);
/* Drop every key <= seq. */
void seqmap_remove_upto(struct seqmap *, uint64_t seq);
void seqmap_remove_above(struct seqmap *, uint64_t seq);
/* Entries by rising key in memory that the caller frees; NULL when empty or out of memory (*failed tells). */
struct seqmap_entry *seqmap_sorted(const struct seqmap *, bool *failed);
void seqmap_copy(struct seqmap *to, const struct seqmap *from);

#endif
