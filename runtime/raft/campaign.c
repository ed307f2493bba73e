/* The election timer fires: becoming candidate, asking for votes, counting them. */
#include "raft/raft_private.h"

static bool may_campaign(struct raft *r)
{
    if (r->term >= RAFT_NUMBER_MAX) {
        raft_election_in(r, RAFT_OBSERVER_INTERVAL); /* nobody would listen to the next one */
        return false;
    }
    /* Who has not processed what is committed could lead with a state that is behind. */
    if (r->observer || r->learner || r->paused || r->processed < r->commit) {
        /* The successor named in a leader transfer campaigns again before the other followers do. */
        raft_election_in(r, r->transfer_pending ? RAFT_CAMPAIGN_MIN : RAFT_ELECTION_MIN / 4);
        return false;
    }
    if (raft_boot_barred(r)) {
        raft_become_follower(r, 0);
        raft_ask_all(r);
        return false;
    }
    /* Who is being added or removed waits for that to be settled, as long as there is a leader. Without one
     * it may hold the only copy of an entry that keeps the others from being elected. So may who is no member
     * by its own log and had to refuse a candidate: by the candidate's log it may be one, whose vote is
     * needed. In a group that boots it may be the one whose log is needed, too: a leader of such a group adds
     * itself. */
    bool member = raft_is_member(r, r->cfg.id);
    bool changing = raft_own_change_pending(r);
    bool pending = r->cfg.managed && changing;
    bool outsider = !member && (r->cfg.managed || raft_boot(r) == 0);
    bool refused = r->refused > 0 && r->refused == r->term;
    bool needed = (changing || refused) && r->leader == 0;
    if ((pending || outsider) && !needed) {
        raft_set_leader(r, 0);
        raft_election_in(r, RAFT_ELECTION_MIN);
        return false;
    }
    return true;
}

static void tell_lost_quorum(struct raft *r)
{
    if (r->role != RAFT_CANDIDATE || raft_has_quorum(r, RAFT_QUORUM_CHECK))
        return;
    if (r->lost_quorum_told != 0 && r->now - r->lost_quorum_told <= 2 * RAFT_QUORUM_CHECK)
        return;
    r->lost_quorum_told = r->now;
    raft_note(r, RAFT_NOTE_LOST_QUORUM);
}

static void campaign(struct raft *r)
{
    if (!may_campaign(r))
        return;
    tell_lost_quorum(r);
    raft_become_candidate(r);
}

void raft_election_due(struct raft *r)
{
    if (r->role == RAFT_LEADER || r->role == RAFT_CLOSED) {
        r->election_at = RAFT_NEVER;
    } else if (r->no_resources) {
        raft_reset_election(r);
    } else if (r->role == RAFT_FOLLOWER && (r->observer || r->learner)) {
        raft_election_in(r, RAFT_OBSERVER_INTERVAL);
    } else if (r->role == RAFT_FOLLOWER && r->catchup.active) {
        raft_catchup_time_out(r);
        raft_reset_election(r);
    } else {
        campaign(r);
    }
}

/* A group of one needs no timer. */
void raft_lone_campaign(struct raft *r)
{
    const struct raft_membership *now = raft_members_now(&r->members);
    if (r->role == RAFT_FOLLOWER && r->online && !r->had_leader && now->size == 1 &&
        raft_is_member(r, r->cfg.id) && !raft_roster_overrides_log(r) && r->processed >= r->commit)
        raft_election_due(r);
}

/* Returns true while the chosen first leader of a new group runs for its first term. */
static bool is_founding(const struct raft *r)
{
    return r->preferred && r->initializing && r->term == 1;
}

/* The request is repeated at growing intervals, because a member that starts meanwhile has missed it. In a
 * new group the interval does not grow: members that are still creating their files are expected there, and a
 * client waits for the result. */
void raft_request_votes(struct raft *r)
{
    struct raft_pos end = raft_end(r);
    struct raft_msg msg = {
        .type = RAFT_MSG_VOTE_REQUEST,
        .vote_request = {
            .term = r->term, .last_term = end.term, .last_index = end.index, .candidate = r->cfg.id}};
    if (raft_boot_founding(r))
        raft_ask_all(r); /* its answers come before the votes, which wait for a disk */
    /* A request with an empty log promises nothing, so the voters' fsyncs may run beside the founder's. The
     * founder counts no vote before its own is durable, and votes for an earlier process go to another inbox.
     */
    if (is_founding(r) && r->cfg.managed && end.index == 0 && !r->own_vote)
        raft_send(r, RAFT_AT(RAFT_TO_VOTE), r->vote_inbox, &msg);
    raft_send_when_durable(r, RAFT_AT(RAFT_TO_VOTE), r->vote_inbox, &msg, r->term, 0);
    if (!r->own_vote)
        raft_hold(r, &(struct raft_held){.type = RAFT_HELD_OWN_VOTE, .op = raft_disk_op(r), .term = r->term});
    if (r->resend_every < (is_founding(r) ? RAFT_CAMPAIGN_MIN : RAFT_CAMPAIGN_MAX))
        r->resend_every += RAFT_CAMPAIGN_MIN;
    r->resend_vote_at = r->now + r->resend_every;
}

