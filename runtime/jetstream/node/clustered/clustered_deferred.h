/* clustered_deferred.h: holds requests that the meta leader cannot answer yet, for about four seconds at
 * most.
 *
 * A new cluster has a leader as soon as a quorum is there, but can place little until the last server is. And
 * the leader's table includes its proposals, so an asset that it lacks can return after an election.
 *
 * Owner thread: the API loop. */
#ifndef JETSTREAM_NODE_CLUSTERED_DEFERRED_H
#define JETSTREAM_NODE_CLUSTERED_DEFERRED_H

#include "jetstream/api/api.h"
#include "jetstream/node/clustered/clustered.h"

/* Call it when a task has found no suitable peers. Returns true if more servers are expected; the task then
 * goes to js_clustered_task again soon. After false the caller must refuse the task. */
bool js_clustered_await_servers(struct js_clustered *, struct js_task *);
/* Completes a delete of something that the leader's table lacks. The reply is `outcome` once the removal is
 * committed, and error 10008 if it may never be. The delete is not carried out later. */
void js_clustered_complete_delete(struct js_clustered *, struct js_task *, enum js_error outcome);
/* Lets the held deletes check their outcome in the next turn. Call it when the table or its leader changes.
 */
void js_clustered_wake_deletes(struct js_clustered *);
/* Drops the held tasks without completing them, when the API loop stops. */
void js_clustered_drop_deferred(struct js_clustered *);

#endif
