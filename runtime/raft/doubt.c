/* What a member may have forgotten, and how it finds out.
 *
 * Raft is safe because members keep two promises: a vote ("nobody else in this term, nobody whose log is
 * behind mine") and an acknowledgement ("these entries are in my log for good"). Both rest on the disk. A
 * member that starts with damaged or missing files must not act as if it had promised nothing:
 *
 *  - behind its promise: the log ends before (term, index) that it acknowledged. It votes for nobody who is
 *    behind that place, and its own vote does not make a majority. Once the log reaches the place again the
 *    doubt is gone.
 *  - forgot_log: it does not know what it acknowledged (the log is empty and the group is not new, or the
 *    promise itself is unreadable). Its votes are "empty" until the log matched the leader's once. While it
 *    does not know its term that may be a leader whom the others have replaced: the match counts when none of
 *    them has told a later term.
 *  - forgot_vote: it does not know its term and vote. It may have voted for somebody who leads, or will lead,
 *    in a later term than those it sees now; acknowledging entries of an earlier leader would break that
 *    vote. So it acknowledges nothing until every other member has told its term since. It asks by a
 *    vote request of term 0, which nobody grants but everybody answers. A member that was just added has
 *    never had a vote that counted, and a server that is not a member yet may acknowledge, because the leader
 *    does not count it. So a group can grow while one of its members is dead.
 *
 * A dead member reports no term, so a leader can also clear the forgotten vote. It does so when a quorum
 * without the member has committed an entry that was appended after the member's start. Every candidate that
 * got one of the forgotten votes had asked for it with a log that lacks this entry, and so can no longer win.
 *
 * The flags are kept on the disk until they are resolved. */
#include "raft/raft_private.h"
#include "raft/rollback.h"

/* RAFT_NOTE_WAITING comes with this query, later than a leader would have cleared the vote, and then once in
 * so many. */
enum { WAITING_FIRST = 5, WAITING_EVERY = 60 };

bool raft_forgot(const struct raft *r)
{
    return r->forgot_log || r->forgot_vote;
}

bool raft_behind_promise(const struct raft *r)
{
    return !RAFT_BUG(RAFT_BUG_NO_PROMISE) && raft_pos_cmp(raft_end(r), r->promise) < 0;
}

void raft_doubt_begin(struct raft *r)
{
    /* A learner of a new group has cast no vote that it could have forgotten. Its votes are still empty,
     * because the first leader starts with data that the learner lacks. */
    bool new_group = r->cfg.initializing && r->log.last == 0;
    r->initializing = new_group && !r->learner;
    if (new_group) {
        r->forgot_vote = false;
        r->forgot_log = r->learner;
    } else if (r->log.last == 0 && (!r->promise_known || r->cfg.volatile_log)) {
        r->forgot_log = true;
    }
    if (RAFT_BUG(RAFT_BUG_NO_PROMISE) || RAFT_BUG(RAFT_BUG_EMPTY_VOTES_COUNT))
        r->forgot_log = r->forgot_vote = false;
    if (raft_forgot(r) || raft_behind_promise(r))
        raft_note(r, RAFT_NOTE_FORGOT);
    else
        r->new_after = r->log.last;
}

/* No candidate that we may have voted for can win a later term than ours. The vote of this term is spent. */
static void vote_known(struct raft *r)
{
    r->forgot_vote = false;
    r->probe_at = RAFT_NEVER;
    if (r->vote == 0)
        r->vote = r->cfg.id;
    r->state_dirty = true;
    if (r->matched_term > 0 && r->matched_term == r->term)
        raft_doubt_matched(r);
}

/* Have all the others answered? */
static void weigh(struct raft *r)
{
    const struct raft_membership *now = raft_members_now(&r->members);
    uint32_t others = 0, size = raft_membership_whole(now).size;
    for (size_t i = 0; i < r->peer_count; i++) {
        if (raft_is_member(r, r->peers[i].id) && !r->peers[i].answered)
            return;
        others += r->peers[i].answered;
    }
    if (others + 1 >= size)
        vote_known(r);
}

/* This peer has told its term, which we have adopted when it was above ours. */
void raft_doubt_heard(struct raft *r, raft_id id)
{
    if (!r->forgot_vote)
        return;
    struct raft_peer *from = raft_peer_track(r, id);
    if (from == NULL)
        return;
    from->answered = true;
    weigh(r);
}

/* Returns whether a commit proves what a quorum of the members has: not during a boot or a rescue. */
static bool commits_by_quorum(const struct raft *r)
{
    return r->role == RAFT_LEADER && raft_boot(r) == 0 && r->rescue_until == RAFT_NEVER &&
           r->commit >= r->noop;
}

/* A request to clear a vote names a log term above its own term of 0, which no candidate does. It must differ
 * from a query for the term, because linearizable reads send those too, and count one reply for each. */
bool raft_is_clear_request(const struct raft_vote_request *q)
{
    return q->term == 0 && q->last_term == 1 && q->last_index == 0;
}

