/* problems.h: finds the problems of a stream's mirror and sources (base/problem.h).
 *
 * Owner thread: the stream's. */
#ifndef JETSTREAM_SOURCE_PROBLEMS_H
#define JETSTREAM_SOURCE_PROBLEMS_H

#include "base/problem.h"

struct sourcing;

/* Reports the findings under the names in `about`, with the origin's name as their subject. */
void sourcing_find_problems(const struct sourcing *, int64_t now, struct finding about,
                            const struct finding_sink *);

#endif
