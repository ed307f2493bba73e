/* slow_open.h: opens a stream's file store in a job, and pauses the stream's tasks meanwhile.
 *
 * Creating a store takes several fsyncs, and recovering one after a crash may read many blocks. A job does
 * either, so that the shard keeps serving its other streams. New stores use open_job.h. Recoveries run in
 * order: about as many at once as there are shards, and at least one for each shard.
 *
 * Owner thread: the stream's loop. */
#ifndef JETSTREAM_NODE_SLOW_OPEN_H
#define JETSTREAM_NODE_SLOW_OPEN_H

#include "jetstream/node/hosted/hosted_stream.h"

/* Returns whether a PREPARED stream needs a recovery job, and has files of 64 MiB or more. */
bool hosted_stream_is_large_recovery(const struct hosted_stream *);
/* Starts a job for a PREPARED stream and pauses its tasks. Returns false if no job is needed or memory is
 * short; the caller then calls hosted_stream_open itself. After true, `fn` is called once, perhaps before
 * this returns, and calls hosted_stream_open; the tasks resume afterwards. If the shard has stopped by then,
 * `fn` must not touch the stream. */
bool hosted_stream_slow_open(struct hosted_stream *, const struct stream_config *, int64_t created,
                             void (*fn)(void *ctx), void *ctx);
/* Gives the job's store, with the hooks installed, to the caller, or returns the job's error. Returns
 * STORE_OK with *store NULL if no job has run. */
enum store_rc hosted_stream_take_store(struct hosted_stream *, const struct store_hooks *,
                                       struct store **store);
/* Cancels the recoveries that have not started, and calls their `fn`. The shard must have stopped. */
void hosted_streams_stop_opening(struct js_shard *);

#endif