/* Handles a member's request to clear its vote. The inbox identifies its process, which acknowledges nothing
 * while it repeats the request. An idle leader appends an entry only for the second request, because none is
 * needed when all members are up. */
void raft_doubt_queried(struct raft *r, raft_id id, struct raft_addr reply)
{
    struct raft_peer *p = raft_peer_of(r, id);
    if (!commits_by_quorum(r) || p == NULL || !raft_is_member(r, id) || reply.place != RAFT_TO_REPLY)
        return;
    if (p->query_index == 0 || !raft_addr_eq(p->query_inbox, reply)) {
        p->query_inbox = reply;
        p->query_index = r->log.last + 1;
    } else if (r->commit >= p->query_index) {
        struct raft_msg msg = {.type = RAFT_MSG_VOTE_RESPONSE,
                               .vote_response = {.term = r->term, .peer = r->cfg.id, .cleared = true}};
        raft_send(r, reply, RAFT_NOWHERE, &msg);
    } else if (r->log.last < p->query_index && !raft_change_in_progress(r)) {
        raft_append_peer_state(r, raft_membership_whole(raft_members_now(&r->members)).size);
    }
}

/* Handles the reply by which the leader of `term` clears our forgotten vote. */
void raft_doubt_cleared(struct raft *r, uint64_t term)
{
    if (r->forgot_vote && term == r->term)
        vote_known(r);
}

/* Our log is that of the leader of our term, at least as far as it went when we came back; or we are that
 * leader, elected without our own vote. */
void raft_doubt_matched(struct raft *r)
{
    r->matched_term = r->term;
    if (r->forgot_log && (!r->forgot_vote || r->role == RAFT_LEADER)) {
        r->forgot_log = false;
        raft_want_promise(r);
    }
}

/* Records where the leader's log ended when we first heard from it. A later leader may have other entries
 * there, which can be older than this process. */
void raft_doubt_live_append(struct raft *r, const struct raft_append *ae)
{
    if (r->first_live.term != ae->term)
        r->first_live = (struct raft_pos){ae->term, ae->pindex + 1};
}

bool raft_entry_is_new(const struct raft *r, uint64_t term, uint64_t index)
{
    return (r->new_after > 0 && index > r->new_after) || raft_entry_follows_start(r, term, index);
}

/* Entries are applied in order, so all that follow a new one are new too. Recording that keeps them new when
 * another leader commits them, whose first_live says nothing about earlier terms. A leader that has forgotten
 * its vote does not count itself, so its first commit clears that vote. */
void raft_doubt_committed(struct raft *r)
{
    if (r->forgot_vote && commits_by_quorum(r))
        vote_known(r);
    if (r->new_after == 0 && raft_entry_is_new(r, raft_map_term(&r->log, r->commit), r->commit))
        r->new_after = r->commit;
}

/* The entry at `index` adds us. If the leader made it after we started, no earlier vote of ours ever counted,
 * whether the entry arrives live or in a catch-up. */
void raft_doubt_added(struct raft *r, uint64_t index, bool live)
{
    bool after_start = raft_map_term(&r->log, index) == r->first_live.term && index >= r->first_live.index;
    if (r->forgot_vote && (live || after_start))
        vote_known(r);
}

/* Returns whether a success for the entry at `index`, which matches the leader's log, may be sent. A server
 * that has forgotten its vote acknowledges only while the leader's log does not make it a member: the leader
 * then learns that it has caught up, and counts it for nothing. A group that boots counts every server. */
bool raft_may_acknowledge(const struct raft *r, uint64_t index)
{
    /* A learner holds its commit index back. Without a snapshot, the members at that index would be those of
     * its assignment, which includes it. */
    uint64_t committed = r->learner && r->hcommit > r->commit ? r->hcommit : r->commit;
    return !r->forgot_vote || (index == r->log.last && raft_boot(r) == 0 && !raft_is_member(r, r->cfg.id) &&
                               !raft_membership_has(raft_members_at(&r->members, committed), r->cfg.id));
}

void raft_ask_all(struct raft *r)
{
    struct raft_msg msg = {.type = RAFT_MSG_VOTE_REQUEST, .vote_request = {.candidate = r->cfg.id}};
    raft_send(r, RAFT_AT(RAFT_TO_VOTE), r->vote_inbox, &msg);
}

void raft_doubt_probe(struct raft *r)
{
    if (r->forgot_vote)
        weigh(r);
    if (!r->forgot_vote) {
        r->probe_at = RAFT_NEVER;
        return;
    }
    r->probe_at = r->now + RAFT_HEARTBEAT;
    if (++r->probes % WAITING_EVERY == WAITING_FIRST)
        raft_note(r, RAFT_NOTE_WAITING);
    raft_ask_all(r);
    struct raft_msg clear = {.type = RAFT_MSG_VOTE_REQUEST,
                             .vote_request = {.last_term = 1, .candidate = r->cfg.id}};
    if (r->role == RAFT_FOLLOWER && r->leader != 0)
        raft_send(r, RAFT_AT(RAFT_TO_VOTE), r->vote_inbox, &clear);
}
