/* rollback.h: checks of log entries that hold even if the member's disk was restored from a snapshot. They
 * run on the group's loop. */
#ifndef RAFT_ROLLBACK_H
#define RAFT_ROLLBACK_H

#include "raft/raft.h"

/* Returns true only if a leader has made the entry after this member started. Unlike raft_entry_is_new, it
 * does not trust the stored log. */
bool raft_entry_follows_start(const struct raft *r, uint64_t term, uint64_t index);
/* Finds the last large jump of the term between two entries of the log, and sets the terms on its two sides.
 * Returns false if there is none. */
bool raft_find_term_jump(const struct raft *r, uint64_t *before, uint64_t *term);
/* Returns true while this member withholds its vote from a candidate whose last entry has that term. The
 * first such candidate begins a wait of RAFT_ELECTION_MIN. */
bool raft_should_defer_vote(struct raft *r, uint64_t last_term);

#endif
