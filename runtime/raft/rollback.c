/* Detects that a quorum has lost committed entries, because its disks were restored from snapshots, or it
 * lost power after sending receipts and before its fsyncs (receipts.c).
 *
 * That quorum elects a leader without entries that another member has committed. The new leader's log must
 * prevail, because clients have used it since. Three rules ensure this:
 *
 *   1. A member that has had no leader since its start campaigns with at least `restart_term`, which comes
 *      from the clock. So the new history reuses no term of the lost one, and outranks it in every election.
 *      That includes a stream or consumer that begins again because all its members have lost their logs.
 *      Only the chosen first leader of a new group knows that no history was lost.
 *   2. A member whose committed entries contradict its leader's log reports RAFT_NOTE_DIVERGED.
 *   3. If clocks were set back, a lost term outranks the new ones. So the members that have had a leader
 *      first try an election among themselves when they meet a log from a restart that they have not seen.
 *      That election fails if the restart belongs to their own history and has committed an entry. */
#include "raft/rollback.h"

#include "raft/raft_private.h"

bool raft_entry_follows_start(const struct raft *r, uint64_t term, uint64_t index)
{
    return (r->role == RAFT_LEADER && term == r->term) ||
           (term == r->first_live.term && index >= r->first_live.index);
}

bool raft_find_term_jump(const struct raft *r, uint64_t *before, uint64_t *term)
{
    for (size_t i = r->log.range_count; i-- > 0;) {
        *before = i > 0 ? r->log.ranges[i - 1].term : r->log.base_term;
        *term = r->log.ranges[i].term;
        if (*before > 0 && *term > *before + RAFT_TERM_LEAP)
            return true;
    }
    return false;
}

uint64_t raft_next_term(const struct raft *r)
{
    bool begins_again = r->cfg.managed && !r->cfg.volatile_log && (r->forgot_log || !r->preferred);
    /* A power cut can have taken committed entries, which a mere heartbeat does not bring back. */
    bool may_lack_commits = !r->had_leader || (r->cfg.commits_written && r->matched_term == 0);
    bool leaps = may_lack_commits && (r->log.last > 0 || begins_again) && r->cfg.restart_term > r->term;
    return leaps ? r->cfg.restart_term : r->term + 1;
}

bool raft_should_defer_vote(struct raft *r, uint64_t last_term)
{
    if (!r->had_leader || r->log.last == 0 || last_term <= raft_end(r).term + RAFT_TERM_LEAP)
        return false;
    if (r->leap_waits_until == 0)
        r->leap_waits_until = r->now + RAFT_ELECTION_MIN;
    return r->now < r->leap_waits_until;
}

/* Returns true if the leader's entry at `theirs` contradicts a committed entry here. A snapshot's term can be
 * too low (raft_rename_end), so within the snapshot only a difference of more than RAFT_TERM_LEAP counts. */
static bool has_other_entry(const struct raft *r, uint64_t committed, struct raft_pos theirs)
{
    if (theirs.index == 0 || theirs.index > committed)
        return false;
    return theirs.index > r->log.base_index ? theirs.term != raft_map_term(&r->log, theirs.index)
                                            : theirs.term > r->log.base_term + RAFT_TERM_LEAP;
}

bool raft_has_diverged(const struct raft *r, const struct raft_append *ae, bool live)
{
    uint64_t committed = r->hcommit < r->log.last ? r->hcommit : r->log.last;
    if (r->matched_term == r->term || r->installed_term == r->term)
        return false;
    /* A leader has all committed entries of earlier terms from its election on. */
    if (live && ae->pindex < committed && ae->term > raft_map_term(&r->log, committed))
        return true;
    /* A stored entry may name too low a term for its predecessor, but never too high a one. */
    bool trusts_previous = live || (ae->pindex == committed && ae->pterm > raft_map_term(&r->log, committed));
    return (trusts_previous && has_other_entry(r, committed, (struct raft_pos){ae->pterm, ae->pindex})) ||
           (ae->count > 0 && has_other_entry(r, committed, (struct raft_pos){ae->term, ae->pindex + 1}));
}
