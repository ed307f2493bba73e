/* migration.h: what a replica remembers between the steps of a migration (converge.h): which servers have the
 * stream's messages, and for how long the group has had no leader.
 *
 * The functions have no I/O, allocate nothing, and belong to one thread. Times are monotonic. */
#ifndef JETSTREAM_CLUSTER_MIGRATION_H
#define JETSTREAM_CLUSTER_MIGRATION_H

#include "jetstream/assignments/converge.h"
#include "jetstream/assignments/meta_engine.h"
#include "jetstream/group_log/peer_state.h"

/* A zeroed struct is the initial state. */
struct migration {
    uint64_t term, bar;   /* A peer has the data when it reports a sequence of at least `bar` in that term. */
    int64_t asked, moved; /* The times of the last query and of the last progress. */
    struct peer_state reports[PEER_SET_MAX];
    size_t report_count;
    int64_t leaderless; /* since when the group has no leader; 0: it has one */
    size_t removed_online;
    raft_id absent[PEER_SET_MAX]; /* see migration_note_absent */
    size_t absent_count;
    raft_id awaited; /* A removed server that the group must wait for, or 0. */
    /* The storage for the sets of the same names in the last converge_input. */
    struct peer_set hosts, holders;
};

/* Records a peer's reply to a query. */
void migration_note(struct migration *, const struct peer_state *, int64_t now);
/* On the group's leader, fills in the fields of the input that apply only to a stream. `stream` is NULL for a
 * consumer's group. Returns true if the caller is to query the states of the stream's replicas now. */
bool migration_prepare(struct migration *, struct converge_input *, const struct asset_stream *stream,
                       int64_t now);
/* Records a removed server's report that it has no replica. The record is kept until the group has a leader
 * again. */
void migration_note_absent(struct migration *, raft_id);
/* On any other replica, finds the removed members that keep the group from electing a leader: those that have
 * left the meta group, or stay silent. Stores them in `out` and returns their number.
 *
 * Silence gives up no data. If a silent server may have committed entries that the others lack, it becomes
 * `awaited`, and nobody is evicted until it answers, reports that it has no replica, or is removed from the
 * meta group. */
uint32_t migration_evictions(struct migration *, const struct converge_view *, const struct asset_group *,
                             const struct js_peers *, const struct raft_status *meta, int64_t now,
                             raft_id out[PEER_SET_MAX]);

#endif
