/* install.h: what a node needs from its engine to save a leader's snapshot before it steps that message
 * (node_install.c). Owner thread: the engine's. */
#ifndef RAFT_INSTALL_H
#define RAFT_INSTALL_H

#include "raft/raft.h"

/* Returns true if the message is a snapshot for the present catch-up and term, which the engine would
 * install. */
bool raft_would_install(const struct raft *, const struct raft_append *, struct raft_addr to);
/* Keeps the catch-up from counting as stalled while the node holds its messages back. */
void raft_catchup_hold(struct raft *, int64_t now);

#endif
