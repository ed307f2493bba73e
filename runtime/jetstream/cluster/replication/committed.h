/* committed.h: what the log of a stream or consumer has given back and is not applied yet, in its order.
 *
 * Callbacks of a raft group fill it, turns empty it. Owner: the group's thread. */
#ifndef JETSTREAM_CLUSTER_COMMITTED_H
#define JETSTREAM_CLUSTER_COMMITTED_H

#include "raft/raft.h"

struct committed {
    struct committed *next;
    uint64_t index;
    bool is_state;
    size_t len;
    size_t at;       /* so much of it is done */
    uint8_t bytes[]; /* a state; or entries: type, u32 length, data */
};

struct committed_queue {
    struct committed *first, *last;
};

/* The entries of one index, which may be none; or the state of a snapshot. Copied; false without memory. */
bool committed_add(struct committed_queue *, uint64_t index, const struct raft_entry *, size_t count);
bool committed_add_state(struct committed_queue *, uint64_t index, slice state);
/* The next entry of what is the first; false: it has no more. It counts as done with committed_pass. */
bool committed_entry(const struct committed *, struct raft_entry *);
/* Reads the entry at offset *at and moves *at past it, without marking it as done. */
bool committed_entry_at(const struct committed *, size_t *at, struct raft_entry *);
void committed_pass(struct committed *, const struct raft_entry *);
void committed_drop(struct committed_queue *); /* the first */
void committed_free(struct committed_queue *);

#endif
