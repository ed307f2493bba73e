/* term_probe.h: asks the members of a Raft group for their terms.
 *
 * The probe is a vote request of term 0. No member grants it, and every member, midge or Go, replies with its
 * own term. The replies go to a read point (cluster/replication/read_index.h), which also repeats a probe
 * that was lost.
 *
 * Owner thread: the group's loop. Zeroed memory with `shard`, `box` and `tag` set is the initial state. */
#ifndef JETSTREAM_NODE_TERM_PROBE_H
#define JETSTREAM_NODE_TERM_PROBE_H

#include "delivery/internal_sub.h"
#include "jetstream/cluster/groups/manager.h"
#include "jetstream/cluster/replication/read_index.h"
#include "jetstream/node/shard.h"

struct term_probe {
    struct js_shard *shard;
    struct internal_sub *box; /* receives the replies */
    uint32_t tag;             /* of their internal messages */

    struct sub *sub;
    struct account *account; /* of the subscription; a reference */
    char inbox[32];
};

/* Sends a probe. With `new_inbox`, replies to earlier probes are ignored from now on. */
void term_probe_send(struct term_probe *, const struct raft_group *, slice group_name, bool new_inbox);
/* Passes an internal message with the probe's tag on to the read point. */
void term_probe_receive(const struct term_probe *, const struct internal_msg *, struct read_index *);
/* Unsubscribes. The probe may be used again. */
void term_probe_close(struct term_probe *);

/* Writes eight random letters and digits, for an inbox. */
void js_inbox_token(struct js_shard *, char out[8]);

#endif
