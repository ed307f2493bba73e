/* The roster: the members that peers.idx names.
 *
 * The roster follows the membership in effect. But a damaged log may have lost the entries that added
 * members, and then describes an old, smaller group, perhaps of this member alone. So while the log may be
 * incomplete, no member is removed from the roster, and a unanimous vote needs every member of the roster
 * too. */
#include "raft/raft_private.h"

#include "base/array.h"

void raft_roster_reserve(struct raft *r, size_t count)
{
    ARRAY_MUST_RESERVE(r->roster.ids, r->roster.cap, count, 1);
}

void raft_roster_set(struct raft *r, const struct raft_peers *peers)
{
    assert(peers->count <= r->roster.cap);
    r->roster.count = 0;
    for (uint32_t i = 0; i < peers->count; i++) {
        if (peers->ids[i] != 0)
            r->roster.ids[r->roster.count++] = peers->ids[i];
    }
}

bool raft_roster_remove(struct raft *r, raft_id id)
{
    uint32_t before = r->roster.count;
    for (uint32_t i = before; i-- > 0;) {
        if (r->roster.ids[i] == id)
            r->roster.ids[i] = r->roster.ids[--r->roster.count];
    }
    return r->roster.count < before;
}

bool raft_roster_has_more(const struct raft *r)
{
    for (uint32_t i = 0; i < r->roster.count; i++) {
        if (!raft_is_member(r, r->roster.ids[i]))
            return true;
    }
    return false;
}

bool raft_roster_overrides_log(const struct raft *r)
{
    return (r->forgot_log || raft_behind_promise(r)) && raft_roster_has_more(r);
}

bool raft_roster_voted(struct raft *r)
{
    if (!raft_roster_overrides_log(r))
        return true;
    for (uint32_t i = 0; i < r->roster.count; i++) {
        const struct raft_peer *p = raft_peer_of(r, r->roster.ids[i]);
        if (r->roster.ids[i] != r->cfg.id && (p == NULL || !p->voted))
            return false;
    }
    return true;
}