/* Our own vote is no promise kept when we do not know what we promised. */
static bool own_vote_empty(const struct raft *r)
{
    if (RAFT_BUG(RAFT_BUG_EMPTY_VOTES_COUNT))
        return false;
    if (raft_forgot(r) || raft_behind_promise(r))
        return true;
    return r->log.last == 0 && !r->initializing && !r->preferred;
}

struct tally {
    uint32_t members, strangers;             /* normal votes */
    uint32_t empty_members, empty_strangers; /* of who may have forgotten something */
};

static void count(struct tally *t, bool member, bool empty)
{
    if (member)
        *(empty ? &t->empty_members : &t->members) += 1;
    else
        *(empty ? &t->empty_strangers : &t->strangers) += 1;
}

/* Empty votes count like others during a rescue, and for the chosen first leader in the first term: nobody
 * can have led before, unless the voter knows that it has lost a log. */
static struct tally tally(const struct raft *r)
{
    struct tally t = {.members = r->double_votes};
    bool empty_counts =
        (r->rescue_until != RAFT_NEVER && r->log.last > 0) || RAFT_BUG(RAFT_BUG_EMPTY_VOTES_COUNT);
    count(&t, raft_is_member(r, r->cfg.id), own_vote_empty(r));
    for (size_t i = 0; i < r->peer_count; i++) {
        const struct raft_peer *p = &r->peers[i];
        if (p->voted)
            count(&t, raft_is_member(r, p->id),
                  p->empty && !empty_counts && (!is_founding(r) || p->lost_copy));
    }
    return t;
}

/* A group that boots expects so many servers and knows some of them. A majority of the known and of all wins;
 * so do all together, whatever some of them have forgotten (its first leader is elected like that). */
static bool wins_booting(struct raft *r, const struct tally *t)
{
    const struct raft_membership *now = raft_members_now(&r->members);
    uint32_t normal = t->members + t->strangers, known = t->members + t->empty_members;
    return (t->members >= now->count / 2 + 1 && normal >= now->boot / 2 + 1) ||
           (known >= now->count && known + t->strangers + t->empty_strangers >= now->boot &&
            raft_roster_voted(r));
}

static bool is_assigned(const struct raft *r, raft_id id)
{
    for (size_t i = 0; i < RAFT_ASSIGNED_MAX; i++) {
        if (r->cfg.assignment.servers[i] == id)
            return true;
    }
    return false;
}

/* Counts the servers besides a voter that have voted or abstained. In a group of two, a member is among them
 * only if the candidate is being removed. */
static uint32_t replies_besides(const struct raft *r, const struct raft_peer *voter)
{
    uint32_t replies = 0;
    for (size_t i = 0; i < r->peer_count; i++) {
        const struct raft_peer *p = &r->peers[i];
        if (p != voter && (p->voted || p->abstains))
            replies += !raft_is_member(r, p->id) || is_assigned(r, p->id);
    }
    return replies;
}

/* Returns whether a quorum may have committed entries that this candidate lacks, although all its members
 * have voted for it:
 *
 *  - It has no log, and a quorum has lost theirs. Only an operator may give those up.
 *  - It knows two members. The other one may have added a third, committed entries with that, and lost its
 *    log. So each other server of that voter's assignment has to vote or abstain. In a larger group, any
 *    such quorum has another member that this candidate knows. */
static bool may_lack_commits(const struct raft *r)
{
    uint32_t lost = 0;
    for (size_t i = 0; i < r->peer_count; i++) {
        const struct raft_peer *p = &r->peers[i];
        if (!raft_is_member(r, p->id) || !p->voted || !p->empty)
            continue;
        if (raft_members_now(&r->members)->count == 2 && replies_besides(r, p) < p->others)
            return true;
        lost += p->lost_copy;
    }
    return r->log.last == 0 && lost >= r->quorum && !r->cfg.assignment.may_begin_again;
}

/* "If votes received from majority of servers: become leader." Votes of members that may have forgotten
 * something ("empty") do not make a majority; all members together do. */
void raft_count_votes(struct raft *r)
{
    if (r->role != RAFT_CANDIDATE || !r->own_vote || raft_boot_barred(r))
        return;
    struct tally t = tally(r);
    bool all = t.members + t.empty_members >= raft_members_now(&r->members)->size && raft_roster_voted(r);
    bool won =
        raft_boot(r) > 0 ? wins_booting(r, &t) : t.members >= r->quorum || (all && !may_lack_commits(r));
    if (won)
        raft_become_leader(r);
}
