/* Keeps new servers from bootstrapping a Raft group that already exists.
 *
 * A server without a log expects as many others as its configuration names, and all of them together elect a
 * first leader. That many new servers may join a group that has no leader just then, and one of them would
 * lead it with an empty log. So before each election they query their peers for a log. While any peer has
 * one, they neither campaign nor vote for each other. New servers that reach none of the old ones cannot
 * detect the group. */
#include "raft/raft_private.h"

/* How long a peer's log bars bootstrapping. The bar expires, because the only server with a log may be gone
 * for good. */
#define BOOT_BAR_NS (2 * RAFT_ELECTION_MAX)

bool raft_boot_founding(const struct raft *r)
{
    return r->log.last == 0 && raft_boot(r) > 0;
}

void raft_boot_log_seen(struct raft *r, raft_id holder)
{
    if (!raft_boot_founding(r))
        return;
    if (!raft_boot_barred(r) && r->leader == 0)
        raft_note(r, RAFT_NOTE_GROUP_EXISTS)->peer = holder;
    r->no_boot_until = r->now + BOOT_BAR_NS;
}

bool raft_boot_barred(const struct raft *r)
{
    return raft_boot_founding(r) && r->now < r->no_boot_until;
}
