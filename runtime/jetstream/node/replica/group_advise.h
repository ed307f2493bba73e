/* group_advise.h: publishes the advisories about the Raft group of a stream or consumer.
 *
 * Owner thread: the stream's loop. */
#ifndef JETSTREAM_NODE_GROUP_ADVISE_H
#define JETSTREAM_NODE_GROUP_ADVISE_H

#include "jetstream/cluster/groups/manager.h"
#include "jetstream/node/hosted/hosted_stream.h"

enum group_advisory { GROUP_LEADER_ELECTED, GROUP_QUORUM_LOST };

/* Publishes the advisory in the stream's account and in the system account, where it has subscribers.
 * `consumer` is NULL for the stream's own group. GROUP_LEADER_ELECTED names this server as the leader. */
void group_advise(struct hosted_stream *, const char *consumer, const struct raft_group *,
                  enum group_advisory);
/* Call it after a failed write. If less than 1 MiB of the disk is free, it logs an error and publishes
 * OUT_OF_STORAGE in the system account. */
void group_advise_full(const struct hosted_stream *);

#endif
