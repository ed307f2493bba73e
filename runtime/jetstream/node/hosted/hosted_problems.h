/* hosted_problems.h: finds the problems of the parts that an open stream may have (base/problem.h).
 *
 * Owner thread: the stream's loop. */
#ifndef JETSTREAM_NODE_HOSTED_PROBLEMS_H
#define JETSTREAM_NODE_HOSTED_PROBLEMS_H

#include "base/problem.h"

struct hosted_stream;

/* Reports on the mirror and the sources, if they run here, under the names in `about`. */
void hosted_source_find_problems(const struct hosted_stream *, struct finding about,
                                 const struct finding_sink *);

/* Begins to time the newest unconfirmed publish of a leader, unless one is being timed. */
void hosted_latency_begin(struct hosted_stream *);
/* Enters the result in hosted_stream.latency once that publish is confirmed. Each turn calls it meanwhile. */
void hosted_latency_check(struct hosted_stream *);

#endif
