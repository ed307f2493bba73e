/* A voter answers. */
#include "raft/raft_private.h"

void raft_recv_vote_response(struct raft *r, const struct raft_vote_response *a)
{
    if (a->peer == 0 || a->peer == r->cfg.id)
        return;
    if (a->cleared) {
        raft_doubt_cleared(r, a->term);
        return;
    }
    if (!a->granted && !a->empty)
        raft_boot_log_seen(r, a->peer);
    if (a->term > r->term) {
        raft_adopt_term(r, a->term);
        raft_doubt_heard(r, a->peer);
        return;
    }
    raft_doubt_heard(r, a->peer);
    if (r->role == RAFT_LEADER && !raft_is_member(r, a->peer)) {
        struct raft_peer *p = raft_peer_track(r, a->peer);
        if (p != NULL) {
            p->heard = r->now;
            raft_note_stranger(r, p);
        }
        return;
    }
    if (r->role != RAFT_CANDIDATE || !(a->granted || a->abstains) || a->term != r->term)
        return;
    struct raft_peer *p = raft_peer_track(r, a->peer);
    if (p == NULL)
        return;
    if (!a->granted) {
        p->abstains = true;
        raft_count_votes(r);
        return;
    }
    p->heard = r->now;
    p->lost_copy = a->lost_copy;
    p->others = a->others;
    if (RAFT_BUG(RAFT_BUG_DOUBLE_COUNT_VOTE) && p->voted)
        r->double_votes++;
    p->voted = true;
    /* The leader of a term has all that was committed up to it, whatever the voter has forgotten of that. */
    p->empty = a->empty && !(a->bounded && r->led_in > 0 && r->led_in == raft_end(r).term);
    raft_count_votes(r);
}
