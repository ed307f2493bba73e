/* Recovery from a write error without a restart of the process: a new node takes over the closed one's files.
 */
#include "raft/node_private.h"

#include "base/sync_exemption.h"

#include <assert.h>

/* The configuration of the closed node, brought up to date. It points into that node. */
static struct raft_node_config config_of(const struct raft_node *closed, const struct raft_status *s,
                                         uint64_t seed)
{
    struct raft_node_config c = closed->config;
    c.dir = closed->files.dir;
    c.group = slice_make(closed->group, closed->group_len);
    c.host = &closed->host;
    c.boot = s->peers;
    c.was_open = true;
    c.raft.seed = seed;
    c.raft.observer = s->observer;
    c.raft.learner = s->learner;
    c.raft.assignment = *raft_get_assignment(closed->raft);
    c.raft.initializing = c.raft.initializing && s->pindex == 0 && s->learner == closed->config.raft.learner;
    c.raft.preferred = false;
    return c;
}

void raft_node_discard(struct raft_node *n, const struct raft_peers *members)
{
    n->discards = true;
    n->next_members = members;
    raft_node_fail(n, -ECANCELED);
}

int raft_node_reopen(struct raft_node **node, int64_t now, int64_t wall, uint64_t seed)
{
    struct raft_node *closed = *node, *n;
    struct raft_status s;
    raft_get_status(closed->raft, &s);
    assert(s.role == RAFT_CLOSED && !closed->sync.out && !closed->busy);
    BLOCKING_EXEMPT(SYNC_FOR_REPAIR);
    raft_node_end_drafts(closed);
    const struct raft_node_config c = config_of(closed, &s, seed);
    int rc = raft_node_load(&c, closed, now, wall, &n);
    if (rc != 0)
        return rc;
    bool online = closed->online;
    if (!closed->discards)
        n->upper = closed->upper;
    if (n->upper.skip_through < n->upper.handed)
        n->upper.skip_through = n->upper.handed;
    if (closed->log == n->log)
        closed->log = NULL;
    raft_node_close(closed);
    *node = n;
    n->host.note(n->ctx, &(struct raft_effect){.type = RAFT_DO_NOTIFY, .note = RAFT_NOTE_REOPENED});
    if (s.paused)
        raft_node_step_ignoring_result(n, &(struct raft_event){.type = RAFT_EV_PAUSE, .now = now});
    raft_node_start(n, now);
    if (online)
        raft_node_step_ignoring_result(n,
                                       &(struct raft_event){.type = RAFT_EV_NETWORK, .now = now, .on = true});
    return 0;
}
