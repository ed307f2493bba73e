/* leader_wait.h: API requests that reach a member while its Raft group has no leader that serves.
 *
 * Every member receives such a request, and keeps a copy. The one that is elected serves its copy, and the
 * others drop theirs. After four seconds without a leader they reply with error 10008, because clients
 * usually wait for five.
 *
 * The struct is zeroed at first, and holds at most HELD_FOR_LEAD. Owner thread: the group's loop. */
#ifndef JETSTREAM_NODE_LEADER_WAIT_H
#define JETSTREAM_NODE_LEADER_WAIT_H

#include "jetstream/node/core/held_queue.h"
#include "raft/raft.h"

struct js_node;
struct js_shard;

struct leader_wait {
    struct js_shard *shard;
    struct held_queue queue;
    struct held_budget budget;
    struct net_timer timer;
};

/* [any loop] Returns false if `leader` is another server that is not known to be down. */
bool leader_wait_is_needed(const struct js_node *, raft_id leader);
/* Keeps a copy of the request. Beyond the bound, and on allocation failure, it logs and drops the request. */
void leader_wait_add(struct leader_wait *, struct js_shard *, const struct internal_msg *);
/* Passes the requests to the API again. */
void leader_wait_serve(struct leader_wait *);
/* Calls leader_wait_serve after so many nanoseconds. */
void leader_wait_retry_after_delay(struct leader_wait *, int64_t delay);
/* Calls leader_wait_serve in a later turn, so that a callback of the Raft group may use it. */
void leader_wait_serve_soon(struct leader_wait *);
/* Drops the requests. Call it also before freeing the struct. */
void leader_wait_drop(struct leader_wait *);

#endif
