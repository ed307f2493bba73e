/* committed.h: a FIFO queue of the Raft entries and snapshots that are committed but not yet applied.
 *
 * The callbacks of a stream's or consumer's Raft group fill the queue, and its turns empty it. The group's
 * thread owns the queue. Zeroed memory is an empty queue. */
#ifndef JETSTREAM_CLUSTER_COMMITTED_H
#define JETSTREAM_CLUSTER_COMMITTED_H

#include "raft/raft.h"

/* One index of the log: its entries or, with `is_state`, a snapshot. */
struct committed {
    struct committed *next;
    uint64_t index;
    bool is_state;
    size_t len;
    size_t at;       /* offset of the first entry that is not applied yet */
    uint8_t bytes[]; /* the snapshot, or for each entry its type, u32 length and data */
};

struct committed_queue {
    struct committed *first, *last;
};

/* Append a copy of the entries of one index, which may be none, or of a snapshot. Both return false on
 * allocation failure. */
bool committed_add(struct committed_queue *, uint64_t index, const struct raft_entry *, size_t count);
bool committed_add_state(struct committed_queue *, uint64_t index, slice state);
/* Reads the first entry that is not applied yet, or returns false if none is left. The entry's data points
 * into the item. */
bool committed_entry(const struct committed *, struct raft_entry *);
/* Reads the entry at offset *at and moves *at past it, without marking it as applied. */
bool committed_entry_at(const struct committed *, size_t *at, struct raft_entry *);
/* Marks the entry that committed_entry returned as applied. */
void committed_advance(struct committed *, const struct raft_entry *);
/* Removes and frees the first item, which must exist. */
void committed_drop(struct committed_queue *);
/* Frees all items and leaves an empty queue. */
void committed_free(struct committed_queue *);

#endif
