/* A receipt reports that a follower has written an entry, before the fsync that its acknowledgement waits
 * for.
 *
 * Receipts commit nothing, and are no sign of life. They serve effects that a crash may undo. A member votes
 * by the end of its log, durable or not. So an entry that a quorum has written in its own term is in the log
 * of every later leader, unless one of those members crashes or fails to write before its fsync. */
#include "raft/raft_private.h"

void raft_send_receipt(struct raft *r, struct raft_addr leader, uint64_t index)
{
    if (!r->cfg.sends_receipts || leader.place != RAFT_TO_REPLY || r->forgot_vote)
        return;
    const struct raft_msg msg = {
        .type = RAFT_MSG_APPEND_RESPONSE,
        .append_response = {.term = r->term, .index = index, .peer = r->cfg.id, .receipt = true}};
    raft_send(r, leader, RAFT_NOWHERE, &msg);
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

void raft_recv_receipt(struct raft *r, const struct raft_append_response *receipt)
{
    struct raft_peer *p = raft_peer_of(r, receipt->peer);
    if (p == NULL || !r->leading || receipt->term != r->term || receipt->index != r->log.last)
        return;
    assert(raft_map_last_term(&r->log) == r->term);
    p->written = receipt->index;
    if (r->log.last - r->commit <= RAFT_WRITTEN_MAX && quorum_has_written(r, r->log.last))
        raft_note(r, RAFT_NOTE_WRITTEN);
}
