/* overlap.h: which of many subjects have something to do with one another?
 *
 * Uses an overlap_index, and overlap_shapes.h where wildcards cross. Pure; any thread. */
#ifndef JETSTREAM_OVERLAP_H
#define JETSTREAM_OVERLAP_H

#include "jetstream/config/overlap_index.h"

/* Comparisons that one check of a configuration may take, about a second's worth. Thousands of subjects,
 * sources or transforms need far fewer; without a bound a single request could keep a thread for hours. */
#define JS_WORK_MAX  ((size_t)20 << 20)
#define JS_WORK_TEXT " (the limit is 20971520 comparisons)"

enum overlap {
    OVERLAP_NONE,
    OVERLAP_FOUND,
    OVERLAP_TOO_MUCH, /* *work has passed JS_WORK_MAX, or there is no memory */
};

/* The first subject that has the relation to another one of the list. *work grows by the comparisons made. */
enum overlap overlap_find(const slice *subjects, size_t count, subject_relation, size_t *work, size_t *first);

#endif
