/* leader_check.h: confirms that this server still leads a Raft group, before it replies to an info request or
 * refuses a publish (conflict.h).
 *
 * A leader that is cut off does not know that the others have replaced it. The check asks a quorum for their
 * terms, once for all requests that wait. It gives up after two seconds, and at once when this server does
 * not lead or a quorum is known to be offline, because operators need the info most during an outage.
 *
 * Owner thread: the group's loop. A check is allocated by its first use. The callers bound the number of
 * waiters. */
#ifndef JETSTREAM_NODE_LEADER_CHECK_H
#define JETSTREAM_NODE_LEADER_CHECK_H

#include "jetstream/cluster/groups/manager.h"

struct js_shard;
struct leader_check;

enum leader_verdict {
    LEADER_CONFIRMED, /* nobody else had been elected when the wait began */
    LEADER_UNCONFIRMED,
    LEADER_CLOSED, /* the group is being closed; the callback must not use it */
};

/* Part of the caller's request, which must live until `fn` is called. */
struct leader_waiter {
    struct leader_waiter *next;
    void (*fn)(struct leader_waiter *, enum leader_verdict);
};

/* Calls the waiter exactly once, perhaps before it returns. *check is NULL at first. The group and its name
 * must live until leader_check_close. */
void leader_check_wait(struct leader_check **check, struct js_shard *, const struct raft_group *,
                       slice group_name, struct leader_waiter *);
/* Calls all waiters, frees the check and sets *check to NULL. It may be NULL already. */
void leader_check_close(struct leader_check **check);

#endif
