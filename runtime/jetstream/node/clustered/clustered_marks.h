/* clustered_marks.h: tells each stream up to which index of the meta group's log it has received its goals
 * (control/goal.h).
 *
 * A *mark* follows the goals into each shard's inbox. A stream that has worked off its tasks after a mark has
 * the configuration and the consumers of that mark's index.
 *
 * A *barrier* is an entry of the meta group without an effect. When this server has applied its own, it has
 * everything that was committed before it proposed that barrier.
 *
 * Owner thread: the API loop, unless a comment names another. */
#ifndef JETSTREAM_NODE_CLUSTERED_MARKS_H
#define JETSTREAM_NODE_CLUSTERED_MARKS_H

#include "jetstream/node/clustered/clustered.h"

/* Allocates this module's state, js_clustered.marks. The caller later passes it to free(). */
void js_marks_open(struct js_clustered *);
/* Reports that the goals of all applied entries are posted, so that each shard soon gets a mark with the
 * applied index. */
void js_marks_report(struct js_clustered *);
/* Returns the serial of the mark that will follow a goal which is posted to the shard now. */
uint64_t js_marks_next(struct js_clustered *, const struct js_shard *);
/* Handles JS_EVENT_NEEDS_BARRIER: proposes a barrier, at most once a second. */
void js_marks_propose_barrier(struct js_clustered *);
/* Returns true if a committed entry is a barrier, of whichever server. */
bool js_marks_take_barrier(struct js_clustered *, slice entry);

#endif
