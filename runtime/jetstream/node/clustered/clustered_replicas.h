/* clustered_replicas.h: creates, updates, deletes and reopens the replicated streams and consumers of this
 * server.
 *
 * An "order" is a goal (hosted/goal.h) with its copy of the assignment. The client gets its reply from the
 * asset's leader. An order is logged and dropped on allocation failure.
 *
 * Owner thread: the API loop, unless a function names another. */
#ifndef JETSTREAM_NODE_CLUSTERED_REPLICAS_H
#define JETSTREAM_NODE_CLUSTERED_REPLICAS_H

#include "jetstream/node/clustered/clustered.h"
#include "jetstream/node/removal.h"

/* Orders a stream to be created or updated for META_RUN, and otherwise to be removed from this server for
 * that reason. */
void js_replicas_stream(struct js_clustered *, const struct meta_change *, enum js_removal_reason);
/* Does the same for a consumer, if its stream is on this server. */
void js_replicas_consumer(struct js_clustered *, const struct meta_change *);
/* Tests whether a failed replica can write again. If so, it is closed and opened. Otherwise another probe is
 * scheduled (clustered_reopen.h). */
void js_replicas_probe(struct js_account *, slice stream);

/* [stream's loop] Discards a replica whose store does not match its log. In later turns its files are
 * deleted, and it is created again and catches up from its peers. */
void js_replicas_reset(struct hosted_stream *);
/* [stream's loop] Reports that the stream or one of its consumers could not write. When the disk works again,
 * they are opened as after a restart, and the log supplies what is missing. */
void js_replicas_reopen(struct hosted_stream *);

#endif
