/* stream_group_lost.h: the way out of a catch-up that no replica can serve.
 *
 * If damage has cut the end off every replica's files, each waits for messages that its snapshot names, and
 * none may lead. Owner thread: the stream's. */
#ifndef JETSTREAM_CLUSTER_STREAM_GROUP_LOST_H
#define JETSTREAM_CLUSTER_STREAM_GROUP_LOST_H

#include "jetstream/cluster/replication/stream_group.h"

/* Ends the catch-up of a file store, and marks what it has not brought as damage: the repair engine then
 * collects what each peer still has. Does nothing when no catch-up runs, or when the store fails. */
void stream_group_abandon_catchup(struct stream_group *, int64_t now);

#endif
