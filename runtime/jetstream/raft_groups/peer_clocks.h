/* peer_clocks.h: the time of a cluster, for code outside JetStream. Any loop. Nothing here can fail. */
#ifndef JETSTREAM_RAFT_GROUPS_PEER_CLOCKS_H
#define JETSTREAM_RAFT_GROUPS_PEER_CLOCKS_H

#include <stdbool.h>
#include <stdint.h>

struct js_cluster;

/* Returns whether most online servers, and at least two, agree on the time. If so, sets *ahead to the ns by
 * which this server's wall clock is ahead of that time, or to 0 if it is within 10 s. */
bool js_cluster_majority_time(const struct js_cluster *, int64_t *ahead);

#endif
