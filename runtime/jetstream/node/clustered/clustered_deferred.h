/* clustered_deferred.h: holds requests that the meta leader cannot answer yet, for about four seconds at
 * most.
 *
 * A new cluster has a leader as soon as a quorum is there, but can place few streams until the last server
 * has joined. And the leader's table includes its proposals, so an asset that it lacks can return after an
 * election.
 *
 * Owner thread: the API loop, unless a comment names another. */
#ifndef JETSTREAM_NODE_CLUSTERED_DEFERRED_H
#define JETSTREAM_NODE_CLUSTERED_DEFERRED_H

#include "jetstream/node/clustered/clustered.h"

/* Call it when a task has found no suitable peers. Returns true if more servers are expected; the task then
 * goes to js_clustered_task again after the next change. After false the caller must refuse the task. */
bool js_clustered_await_servers(struct js_clustered *, struct js_task *);
/* Like js_clustered_await_servers, but holds the creation of a consumer for up to two seconds while its
 * stream is getting more replicas. */
bool js_clustered_await_replicas(struct js_clustered *, struct js_task *);
/* Completes a delete of something that the leader's table lacks. The reply is `outcome` once the removal is
 * committed, and error 10008 if it may never be. The delete is not carried out later. */
void js_clustered_complete_delete(struct js_clustered *, struct js_task *, enum js_error outcome);
/* Completes the task with success after all entries that this leader has proposed so far are committed. The
 * client gets no reply if the server stops leading before that. */
void js_clustered_confirm(struct js_clustered *, struct js_task *);
/* Publishes a copy of the reply once the meta entries proposed so far are committed. A failed create is thus
 * reported only after the removal of its assignment is committed. With an earlier reply, a change of leader
 * could leave the assignment in place although the client has seen an error. */
void js_clustered_reply_after_commit(void *clustered, slice to, slice body);
/* Reviews the held tasks in the next turn. Call it when the table, its leader or a server's state changes. */
void js_clustered_wake_deferred(void *clustered);
/* Drops the held tasks without completing them, when the API loop stops. */
void js_clustered_drop_deferred(struct js_clustered *);

#endif
