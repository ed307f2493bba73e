/* fitness.h: whether a server can serve. Elections, handovers and placement all use this one check.
 *
 * A server *can serve* a stream if it is available (peers.h), its disk makes progress and has room, its clock
 * agrees with the others, and its replica of that stream is current, fits the storage limit and can reach its
 * tier. This is only a preference: if no server qualifies, the callers choose as if all did.
 *
 * A server *has failed* if its disk has lately refused a write, or hung. It may then know of no leader,
 * although the others have one. So it leaves replies to the members that have not failed, if there are any.
 *
 * Each server checks itself once a second. While anything is wrong, it publishes a *report*, which the others
 * keep in their table of servers. A server without a report, such as a Go server, can serve.
 *
 * manager.h explains the labels that name each function's thread. No function fails. */
#ifndef JETSTREAM_CLUSTER_FITNESS_H
#define JETSTREAM_CLUSTER_FITNESS_H

#include "jetstream/raft_groups/peers.h"

struct js_cluster;
struct raft_group;

/* Identifies a stream in reports. JS_NO_STREAM asks only about the server itself. */
#define JS_NO_STREAM UINT64_C(0)
uint64_t js_stream_key(slice account, slice stream);

/* [any] Returns whether the server can serve that stream and its consumers. The server may be NULL. */
bool js_peer_can_serve(const struct js_peer *, uint64_t stream);

/* [any] These take NULL for an unknown server, and return false for it. A sound server is online, and has not
 * failed. */
bool js_peer_has_failed(const struct js_peer *);
bool js_peer_is_sound(const struct js_peer *);
/* [any] Returns whether the server, which may be NULL, has reported that it has no memory for another stream
 * or consumer. Placement refuses such a server, whereas it only avoids one that fails the other checks. */
bool js_peer_lacks_memory(const struct js_peer *);

/* ---- this server ---- */

/* [any] Returns whether this server's disk hangs, keeps failing or is full now. */
bool js_cluster_disk_fails(const struct js_cluster *);
/* [shard] Returns whether another member of the group is sound. */
bool js_group_has_sound_peer(const struct js_cluster *, const struct raft_group *);

/* What the upper layer knows of this server's disk. */
struct js_disk_state {
    /* The number of consecutive checks at which a write waited and none had completed. */
    unsigned stalled_checks;
    unsigned failed_jobs; /* The number of disk jobs that have failed since the start. */
    bool is_full;
    /* The server has reached max_file_store or max_memory_store. Its replicas of that kind count as
     * lagging. */
    bool is_at_limit;
};

/* The record of a replica that is not current, or has no room. It is part of the replica, which zeroes it and
 * sets `stream`. Invariant: `link` is not NULL exactly while `since` is not 0. */
struct js_lag {
    uint64_t stream;
    int64_t since;               /* monotonic; 0: the replica is current */
    struct js_lag *next, **link; /* under the manager's lock */
};
/* [shard] Records whether the replica lags. Clear it before its memory is freed. */
void js_cluster_set_lag(struct js_cluster *, struct js_lag *, bool lags, int64_t now);

/* [shard] Returns whether this server cannot serve the group, and another member can. */
bool js_group_prefers_peer(const struct js_cluster *, const struct raft_group *);
/* [shard] Call it for each group during js_cluster_options.review. While this server cannot serve the group
 * and another member can, its elections are delayed, so that the other one wins. Returns true if this server
 * leads and must hand over. `lag` is that of the group's stream, or NULL. */
bool js_group_review(struct js_cluster *, struct raft_group *, const struct js_lag *lag);

#endif
