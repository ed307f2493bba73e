/* filter_index.h: who has a filter that matches a subject.
 *
 * A tree of tokens whose edges are one hash, so that a lookup costs O(tokens) times the wildcards on the way
 * however many filters there are. One owner. */
#ifndef JETSTREAM_FILTER_INDEX_H
#define JETSTREAM_FILTER_INDEX_H

#include <midge/slice.h>

struct filter_index;

/* NULL without memory. `seed` of the hash: random. */
struct filter_index *filter_index_new(uint64_t seed);
void filter_index_free(struct filter_index *);

/* `pattern` is a valid subscription subject; empty means ">". The same pair may be added once. false without
 * memory: nothing has changed. */
bool filter_index_add(struct filter_index *, slice pattern, void *who);
/* It was added. */
void filter_index_remove(struct filter_index *, slice pattern, void *who);

/* Call fn for each who has a filter that matches, once for each such filter, until it returns false; then the
 * result is false. fn must not change the index. *failed is set when memory was short and somebody may have
 * been passed over. */
bool filter_index_each(struct filter_index *, slice subject, bool (*fn)(void *ctx, void *who), void *ctx,
                       bool *failed);

#endif
