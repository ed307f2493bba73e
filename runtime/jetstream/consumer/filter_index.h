/* filter_index.h: finds the owners of the subject filters that match a subject.
 *
 * The index is a trie of tokens whose edges share one hash table. The cost of a lookup depends on the
 * subject's tokens and the wildcard branches that match, not on the number of filters. An owner is an
 * opaque pointer. One thread owns the index, also for lookups. */
#ifndef JETSTREAM_FILTER_INDEX_H
#define JETSTREAM_FILTER_INDEX_H

#include <midge/slice.h>

struct filter_index;

/* Returns an empty index. `seed` is a random seed for the hash. */
struct filter_index *filter_index_new(uint64_t seed);
/* Frees the index, which may be NULL. */
void filter_index_free(struct filter_index *);

/* Adds a filter for an owner, and copies the pattern. `pattern` must be a valid subscription subject, and
 * an empty one means ">". A pair may be added only once. */
void filter_index_add(struct filter_index *, slice pattern, void *owner);
/* Removes a pair that was added. */
void filter_index_remove(struct filter_index *, slice pattern, void *owner);

/* Calls `fn` with the owner of each matching filter. Stops and returns false as soon as `fn` returns false.
 * `fn` must not change or search the index. */
bool filter_index_each(struct filter_index *, slice subject, bool (*fn)(void *ctx, void *owner), void *ctx);

#endif
