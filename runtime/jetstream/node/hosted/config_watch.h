/* config_watch.h: keeps a replica's group in step with the configuration that comes from the meta group
 * (docs/internals/stream-apply.md). It tells the group how far this server has followed the meta group's log,
 * notices a leader that writes no policy entries, and has followers track the positions of sources.
 *
 * Owner thread: the stream's loop. Zeroed memory is the initial state. */
#ifndef JETSTREAM_NODE_CONFIG_WATCH_H
#define JETSTREAM_NODE_CONFIG_WATCH_H

#include "jetstream/cluster/groups/manager.h"
#include "jetstream/cluster/replication/stream_group.h"
#include "jetstream/node/hosted/hosted_stream.h"

struct config_watch {
    uint64_t informed_orders; /* hosted_stream.orders_done when the group was last informed */
    uint64_t tracked_orders;  /* the same for the sources, plus one; 0: they are not tracked yet */
    uint64_t interest_index;  /* stream_group_interest_index, when consumers last heard of it */
    int64_t poll_delay;
    /* Monotonic, 0 for never: since when this leader lags in the meta group, and since when it has done so at
     * `stuck_index` although that group has a leader. */
    int64_t lagging_since, stuck_since;
    uint64_t stuck_index;
    /* The term whose leader has written no policy, and since when (monotonic) this follower is current in it.
     */
    uint64_t silent_term;
    int64_t silent_since;
};

/* Gives the group this server's position in the meta group's log. Call it before each stream_group_turn. */
void config_watch_before(struct config_watch *, struct hosted_stream *, struct stream_group *);
/* Checks the leader and the lag. Call it after stream_group_turn. Returns when the next turn is needed at the
 * latest, or STORE_TIME_NONE. */
int64_t config_watch_after(struct config_watch *, struct hosted_stream *, struct stream_group *,
                           struct raft_group *, int64_t now);
/* Returns whether a new leader may take messages and requests. It waits, for 30 seconds at most, while its
 * configuration is outdated. */
bool config_watch_may_lead(const struct config_watch *, const struct hosted_stream *,
                           const struct stream_group *);
/* Returns whether any known JetStream server is older than 2.15. */
bool config_watch_has_old_peers(const struct hosted_stream *);

#endif
