/* sync.h: makes a stream's store durable for a change of its replicas, while its shard goes on.
 *
 * The stream's writers wait meanwhile, so that the sync ends. A tiered stream blocks instead, because its
 * manifest is saved in the same step. Owner thread: the stream's. */
#ifndef JETSTREAM_STREAM_SYNC_H
#define JETSTREAM_STREAM_SYNC_H

#include "jetstream/stream/stream.h"

/* Returns true if a power cut can take no message, and no change from before the first call. Otherwise repeat
 * the call in or after the stream's next turn. */
bool stream_sync(struct stream *);
/* Returns true while that waits for the disk. */
bool stream_awaits_sync(const struct stream *);

#endif
