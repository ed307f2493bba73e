/* rollback.h: a check of log entries that holds even if the member's disk was restored from a snapshot. Runs
 * on the group's loop. */
#ifndef RAFT_ROLLBACK_H
#define RAFT_ROLLBACK_H

#include "raft/raft.h"

/* Returns true only if a leader has made the entry after this member started. Unlike raft_entry_is_new, it
 * does not trust the stored log. */
bool raft_entry_follows_start(const struct raft *r, uint64_t term, uint64_t index);

#endif
