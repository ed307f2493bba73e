/* Saves a leader's snapshot without making the thread wait for an fsync.
 *
 * The node holds the snapshot's message back, and the catch-up's later ones, while the storage writes the
 * file. To the engine they are delayed messages, and its install then finds the file in place. A snapshot
 * has only committed entries, so a start may also use one that the engine never saw. */
#include "raft/node_private.h"

#include "base/must.h"
#include "raft/install.h"

#include <stdlib.h>

static bool start_saving(struct raft_node *n, const struct raft_append *ae)
{
    struct raft_snapshot_file s = {.term = ae->pterm, .index = ae->pindex, .data = ae->entries[0].data};
    struct draft d = {.is_leaders = true};
    raft_id *ids = must_malloc(RAFT_PEERS_MAX * sizeof *ids);
    bool ok = raft_peers_decode(ae->entries[1].data, &s.peers, ids) &&
              raft_files_draft_snapshot(&n->files, &s, &d.file) == 0;
    free(ids);
    if (ok)
        raft_node_submit_draft(n, d);
    return ok;
}

bool raft_install_holds(struct raft_node *n, const struct raft_event *e, slice body)
{
    const struct raft_append *ae = &e->msg->append;
    bool is_saving = n->saving.out && n->saving.draft.is_leaders && !n->saving.is_void;
    if (is_saving)
        raft_catchup_hold(n->raft, e->now);
    if (e->to.place != RAFT_TO_CATCHUP)
        return false;
    /* The meta group has a thread of its own, which may wait, so only managed groups save in this way. */
    bool may_save = n->port != NULL && n->config.raft.managed && n->error == 0 && !n->saving.out;
    if (!is_saving && !(may_save && raft_would_install(n->raft, ae, e->to) && start_saving(n, ae)))
        return false;
    raft_ahead_keep(&n->held, e, body);
    return true;
}

void raft_install_resume(struct raft_node *n, uint64_t saved)
{
    n->saved_ahead = saved;
    raft_ahead_step_all(n, &n->held);
    n->saved_ahead = 0;
}
