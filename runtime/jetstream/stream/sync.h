/* sync.h: makes a stream's store durable for a change of its replicas, without blocking its shard.
 *
 * The stream's writers wait meanwhile, so that the sync ends. A tiered stream blocks instead, because its
 * manifest is saved in the same step. Owner thread: the stream's. */
#ifndef JETSTREAM_STREAM_SYNC_H
#define JETSTREAM_STREAM_SYNC_H

#include "jetstream/stream/stream.h"

/* Returns true once all messages, and all changes from before the first call, would survive a power cut.
 * Otherwise repeat the call in or after the stream's next turn. */
bool stream_sync(struct stream *);
/* Blocks until every purge and delete of an unreplicated stream is durable or rolled back, which rarely needs
 * a wait. Returns false if the rollback has failed. */
bool stream_sync_removals_blocking(struct stream *, int64_t now);
/* Returns true while the sync that stream_sync has started waits for the disk. */
bool stream_awaits_sync(const struct stream *);

#endif
