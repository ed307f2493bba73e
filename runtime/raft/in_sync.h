/* in_sync.h: tells a member that is between two leaders from one that has lost its leader or lags.
 * It is called on the engine's thread. */
#ifndef RAFT_IN_SYNC_H
#define RAFT_IN_SYNC_H

#include "raft/raft.h"

/* Returns when this member's log last matched a leader's new append, or when it last handed its leadership
 * over. Returns 0 if neither has happened since it started. */
int64_t raft_last_in_sync_time(const struct raft *);

#endif
