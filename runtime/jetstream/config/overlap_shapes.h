/* overlap_shapes.h: rules out overlaps in a list whose wildcards cross, such as "a1.*.x" beside "*.b1.y".
 *
 * An overlap_index compares each such subject with all that cross it. But a list has few shapes, a shape
 * being the number of tokens and the places of the wildcards. Two subjects can be related only if they agree
 * wherever both shapes have literal tokens, so hashes of those tokens find the candidates in
 * O(shapes * n log n). Pure; any thread. */
#ifndef JETSTREAM_OVERLAP_SHAPES_H
#define JETSTREAM_OVERLAP_SHAPES_H

#include "jetstream/config/overlap_index.h"

#define OVERLAP_SHAPES_MAX 16

/* Returns an array, which the caller frees, with one flag per subject. A false flag proves that the subject
 * has the given relation to no other. Returns NULL if there are more than OVERLAP_SHAPES_MAX wildcard
 * layouts, or if a subject is invalid or has more than 32 tokens. */
bool *overlap_suspects(const slice *subjects, size_t count, subject_relation);

#endif
