/* shared_buffer.h: lets a node and its host share the bytes of an append entry instead of copying them.
 *
 * A node encodes an append entry once, or takes the buffer in which it arrived. The log is written from that
 * buffer, and the peers' outboxes and the upper layer may hold references to it. Nobody changes it, and the
 * last body_drop frees it on any thread. A host that ignores this header gets the same bytes.
 *
 * Owner: the node's thread. */
#ifndef RAFT_SHARED_BUFFER_H
#define RAFT_SHARED_BUFFER_H

#include "net/outbox.h"
#include "raft/node.h"

/* Inside the host's `send` or `apply`: returns the buffer that holds the callback's bytes, or NULL if they
 * are not in one. The host calls body_ref to keep them. In `send`, the buffer has the message and CRLF. */
struct body *raft_node_buffer(const struct raft_node *);

/* Does what raft_node_message does, for a `body` that lies in `buffer`. The node takes its own reference if
 * it needs one. `buffer` may be NULL. */
bool raft_node_shared_message(struct raft_node *, int64_t now, slice subject, slice reply, slice body,
                              struct body *buffer);

#endif
