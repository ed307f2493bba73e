/* A receipt reports that a follower has written an entry. Unlike the acknowledgement, it precedes the fsync.
 *
 * A plain receipt commits nothing, and is only used for actions that a crash may undo. A member votes by the
 * end of its log, durable or not. So an entry that a quorum has written in the entry's term is in the log of
 * every later leader, unless one of those members crashes or fails to write before its fsync.
 *
 * With `commits_written` a receipt is *firm*: the entry survives a kill of the process, and the member's
 * fsyncs keep up. The driver clears the flag if either is untrue (node_sync.c). An entry commits once every
 * member has sent a firm receipt for it. Each quorum then has a member that holds the entry and refuses a
 * candidate without it, unless a whole quorum has lost power before its fsyncs (see rollback.c).
 *
 * While receipts commit entries, nothing waits for an fsync, so the members may *defer* their fsyncs for
 * RAFT_SYNC_DEFERRAL. The leader allows this by setting `lterm` in its heartbeats to its term, and forbids it
 * with a plain heartbeat. So under a leader without this feature, followers fsync at once.
 *
 * A receipt does not count as contact with the peer. */
#include "raft/raft_private.h"

static bool may_commit_before_fsync(const struct raft *r)
{
    return r->cfg.commits_written && r->cfg.managed && !r->cfg.volatile_log && !raft_forgot(r) &&
           !raft_behind_promise(r);
}

void raft_send_receipt(struct raft *r, struct raft_addr leader, uint64_t index)
{
    if (!(r->cfg.sends_receipts || may_commit_before_fsync(r)) || leader.place != RAFT_TO_REPLY ||
        r->forgot_vote)
        return;
    const struct raft_msg msg = {.type = RAFT_MSG_APPEND_RESPONSE,
                                 .append_response = {.term = r->term,
                                                     .index = index,
                                                     .peer = r->cfg.id,
                                                     .receipt = true,
                                                     .firm = may_commit_before_fsync(r)}};
    raft_send(r, leader, RAFT_NOWHERE, &msg);
}

bool raft_may_defer_sync(const struct raft *r)
{
    return r->deferring_term == r->term && r->leader != 0 && may_commit_before_fsync(r) && !r->catchup.active;
}

void raft_stop_deferring_fsyncs(struct raft *r)
{
    if (r->role != RAFT_LEADER || r->deferring_term != r->term)
        return;
    r->deferring_term = 0;
    raft_heartbeat(r);
}

void raft_record_append_time(struct raft *r)
{
    if (r->now - r->age[1].since <= RAFT_FIRM_FOR / 2)
        return;
    r->age[0] = r->age[1];
    r->age[1] = (struct raft_age){r->log.last, r->now};
}

/* A member may have lost power since its receipt. The leader's own clock bounds how long ago that was,
 * however long the receipt has travelled. */
static bool is_recent(const struct raft *r, uint64_t index)
{
    const struct raft_age *age = &r->age[index > r->age[1].index];
    return index > age->index && r->now - age->since <= RAFT_FIRM_FOR;
}

/* Commits the entries that every member has firmly. The leader's first entry and each membership change must
 * be committed by fsync, so the membership is settled here. */
static void commit_written(struct raft *r)
{
    const struct raft_membership *members = raft_members_now(&r->members);
    if (r->commit < r->must_sync || members->count != members->size || members->count < 2 ||
        !raft_is_member(r, r->cfg.id) || r->rescue_until != RAFT_NEVER)
        return;
    uint64_t index = r->log.last;
    for (uint32_t i = 0; i < members->count; i++) {
        const struct raft_peer *p = raft_peer_of(r, members->ids[i]);
        uint64_t has = members->ids[i] == r->cfg.id ? r->log.last : p != NULL ? p->firm : 0;
        index = has < index ? has : index;
    }
    if (index <= r->commit || !is_recent(r, index))
        return;
    bool begins_deferring = r->deferring_term != r->term;
    r->deferring_term = r->term;
    if (begins_deferring) /* Only a heartbeat lets followers defer their fsyncs, so send one at once. */
        r->busy_until = 0;
    raft_lead_commit(r, index);
    if (begins_deferring && r->role == RAFT_LEADER &&
        r->commit < r->log.last) /* If everything is committed, the commit has sent a heartbeat already. */
        raft_heartbeat(r);
}

static bool quorum_has_written(const struct raft *r, uint64_t index)
{
    uint32_t count = raft_is_member(r, r->cfg.id) && !r->forgot_vote;
    for (size_t i = 0; i < r->peer_count; i++) {
        const struct raft_peer *p = &r->peers[i];
        count += (p->written >= index || p->match >= index) && raft_is_member(r, p->id);
    }
    return count >= r->quorum;
}

void raft_recv_receipt(struct raft *r, const struct raft_append_response *receipt, bool own_is_firm)
{
    struct raft_peer *p = raft_peer_of(r, receipt->peer);
    if (p == NULL || !r->leading || receipt->term != r->term || receipt->index > r->log.last)
        return;
    if (!receipt->firm || !own_is_firm || !may_commit_before_fsync(r))
        raft_stop_deferring_fsyncs(r);
    if (receipt->firm && receipt->index > p->firm && may_commit_before_fsync(r)) {
        p->firm = receipt->index;
        if (own_is_firm)
            commit_written(r);
        p = raft_peer_of(r, receipt->peer); /* A commit may have moved or removed the peer's record. */
    }
    if (p == NULL || !r->leading || receipt->index != r->log.last)
        return;
    assert(raft_map_last_term(&r->log) == r->term);
    p->written = receipt->index;
    if (r->log.last - r->commit <= RAFT_WRITTEN_MAX && quorum_has_written(r, r->log.last))
        raft_note(r, RAFT_NOTE_WRITTEN);
}
