/* A follower misses entries and asks for them. */
#include "raft/raft_private.h"

#define LOST_MAX 3u

/* A repeated request keeps the inbox, so that the entries in flight are still taken. */
void raft_catchup_begin(struct raft *r, const struct raft_append *ae, struct raft_addr reply)
{
    if (reply.place != RAFT_TO_REPLY)
        return;
    struct raft_pos end = raft_end(r);
    if (!r->catchup.active) {
        r->catchup.inbox = raft_new_inbox(r, RAFT_TO_CATCHUP);
        raft_subscribe(r, r->catchup.inbox, true);
    }
    r->catchup = (struct raft_catchup){
        .active = true, .inbox = r->catchup.inbox, .target = {ae->pterm, ae->pindex}, .moved = r->now};
    struct raft_msg msg = {
        .type = RAFT_MSG_APPEND_RESPONSE,
        .append_response = {.term = end.term, .index = end.index, .peer = r->cfg.id, .success = false}};
    raft_send(r, reply, r->catchup.inbox, &msg);
}

void raft_catchup_cancel(struct raft *r)
{
    if (!r->catchup.active)
        return;
    r->catchup.active = false;
    raft_subscribe(r, r->catchup.inbox, false);
    raft_note(r, RAFT_NOTE_CAUGHT_UP);
}

void raft_catchup_finish(struct raft *r)
{
    raft_catchup_cancel(r);
    if (r->learner && raft_is_member(r, r->cfg.id))
        raft_learner_ends(r);
}

bool raft_catchup_stalled(const struct raft *r)
{
    return r->now - r->catchup.moved > RAFT_CATCHUP_STALL;
}

void raft_catchup_moved(struct raft *r)
{
    r->catchup.moved = r->now;
    r->catchups_lost = 0;
}

/* A snapshot is one message, and the heartbeats wait behind it. On a narrow link it can take longer than an
 * election timeout, so each attempt that brought nothing quadruples the time for the next, up to 128 s. */
void raft_catchup_time_out(struct raft *r)
{
    if (r->now - r->catchup.moved <= RAFT_CATCHUP_STALL << (2 * r->catchups_lost))
        return;
    r->catchups_lost += r->catchups_lost < LOST_MAX;
    raft_catchup_cancel(r);
}

bool raft_catchup_reached(const struct raft *r)
{
    struct raft_pos end = raft_end(r);
    return end.term >= r->catchup.target.term && end.index >= r->catchup.target.index;
}
