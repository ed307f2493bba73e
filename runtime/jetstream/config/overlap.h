/* overlap.h: finds overlapping subjects within one list, with a bound on the work.
 *
 * It uses overlap_index.h, and overlap_shapes.h where wildcards cross. The function may be called on any
 * thread. */
#ifndef JETSTREAM_OVERLAP_H
#define JETSTREAM_OVERLAP_H

#include "jetstream/config/overlap_index.h"

/* The comparisons that validating one configuration may take, about a second's worth. Thousands of
 * subjects, sources or transforms need far fewer. Without a bound, a single request could occupy a thread
 * for hours. */
#define JS_WORK_MAX  ((size_t)20 << 20)
#define JS_WORK_TEXT " (the limit is 20971520 comparisons)"

enum overlap {
    OVERLAP_NONE,
    OVERLAP_FOUND,
    OVERLAP_TOO_MUCH, /* *work has passed JS_WORK_MAX */
};

/* Finds the first subject that has the relation to another one in the list. With OVERLAP_FOUND, *first is
 * its index. Adds the comparisons to *work. */
enum overlap overlap_find(const slice *subjects, size_t count, subject_relation, size_t *work, size_t *first);

#endif
