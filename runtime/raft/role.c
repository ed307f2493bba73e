/* Changes of role and term. Each leaves a member that is ready for the next message. */
#include "raft/raft_private.h"

void raft_election_in(struct raft *r, int64_t delay)
{
    r->election_at = r->now + delay;
}

void raft_reset_election(struct raft *r)
{
    if (r->paused) {
        raft_election_in(r, RAFT_OBSERVER_INTERVAL);
        return;
    }
    if (r->yields) {
        raft_election_in(r, RAFT_ELECTION_MAX + (int64_t)raft_random(r, RAFT_CAMPAIGN_MAX));
        return;
    }
    uint64_t spread = (uint64_t)(RAFT_ELECTION_MAX - RAFT_ELECTION_MIN);
    raft_election_in(r, RAFT_ELECTION_MIN + (int64_t)raft_random(r, spread));
}

void raft_campaign_soon(struct raft *r)
{
    uint64_t spread = (uint64_t)(RAFT_CAMPAIGN_MAX - RAFT_CAMPAIGN_MIN);
    int64_t least = r->yields ? RAFT_CAMPAIGN_MAX + RAFT_CAMPAIGN_MIN : RAFT_CAMPAIGN_MIN;
    raft_election_in(r, least + (int64_t)raft_random(r, spread));
}

/* Followers of that peer need not wait until it was silent for long: should it live, it leads again or sees
 * another leader. A leader gives it time to come back before it counts who is left. */
void raft_peer_gone(struct raft *r, raft_id peer)
{
    struct raft_peer *p = raft_peer_of(r, peer);
    if (r->leader == peer)
        r->catchups_lost = 0; /* nothing is in flight any more */
    if (r->role == RAFT_FOLLOWER && r->leader == peer && !r->paused && !r->observer && !r->learner &&
        !r->transfer_pending) /* The chosen successor campaigns sooner than that. */
        raft_campaign_soon(r);
    if (r->role != RAFT_LEADER || p == NULL || p->heard == 0)
        return;
    int64_t until = r->now + RAFT_GONE_GRACE;
    r->grown_at = 0; /* nobody else is waited for */
    if (p->heard + RAFT_QUORUM_CHECK > until)
        p->heard = until - RAFT_QUORUM_CHECK;
    r->quorum_check_at = until + 1;
}

void raft_set_leader(struct raft *r, raft_id leader)
{
    if (leader == 0 && r->leader != 0)
        raft_note(r, RAFT_NOTE_LEADER_LOST);
    r->leader = leader;
    if (leader != 0) {
        r->had_leader = true;
        r->leap_waits_until = 0;
        r->followed_through = UINT64_MAX;
        r->led_in = leader == r->cfg.id ? r->term : 0;
        r->preferred = false;
    }
}

/* "If RPC request or response contains term T > currentTerm: set currentTerm = T, convert to follower." */
void raft_adopt_term(struct raft *r, uint64_t term)
{
    assert(term > r->term);
    r->transfer_pending =
        false; /* Otherwise no heartbeat of the new leader would reset the election timer. */
    if (RAFT_BUG(RAFT_BUG_KEEP_OLD_TERM_LEADER) && r->role == RAFT_LEADER) {
        r->term = term;
        return;
    }
    r->term = term;
    r->vote = 0;
    r->state_dirty = true;
    raft_become_follower(r, 0);
}

static void leave_leadership(struct raft *r)
{
    assert(r->role == RAFT_LEADER);
    r->leading = false;
    r->leader_since = 0;
    r->heartbeat_at = r->quorum_check_at = r->stream_check_at = RAFT_NEVER;
    for (size_t i = 0; i < r->peer_count; i++)
        raft_stream_cancel(r, &r->peers[i]);
    raft_subscribe(r, RAFT_AT(RAFT_TO_PROPOSE), false);
    raft_subscribe(r, RAFT_AT(RAFT_TO_REMOVE), false);
    raft_note(r, RAFT_NOTE_NOT_LEADER);
}

void raft_become_follower(struct raft *r, raft_id leader)
{
    if (r->role == RAFT_CLOSED)
        return;
    if (r->role == RAFT_LEADER)
        leave_leadership(r);
    r->role = RAFT_FOLLOWER;
    r->resend_vote_at = RAFT_NEVER;
    raft_set_leader(r, leader);
    raft_reset_election(r);
}

/* "On conversion to candidate, start election: increment currentTerm, vote for self, reset election timer,
 * send RequestVote RPCs to all other servers." */
void raft_become_candidate(struct raft *r)
{
    assert(r->role != RAFT_LEADER && r->role != RAFT_CLOSED);
    raft_catchup_cancel(r);
    r->role = RAFT_CANDIDATE;
    r->term = raft_next_term(r);
    r->vote = r->cfg.id;
    r->state_dirty = true;
    raft_set_leader(r, 0);
    r->overrun = false;
    r->own_vote = false;
    r->double_votes = 0;
    r->transfer_pending = false;
    for (size_t i = 0; i < r->peer_count; i++)
        r->peers[i].voted = r->peers[i].empty = r->peers[i].abstains = false;
    raft_reset_election(r);
    r->resend_every = 0;
    raft_request_votes(r);
}

void raft_become_leader(struct raft *r)
{
    assert(r->role == RAFT_CANDIDATE);
    r->role = RAFT_LEADER;
    r->transfer_pending = false;
    r->resend_vote_at = r->election_at = RAFT_NEVER;
    raft_set_leader(r, r->cfg.id);
    r->leading = false;
    r->peer_state_owed = false;
    r->leader_since = r->now;
    r->age[0] = r->age[1] = (struct raft_age){r->log.last, r->now};
    for (size_t i = 0; i < r->peer_count; i++) {
        r->peers[i].match = r->peers[i].written = r->peers[i].reported = r->peers[i].query_index = 0;
        r->peers[i].firm = 0;
        r->peers[i].mark = r->log.last;
        r->peers[i].told = r->peers[i].waits = false;
    }
    r->quorum_check_at = raft_beat_before(r->now + RAFT_QUORUM_CHECK);
    r->grown_at = 0;
    raft_doubt_matched(r);
    raft_subscribe(r, RAFT_AT(RAFT_TO_PROPOSE), true);
    raft_subscribe(r, RAFT_AT(RAFT_TO_REMOVE), true);
    if (RAFT_BUG(RAFT_BUG_COMMIT_OLD_TERM) && r->log.last > r->commit) {
        raft_heartbeat(r); /* and no entry of our own for a while */
        r->noop = UINT64_MAX;
        return;
    }
    raft_append_peer_state(r, raft_membership_whole(raft_members_now(&r->members)).size);
    r->noop = r->log.last;
}

/* The member stops taking part, because after a write error its votes and acks could not be trusted. */
void raft_close(struct raft *r)
{
    if (r->role == RAFT_CLOSED)
        return;
    if (r->role == RAFT_LEADER)
        raft_send_unlogged_leader_transfer(r);
    raft_become_follower(r, 0);
    raft_catchup_cancel(r);
    raft_subscribe(r, r->vote_inbox, false);
    raft_subscribe(r, r->append_inbox, false);
    raft_subscribe(r, RAFT_AT(RAFT_TO_VOTE), false);
    raft_subscribe(r, RAFT_AT(RAFT_TO_APPEND), false);
    r->role = RAFT_CLOSED;
    r->write_error = true;
    r->held_count = 0;
    r->election_at = r->probe_at = RAFT_NEVER;
    raft_note(r, RAFT_NOTE_CLOSED);
}
