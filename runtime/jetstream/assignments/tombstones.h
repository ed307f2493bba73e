/* tombstones.h: remembers which streams the cluster has deleted on request.
 *
 * A snapshot of the table does not say why it lacks a stream: a client may have deleted it, or the other
 * servers may have lost their disks. So each server keeps *tombstones* for the last removals that it has
 * applied, 15,000 or more with three replicas each. A tombstone is the creation time as a u64, and hash_name8
 * of "ACCOUNT/STREAM/PEER". A delete leaves one for each peer of the stream, and one with an empty PEER. A
 * former peer gets one too if it has passed its messages on, by scaling or a move. Until the delete, an entry
 * with "PEER-" records that.
 *
 * The functions have no I/O, and belong to the meta group's thread. On allocation failure a tombstone is
 * lost. */
#ifndef JETSTREAM_CLUSTER_TOMBSTONES_H
#define JETSTREAM_CLUSTER_TOMBSTONES_H

#include "jetstream/assignments/meta_engine.h"
#include "raft/raft.h"
#include "store/format/bytes.h"

#define TOMBSTONE_SIZE ((size_t)16)
#define TOMBSTONES_MAX (65536 * TOMBSTONE_SIZE) /* bytes */

/* Zeroed at first. The owner loads, saves and frees `kept`. */
struct tombstones {
    struct byte_buf kept; /* the oldest first */
    bool unsaved;
};

/* Notes the stream that a meta entry removes, or the peers that it drops. `members` are those of the meta
 * group. Call it before the table applies the entry. Returns false on allocation failure. */
bool tombstones_note(struct tombstones *, const struct meta_engine *, slice entry,
                     const struct raft_peers *members);
/* Returns whether the stream with that creation time is known to be deleted, while it was assigned to `peer`
 * unless that is empty. Only such a delete covers a server's replica: after a server is removed, its streams
 * with one replica start again elsewhere, empty, and a delete of the restarted stream does not apply to the
 * removed server's messages. */
bool tombstones_have(const struct tombstones *, slice account, slice stream, int64_t created, slice peer);

/* Writes the tombstone that such a delete leaves. */
void tombstone_make(uint8_t out[TOMBSTONE_SIZE], slice account, slice stream, int64_t created, slice peer);
/* Returns whether a sequence of tombstones has this one. */
bool tombstone_is_in(slice tombstones, const uint8_t *one);

#endif
