/* recent.h: keeps appended entries until they are committed, so that the node need not read, verify and
 * decode them again.
 *
 * It is only a cache: the node reads from the log what is not here. Owner: the node's thread. */
#ifndef RAFT_RECENT_H
#define RAFT_RECENT_H

#include "net/outbox.h"
#include "raft/raft.h"

#define RAFT_RECENT_BYTES ((size_t)1 << 20) /* A group that holds this much adds no more. */

struct recent_append {
    struct recent_append *next;
    uint64_t index, term;
    struct body *buffer; /* a reference; it holds the data of the entries */
    size_t size;         /* of this struct and the buffer */
    size_t count;
    struct raft_entry entries[];
};

/* Zeroed memory is an empty cache. */
struct raft_recent {
    struct recent_append *first, *last;
    size_t bytes;
};

/* Adds the append entry at `index`, which is above all that are here. `encoded` is its encoding, and lies in
 * `buffer`. Does nothing if the cache is full, or on allocation failure. */
void raft_recent_add(struct raft_recent *, uint64_t index, const struct raft_append *, slice encoded,
                     struct body *buffer);
/* Removes and returns the entry at `index`, or returns NULL if it is not cached. Frees all earlier
 * entries. */
struct recent_append *raft_recent_take(struct raft_recent *, uint64_t index);
/* Frees what raft_recent_take has returned. */
void raft_recent_free(struct recent_append *);
/* Empties the cache. Call it when the end of the log is truncated, and at the close. */
void raft_recent_clear(struct raft_recent *);

#endif
