/* clustered_run.h: acts on changes of the table. It updates the view, and creates, updates or deletes the
 * assets of this server (clustered.h defines these terms).
 *
 * An R1 asset is changed by a task (task.h), and a replicated one by an order (clustered_replicas.h).
 * Both set a goal (hosted/goal.h). What
 * becomes of files that are there already, clustered_stored.h decides. A `void *clustered` is a struct
 * js_clustered, and callers keep their meta_change.
 *
 * Owner thread: the API loop. */
#ifndef JETSTREAM_NODE_CLUSTERED_RUN_H
#define JETSTREAM_NODE_CLUSTERED_RUN_H

#include "jetstream/api/api.h"
#include "jetstream/node/clustered/clustered.h"

/* Applies one change to the view. */
void js_clustered_update_view(void *clustered, const struct meta_change *);
/* Makes the view equal to the given table. Direct consumers, which no table has, stay. */
void js_clustered_rebuild_view(struct js_clustered *, const struct meta_engine *);
/* Acts on one committed change. If its account is not loaded yet, js_clustered_account does so later. */
void js_clustered_run(void *clustered, const struct meta_change *);
/* Acts on the current assignments of a stream and its consumers, as if they were new. */
void js_clustered_run_with_consumers(struct js_clustered *, const struct asset_stream *);
/* Acts on all assignments of an account for which JetStream has just been enabled. */
void js_clustered_account(struct js_node *, struct js_account *);
/* Returns whether the change takes an asset from this server, which must keep running it until the new peers
 * have its data. */
bool js_clustered_lingers(const struct js_clustered *, const struct meta_change *);

/* Completes and frees a task that this file has created, which is one whose `call` is NULL. It replies to the
 * client, if one waits, or reports the failure to the meta leader. */
void js_clustered_done(struct js_node *, struct js_task *, const struct js_task_result *);
/* Reports to the meta leader that this server could not run an assignment. The caller keeps the task. */
void js_clustered_failed(struct js_clustered *, const struct js_task *, const struct js_failure *why);
/* Requests the meta leader to delete an inactive consumer. The request is sent once. */
void js_clustered_expire(struct js_node *, const struct meta_consumer *);
/* Asks the meta leader once to delete the consumer, if it still has that creation time. */
void js_clustered_delete_consumer(struct js_clustered *, slice account, slice stream, slice consumer,
                                  int64_t created);

#endif
