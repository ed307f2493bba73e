/* clustered_run.h: acts on changes of the table. It updates the view, and creates, updates or deletes
 * the assets of this server (clustered.h defines these terms).
 *
 * copy_verdict.h decides what becomes of an asset's files that already exist on this server. A `void
 * *clustered` is a struct js_clustered, and callers keep their meta_change.
 *
 * Owner thread: the API loop, unless a comment names another. */
#ifndef JETSTREAM_NODE_CLUSTERED_RUN_H
#define JETSTREAM_NODE_CLUSTERED_RUN_H

#include "jetstream/node/clustered/clustered.h"

/* Applies one change to the view. */
void js_clustered_update_view(void *clustered, const struct meta_change *);
/* Makes the view equal to the given table. Direct consumers, which no table has, stay. */
void js_clustered_rebuild_view(struct js_clustered *, const struct meta_engine *);
/* Acts on one committed change. If its account is not loaded yet, js_clustered_account does so later. */
void js_clustered_run(void *clustered, const struct meta_change *);
/* Acts on the current assignments of a stream and its consumers, as if they were new. */
void js_clustered_run_with_consumers(struct js_clustered *, const struct asset_stream *);
/* These post the goals of a stream and its consumers, or of all this server's assets, again, as after a
 * restart. */
void js_clustered_run_again(struct js_clustered *, const struct asset_stream *);
void js_clustered_run_all_again(struct js_clustered *);
/* Posts the goals again only for the hosted streams that have a Raft group. */
void js_clustered_run_replicas_again(struct js_clustered *);
/* Runs the consumers that have no files here, and so had to wait until the table was current. */
void js_clustered_run_missing_consumers(struct js_clustered *);
/* Acts on all assignments of an account for which JetStream has just been enabled. */
void js_clustered_account(struct js_node *, struct js_account *);
/* Returns whether the change takes an asset from this server, which must keep running it until the new peers
 * have its data. */
bool js_clustered_lingers(const struct js_clustered *, const struct meta_change *);

/* Asks the meta leader once to delete the consumer, if it still has that creation time. */
void js_clustered_delete_consumer(struct js_clustered *, slice account, slice stream, slice consumer,
                                  int64_t created);

#endif
