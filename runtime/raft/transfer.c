/* Leader transfer. The named successor campaigns at once. The other followers campaign only after a delay. */
#include "raft/in_sync.h"
#include "raft/raft_private.h"

#define TRANSFER_DELAY (10 * RAFT_MS)
#define FALLBACK_DELAY (RAFT_ELECTION_MIN / 4 + RAFT_CAMPAIGN_MIN)

static bool online(const struct raft_peers *known, raft_id id)
{
    return known->ids == NULL || raft_peers_has(known, id);
}

static bool fit(const struct raft *r, const struct raft_peer *p, const struct raft_peers *known)
{
    return raft_is_member(r, p->id) && online(known, p->id) && p->heard > 0 && r->now - p->heard <= RAFT_LIVE;
}

/* The preferred peer when it is live, else the live one with the longest log; of equal ones any, so that who
 * steps down again and again comes to each. */
static raft_id choose(struct raft *r, raft_id preferred, const struct raft_peers *known)
{
    const struct raft_peer *best = raft_peer_of(r, preferred);
    if (best != NULL && fit(r, best, known))
        return preferred;
    best = NULL;
    uint64_t equal = 0;
    for (size_t i = 0; i < r->peer_count; i++) {
        const struct raft_peer *p = &r->peers[i];
        if (!fit(r, p, known) || (best != NULL && p->match < best->match))
            continue;
        equal = best == NULL || p->match > best->match ? 1 : equal + 1;
        if (equal == 1 || raft_random(r, equal) == 0)
            best = p;
    }
    return best == NULL ? 0 : best->id;
}

static const struct raft_entry *make_leader_transfer_entry(struct raft *r, raft_id to)
{
    assert(r->own_count < r->own_cap);
    struct raft_entry *own = &r->own[r->own_count++];
    *own = (struct raft_entry){RAFT_LEADER_TRANSFER, raft_arena(r, &to, sizeof to)};
    return own;
}

enum raft_rc raft_step_down(struct raft *r, raft_id preferred, const struct raft_peers *known)
{
    if (r->role != RAFT_LEADER)
        return RAFT_NOT_LEADER;
    raft_id to = choose(r, preferred, known);
    if (to != 0) {
        raft_append_own(r, make_leader_transfer_entry(r, to), 1);
        r->in_sync_at = r->now;
    }
    raft_become_follower(r, 0);
    return RAFT_OK;
}

/* The leader sends the transfer entry without storing it, because its log accepts no more writes. To the
 * followers this looks like a leader that has crashed between sending and writing. */
void raft_send_unlogged_leader_transfer(struct raft *r)
{
    const raft_id to = choose(r, 0, &(struct raft_peers){});
    if (to == 0)
        return;
    const struct raft_msg msg = raft_make_append_message(r, make_leader_transfer_entry(r, to), 1);
    raft_send(r, RAFT_AT(RAFT_TO_APPEND), r->append_inbox, &msg);
}

enum raft_rc raft_hand_over(struct raft *r, const struct raft_peers *to)
{
    if (r->role != RAFT_LEADER)
        return RAFT_NOT_LEADER;
    return choose(r, 0, to) == 0 ? RAFT_OK : raft_step_down(r, 0, to);
}

int64_t raft_last_in_sync_time(const struct raft *r)
{
    return r->in_sync_at;
}

void raft_transfer_and_leave(struct raft *r)
{
    struct raft_peers all = {0};
    if (r->role == RAFT_LEADER)
        (void)raft_step_down(r, 0, &all); /* This fails only if this member does not lead. */
    else if (r->role == RAFT_CANDIDATE)
        raft_become_follower(r, 0);
    r->observer = true;
    r->retired = false;
}

void raft_take_transfer(struct raft *r, raft_id to)
{
    if (r->observer || r->learner || r->role == RAFT_LEADER)
        return;
    if (to != r->cfg.id) { /* Campaign if the successor hangs. Its vote request resets this timer. */
        if (!r->paused && !r->yields && !r->transfer_pending)
            raft_election_in(r,
                             FALLBACK_DELAY + (int64_t)raft_random(r, RAFT_CAMPAIGN_MAX - RAFT_CAMPAIGN_MIN));
        return;
    }
    if (r->paused) {
        r->campaign_on_resume = true;
        return;
    }
    r->transfer_pending = true;
    raft_election_in(r, TRANSFER_DELAY);
}
