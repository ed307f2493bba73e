/* rollback.h: checks of log entries that hold even if the member's disk was restored from a snapshot. They
 * run on the group's loop. */
#ifndef RAFT_ROLLBACK_H
#define RAFT_ROLLBACK_H

#include "raft/raft.h"

/* Returns true only if a leader has made the entry after this member started. Unlike raft_entry_is_new, it
 * does not trust the stored log. */
bool raft_entry_follows_start(const struct raft *r, uint64_t term, uint64_t index);
/* Finds the log's last rise of the term by more than RAFT_TERM_LEAP, and sets the terms before and after it.
 */
bool raft_find_term_jump(const struct raft *r, uint64_t *before, uint64_t *term);
/* Returns true while this member withholds its vote, because the candidate's `last_term` is far above that of
 * the own log (rule 3 in rollback.c). The first such candidate starts a wait of RAFT_ELECTION_MIN. */
bool raft_should_defer_vote(struct raft *r, uint64_t last_term);

#endif
