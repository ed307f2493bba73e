/* clustered_goals.h: turns an assignment into a goal (control/goal.h), whatever its number of replicas.
 *
 *     the goal fails for     the client gets                  afterwards
 *     a new R1 asset         the error from the meta leader   the meta leader deletes the assignment
 *     lack of memory         no reply from this server        this server tries again (clustered_reopen.c)
 *     a follower             the reply of another replica     the same
 *     anything else          the error                        the same
 *
 * Owner thread: the API loop, unless a comment names another. */
#ifndef JETSTREAM_NODE_CLUSTERED_GOALS_H
#define JETSTREAM_NODE_CLUSTERED_GOALS_H

#include "jetstream/node/clustered/clustered.h"

/* Posts the goal that makes this server run the stream or consumer of a change with META_RUN. With `again`
 * the assignment has run before, and no client waits. Returns false on allocation failure. */
bool js_clustered_want(struct js_clustered *, const struct meta_change *, bool again);
/* Like js_clustered_want, for a change that removes an asset from this server. */
bool js_clustered_want_removal(struct js_clustered *, const struct meta_change *, enum js_removal_reason,
                               bool again);
/* Returns a waiter (waiter.h) for the request that an assignment names, or NULL on allocation failure. */
struct js_waiter *js_clustered_client(const struct js_clustered *, const struct meta_change *,
                                      enum js_task_kind);
/* Reports to the meta leader that this server could not run an assignment. The caller keeps the task. */
void js_clustered_failed(struct js_clustered *, const struct js_task *, const struct js_failure *why);

#endif
