/* committed.h: a FIFO queue of the Raft entries and snapshots that are committed but not yet applied.
 *
 * The callbacks of a stream's or consumer's Raft group fill the queue, and its turns empty it. The group's
 * thread owns the queue. Zeroed memory is an empty queue. */
#ifndef JETSTREAM_CLUSTER_COMMITTED_H
#define JETSTREAM_CLUSTER_COMMITTED_H

#include "raft/raft.h"

struct body;

/* One index of the log: its entries or, with `is_state`, a snapshot. */
struct committed {
    struct committed *next;
    uint64_t index;
    bool is_state;
    slice state;
    struct body *buffer; /* a reference that keeps the entries' data; NULL: the data follows the entries */
    size_t count;
    size_t at; /* the first entry that is not applied yet */
    struct raft_entry entries[];
};

struct committed_queue {
    struct committed *first, *last;
};

/* Appends the entries of one index, which may be none. It shares `buffer`, which holds their data, or copies
 * the data if that is NULL. Returns false on allocation failure. */
bool committed_add(struct committed_queue *, uint64_t index, const struct raft_entry *, size_t count,
                   struct body *buffer);
/* Appends a copy of a snapshot. Returns false on allocation failure. */
bool committed_add_state(struct committed_queue *, uint64_t index, slice state);

/* Reads the first entry that is not applied yet, or returns false if none is left. The entry's data lives as
 * long as the item. Increment `at` when the entry is applied. */
static inline bool committed_entry(const struct committed *c, struct raft_entry *e)
{
    if (c->at == c->count)
        return false;
    *e = c->entries[c->at];
    return true;
}

/* Removes and frees the first item, which must exist. */
void committed_drop(struct committed_queue *);
/* Frees all items and leaves an empty queue. */
void committed_free(struct committed_queue *);

#endif
