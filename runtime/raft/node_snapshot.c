/* A node's own snapshots. They are saved synchronously, or by the storage while the node continues
 * (node.h). */
#include "raft/node_private.h"

#include "base/sync_exemption.h"
#include "base/container_of.h"
#include "store/storage_stop.h"

#include <stdlib.h>

#define SMALL_BYTES (128u << 10)

static enum raft_rc get_snapshot_head(const struct raft_node *n, bool force, struct raft_snapshot_file *s)
{
    if (n->error != 0)
        return RAFT_WRITE_ERROR;
    enum raft_rc rc = raft_snapshot_head(n->raft, force, &s->term, &s->index, &s->peers);
    /* After a reopening the upper layer's state can be ahead of the index that the engine would name. */
    return rc == RAFT_OK && n->upper.skip_through > 0 && s->index < n->upper.applied ? RAFT_SNAPSHOT_BUSY
                                                                                     : rc;
}

static enum raft_rc report_snapshot_saved(struct raft_node *n, int64_t now, uint64_t index, size_t len)
{
    const struct raft_event e = {.type = RAFT_EV_SNAPSHOT_SAVED, .now = now, .index = index, .bytes = len};
    return raft_node_event(n, &e, NULL);
}

static void drop_draft(struct draft *d)
{
    free(d->file.bytes);
    *d = (struct draft){0};
}

void raft_node_void_drafts(struct raft_node *n)
{
    drop_draft(&n->draft);
    n->saving.is_void = true;
}

/* Deferring the snapshot's fsync leaves the log uncompacted, so it is allowed only for a short log. It is
 * never allowed for the meta group, because a starting server reads the meta snapshot before it replays the
 * journal. */
static bool may_defer_snapshot_fsync(const struct raft_node *n, slice state)
{
    return n->port != NULL && storage_is_stopping(n->port) && n->config.raft.managed && !n->volatile_log &&
           !storage_is_scarce(storage_of(n->port)) && state.len <= SMALL_BYTES &&
           raft_log_file_bytes(n->log) <= SMALL_BYTES;
}

enum raft_rc raft_node_snapshot(struct raft_node *n, int64_t now, slice state, bool force)
{
    BLOCKING_EXEMPT(SYNC_FOR_SNAPSHOT);
    struct raft_snapshot_file s = {.data = state};
    enum raft_rc rc = get_snapshot_head(n, force, &s);
    if (rc != RAFT_OK)
        return rc;
    /* A failed snapshot does not put the node into its error state, because the log still has all entries. */
    const bool is_shared = may_defer_snapshot_fsync(n, state);
    if ((is_shared ? raft_files_write_snapshot_via_journal(&n->files, n->port, &s)
                   : raft_files_save_snapshot(&n->files, &s)) != 0)
        return RAFT_WRITE_ERROR;
    raft_node_void_drafts(n);
    return is_shared ? RAFT_OK : report_snapshot_saved(n, now, s.index, state.len);
}

/* ---- saving through the storage ---- */

enum raft_rc raft_node_draft(struct raft_node *n, slice state)
{
    struct raft_snapshot_file s = {.data = state};
    drop_draft(&n->draft);
    enum raft_rc rc = get_snapshot_head(n, false, &s);
    if (rc != RAFT_OK)
        return rc;
    n->draft.state_len = state.len;
    return raft_files_draft_snapshot(&n->files, &s, &n->draft.file) == 0 ? RAFT_OK : RAFT_NO_MEMORY;
}

/* [storage] */
static int write_draft(struct storage_job *job)
{
    const struct saving *s = CONTAINER_OF(job, struct saving, job);
    return s->is_cancelled ? 0 : raft_files_save_draft(&s->node->files, &s->draft.file);
}

static void on_written(struct storage_job *job, int rc)
{
    struct saving *s = CONTAINER_OF(job, struct saving, job);
    struct raft_node *n = s->node;
    struct raft_snapshot_file head;
    uint64_t index = s->draft.file.index;
    size_t len = s->draft.state_len;
    bool is_leaders = s->draft.is_leaders;
    s->out = false;
    drop_draft(&s->draft);
    if (is_leaders && !s->is_void)
        raft_install_resume(n, rc == 0 ? index : 0);
    raft_ahead_clear(&n->held);
    /* A follower may have begun to catch up from the log meanwhile. The log is then not compacted. */
    if (rc == 0 && !is_leaders && !s->is_void && get_snapshot_head(n, false, &head) == RAFT_OK)
        (void)report_snapshot_saved(n, n->now, index, len); /* If this fails, the log just stays longer. */
    if (s->ended != NULL)
        s->ended(n->ctx);
    else if (n->draft.wanted)
        raft_node_save_draft(n);
}

void raft_node_submit_draft(struct raft_node *n, struct draft d)
{
    struct saving *s = &n->saving;
    *s = (struct saving){
        .job = {.direct = true, .then = write_draft, .done = on_written}, .node = n, .draft = d, .out = true};
    if (n->port != NULL)
        storage_submit(n->port, &s->job);
    else
        on_written(&s->job, write_draft(&s->job));
}

void raft_node_save_draft(struct raft_node *n)
{
    n->draft.wanted = n->draft.file.bytes != NULL;
    if (!n->draft.wanted || n->saving.out)
        return;
    const struct draft d = n->draft;
    n->draft = (struct draft){0};
    raft_node_submit_draft(n, d);
}

enum raft_rc raft_node_snapshot_soon(struct raft_node *n, slice state)
{
    enum raft_rc rc = raft_node_draft(n, state);
    if (rc == RAFT_OK)
        raft_node_save_draft(n);
    return rc;
}

void raft_node_cancel_drafts(struct raft_node *n)
{
    raft_node_void_drafts(n);
    n->saving.is_cancelled = true;
}

bool raft_node_await_drafts(struct raft_node *n, void (*ended)(void *ctx))
{
    raft_node_void_drafts(n);
    n->saving.ended = ended;
    return n->saving.out;
}

void raft_node_end_drafts(struct raft_node *n)
{
    raft_node_void_drafts(n);
    while (n->saving.out)
        storage_wait(n->port);
}
