/* recent.h: entries that were just appended, kept until they are committed: to hand them up the log need not
 * be read, checked and taken apart again.
 *
 * Only a shortcut: what finds no room here is read from the log. Owner: the node's thread. */
#ifndef RAFT_RECENT_H
#define RAFT_RECENT_H

#include "raft/raft.h"

#define RAFT_RECENT_BYTES ((size_t)1 << 20) /* of one group */

struct recent_append {
    struct recent_append *next;
    uint64_t index, term;
    size_t size; /* of all of this */
    size_t count;
    struct raft_entry entries[]; /* with their data behind them */
};

/* All zero: empty. */
struct raft_recent {
    struct recent_append *first, *last;
    size_t bytes;
};

/* A copy of what the log has at `index`, which is above all that are here. */
void raft_recent_add(struct raft_recent *, uint64_t index, const struct raft_append *);
/* That one, for the caller to free; NULL: it is not here. Those before it are forgotten. */
struct recent_append *raft_recent_take(struct raft_recent *, uint64_t index);
/* When the log loses its end, and at the close. */
void raft_recent_clear(struct raft_recent *);

#endif
