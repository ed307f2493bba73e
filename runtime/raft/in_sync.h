/* in_sync.h: reports when a Raft member was last up to date, so that callers can distinguish a brief change
 * of leader from lag or isolation. Call it on the engine's thread. */
#ifndef RAFT_IN_SYNC_H
#define RAFT_IN_SYNC_H

#include "raft/raft.h"

/* Returns when this member's log last matched a leader's new append, or when it last handed its leadership
 * over. Returns 0 if neither has happened since it started. */
int64_t raft_last_in_sync_time(const struct raft *);

#endif
