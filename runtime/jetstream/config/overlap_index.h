/* overlap_index.h: finds the subjects in a list that overlap a given one, without comparing it with each.
 *
 * The list is sorted token by token, which makes it a trie: subjects with the same first tokens form a range.
 * A literal token of the query descends into two ranges (its own, and that of "*"), a wildcard into all. So a
 * query costs O(tokens * log n) unless its wildcards face many different tokens. Every step counts as work.
 *
 * Pure; any thread. The list is borrowed until overlap_index_free. */
#ifndef JETSTREAM_OVERLAP_INDEX_H
#define JETSTREAM_OVERLAP_INDEX_H

#include <midge/slice.h>

/* codec_subject_collide, or a relation that implies it, such as codec_subject_subset. */
typedef bool (*subject_relation)(slice a, slice b);

struct overlap_index {
    const slice **sorted;
    size_t count;
};

void overlap_index_init(struct overlap_index *, const slice *subjects, size_t count);
void overlap_index_free(struct overlap_index *);

/* Returns a member for which relation(*subject, member) holds, or NULL. When `subject` points into the list,
 * that member is left out. *work grows by the steps taken, which are O(tokens * n) at worst. */
const slice *overlap_index_find(const struct overlap_index *, const slice *subject, subject_relation,
                                size_t *work);

#endif
