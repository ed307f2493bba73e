/* rollback.h: tells new Raft log entries from old ones, finds quorum restarts and delays votes, even if the
 * member's disk was restored from a snapshot. The functions run on the group's loop. */
#ifndef RAFT_ROLLBACK_H
#define RAFT_ROLLBACK_H

#include "raft/raft.h"

/* Returns true only if a leader has made the entry after this member started. Unlike raft_entry_is_new, it
 * does not trust the stored log. */
bool raft_entry_follows_start(const struct raft *r, uint64_t term, uint64_t index);
/* Finds the last place where the log's term rises by more than RAFT_TERM_LEAP, and sets *before and *term to
 * the terms on its two sides. Returns false if there is none. */
bool raft_find_term_jump(const struct raft *r, uint64_t *before, uint64_t *term);
/* Returns true while this member withholds its vote, because the candidate's `last_term` is far above this
 * member's last log term (rule 3 in rollback.c). The wait lasts RAFT_ELECTION_MIN from the first request. */
bool raft_should_defer_vote(struct raft *r, uint64_t last_term);

#endif
