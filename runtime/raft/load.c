/* From what the disk held to a member. */
#include "raft/raft_private.h"

#include "base/must.h"

static struct raft_peers bounded(struct raft_peers peers)
{
    if (peers.count > RAFT_PEERS_MAX)
        peers.count = RAFT_PEERS_MAX;
    return peers;
}

static void load_members(struct raft *r, const struct raft_stored *s)
{
    struct raft_peers peers = bounded(s->peers), roster = bounded(s->roster);
    raft_members_reserve(&r->members, peers.count + 1u);
    raft_roster_reserve(r, roster.count);
    raft_members_reset(&r->members, s->snapshot_index, &peers);
    raft_roster_set(r, &roster);
}

struct raft *raft_new(const struct raft_config *config, const struct raft_stored *s)
{
    struct raft *r = must_calloc(1, sizeof *r);
    r->cfg = *config;
    r->rng = config->seed;
    r->now = s->now;
    r->role = RAFT_FOLLOWER;
    r->observer = config->observer;
    r->learner = config->learner;
    r->preferred = config->preferred;
    r->term = s->term;
    if (config->restart_term > 0 && config->restart_term < s->term) /* The clock is behind; see rollback.c. */
        r->cfg.restart_term = s->term + UINT64_C(2) * RAFT_TERM_LEAP;
    r->vote = RAFT_BUG(RAFT_BUG_FORGET_VOTE) ? 0 : s->vote;
    r->snapshot = (struct raft_pos){s->snapshot_term, s->snapshot_index};
    raft_map_reset(&r->log, s->snapshot_index, s->snapshot_term);
    r->commit = r->handed = config->learner ? 0 : s->snapshot_index;
    r->hcommit = s->snapshot_index; /* A learner's snapshot is committed too, and can reveal a rollback. */
    if (s->commit > r->hcommit)
        r->hcommit = s->commit; /* START cuts it down to what is there */
    if (!config->volatile_log)
        r->promise = (struct raft_pos){s->promise_term, s->promise_index};
    r->forgot_log = s->promise_lost;
    r->forgot_vote = s->vote_lost;
    r->followed_through = config->volatile_log && !s->vote_lost ? s->term : UINT64_MAX;
    r->promise_known = s->promise_known && !s->promise_lost;
    r->state_dirty = !s->state_saved;
    r->peers_saved = s->peers_saved;
    r->rescue_until = RAFT_NEVER;
    r->election_at = r->heartbeat_at = r->quorum_check_at = RAFT_NEVER;
    r->resend_vote_at = r->stream_check_at = r->probe_at = RAFT_NEVER;
    load_members(r, s);
    return r;
}

enum raft_rc raft_load(struct raft *r, const struct raft_append *ae)
{
    raft_rename_end(r, ae);
    struct raft_pos end = raft_end(r);
    if (ae->pindex != end.index || ae->pterm != end.term || ae->term < end.term || ae->count == 0)
        return RAFT_CORRUPT;
    struct raft_msg msg = {.type = RAFT_MSG_APPEND, .append = *ae};
    raft_out_reserve(r, &(struct raft_event){.type = RAFT_EV_MESSAGE, .msg = &msg});
    raft_out_begin(r);
    raft_map_push(&r->log, ae->term, raft_append_size(ae->entries, ae->count));
    raft_take_special(r, r->log.last, ae, false);
    uint64_t commit = ae->commit < r->log.last ? ae->commit : r->log.last; /* it cannot speak of later ones */
    if (commit > r->hcommit)
        r->hcommit = commit;
    if (ae->term > r->term) {
        r->term = ae->term;
        r->vote = 0;
        r->state_dirty = true;
    }
    return RAFT_OK;
}
