/* A candidate asks for our vote. */
#include "raft/raft_private.h"
#include "raft/rollback.h"

/* "If votedFor is null or candidateId, and candidate's log is at least as up-to-date as receiver's log, grant
 * vote." Our log is what we acknowledged, even if some of it was lost since. */
static bool log_is_enough(const struct raft *r, const struct raft_vote_request *q)
{
    struct raft_pos theirs = {q->last_term, q->last_index};
    if (RAFT_BUG(RAFT_BUG_VOTE_ANY_LOG))
        return true;
    if (q->last_index == 0 && raft_boot_barred(r))
        return false;
    if (!RAFT_BUG(RAFT_BUG_NO_PROMISE) && raft_pos_cmp(theirs, r->promise) < 0)
        return false;
    return raft_pos_cmp(theirs, raft_end(r)) >= 0;
}

/* A vote is repeated for the same life of a candidate alone, which its inbox tells. One that has lost its
 * disk since may have led in this term already. */
static bool asks_again(const struct raft *r, const struct raft_vote_request *q, struct raft_addr reply)
{
    return r->vote == q->candidate && raft_addr_eq(reply, r->voted_to);
}

/* Counts the assigned servers besides this one and the candidate. */
static uint8_t count_others(const struct raft *r, raft_id candidate)
{
    const struct raft_assignment *a = &r->cfg.assignment;
    unsigned n = 0;
    for (size_t i = 0; i < RAFT_ASSIGNED_MAX; i++)
        n += a->servers[i] != 0 && a->servers[i] != r->cfg.id && a->servers[i] != candidate;
    return (uint8_t)(a->incomplete || n > RAFT_OTHERS_MAX ? RAFT_OTHERS_MAX : n);
}

/* No commit has counted a server that lacks the entry which adds it; see raft_try_commit. */
static bool abstains(const struct raft *r)
{
    return r->cfg.managed && !raft_is_member(r, r->cfg.id) && !raft_behind_promise(r);
}

static void answer(struct raft *r, const struct raft_vote_request *q, struct raft_addr reply, bool granted,
                   bool empty)
{
    struct raft_msg msg = {
        .type = RAFT_MSG_VOTE_RESPONSE,
        .vote_response = {.term = r->term,
                          .peer = r->cfg.id,
                          .granted = granted,
                          .empty = empty,
                          .bounded = granted && empty && r->followed_through <= q->last_term,
                          .lost_copy = granted && empty && r->cfg.assignment.lost_copy && r->log.last == 0,
                          .others = granted && empty ? count_others(r, q->candidate) : 0,
                          .abstains = !granted && abstains(r)}};
    if (reply.place == RAFT_TO_REPLY)
        raft_send_when_durable(r, reply, RAFT_NOWHERE, &msg, r->term, 0);
}

/* Two candidates of one term may have split the vote. Only the one with the better log, or else the lower ID,
 * campaigns again soon, so they do not collide twice however slow their disks are. A group's first election
 * is left alone, because its members may still be starting. */
static void break_tie(struct raft *r, const struct raft_vote_request *q)
{
    int order = raft_pos_cmp(raft_end(r), (struct raft_pos){q->last_term, q->last_index});
    bool outranks = order > 0 || (order == 0 && r->cfg.id < q->candidate);
    if (outranks && r->had_leader && r->election_at > r->now + RAFT_CAMPAIGN_MAX)
        raft_campaign_soon(r);
}

void raft_recv_vote_request(struct raft *r, const struct raft_vote_request *q, struct raft_addr reply)
{
    if (q->candidate == 0 || q->candidate == r->cfg.id)
        return;
    if (raft_is_clear_request(q)) {
        raft_doubt_queried(r, q->candidate, reply);
        return;
    }
    if (q->last_index > 0)
        raft_boot_log_seen(r, q->candidate);
    /* Who knows that it acknowledged nothing has lost nothing either. */
    bool empty = raft_forgot(r) || (r->log.last == 0 && !r->promise_known);
    /* "Reply false if term < currentTerm." */
    if (q->term < r->term) {
        answer(r, q, reply, false, empty);
        return;
    }
    bool new_term = q->term > r->term;
    bool was_candidate = r->role == RAFT_CANDIDATE;
    if (new_term) {
        raft_catchup_cancel(r);
        raft_adopt_term(r, q->term);
    }
    if (q->term > 0)
        raft_doubt_heard(r, q->candidate);
    bool may_vote = r->vote == 0 || asks_again(r, q, reply);
    if (may_vote && r->initializing && !raft_forgot(r))
        empty = false;
    /* A candidate of our own term is no follower any more: it voted for itself, so may_vote is false. */
    if (may_vote && r->role == RAFT_FOLLOWER && log_is_enough(r, q) &&
        !raft_should_defer_vote(r, q->last_term)) {
        if (r->vote != q->candidate) {
            r->vote = q->candidate;
            r->state_dirty = true;
        }
        r->voted_to = reply;
        /* A request of term 0 only asks for our term, and must not put off a group's first election. */
        if (q->term > 0 || !(r->preferred && r->cfg.managed))
            raft_reset_election(r);
        answer(r, q, reply, true, empty);
        return;
    }
    if (!log_is_enough(r, q))
        r->refused = r->term;
    /* A former member may hold the only copy of its own removal, and then no other log can be elected.
     * Nor can an empty candidate, which needs the vote of every assigned server. */
    if (r->refused == r->term && q->term > 0 && r->learner && !raft_is_member(r, r->cfg.id) &&
        (raft_own_change_pending(r) || q->last_index == 0))
        raft_learner_ends(r);
    if (new_term && r->vote == 0 && !was_candidate && !r->observer && !r->learner && !r->paused)
        raft_campaign_soon(r); /* No vote was granted in the new term, so this member campaigns itself. */
    if (r->role == RAFT_CANDIDATE)
        break_tie(r, q);
    answer(r, q, reply, false, empty);
}
