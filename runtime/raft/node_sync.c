/* A node's syncs, in three steps: collect what must become durable, write and fsync it, and notify the engine
 * (node.h). */
#include "raft/node_private.h"

#include "base/container_of.h"

#include <assert.h>
#include <errno.h>

void raft_node_request_sync(struct raft_node *n, uint64_t op)
{
    if (op > n->op)
        n->op = op;
    if (n->told_sync || n->defers_sync)
        return;
    /* The time for which the sync was deferred, up to RAFT_SYNC_DEFERRAL, does not count as disk latency. */
    if (n->is_deferred && n->has_unsynced)
        n->unsynced_since =
            n->now - n->unsynced_since < RAFT_SYNC_DEFERRAL ? n->now : n->unsynced_since + RAFT_SYNC_DEFERRAL;
    n->is_deferred = false;
    n->told_sync = true;
    n->host.want_sync(n->ctx);
}

void raft_node_request_promise_sync(struct raft_node *n, uint64_t op)
{
    if (n->told_sync || n->host.defer_sync == NULL || !n->sync_was_quick || !raft_may_defer_sync(n->raft) ||
        !raft_node_is_firm(n)) {
        raft_node_request_sync(n, op);
        return;
    }
    if (op > n->op)
        n->op = op;
    if (!n->is_deferred)
        n->host.defer_sync(n->ctx);
    n->is_deferred = true;
}

void raft_node_end_sync_deferral(struct raft_node *n, int64_t now)
{
    n->now = now;
    if (n->is_deferred)
        raft_node_request_sync(n, n->op);
}

bool raft_node_sync_begin(struct raft_node *n)
{
    if (n->sync.out)
        return false;
    n->told_sync = n->is_deferred = false;
    if (n->op == 0 || n->error != 0)
        return false;
    n->sync.out = true;
    n->sync.op = n->op;
    n->sync.log = n->sync_log && !n->volatile_log;
    n->sync.vote = n->sync_vote;
    n->sync.promise = n->asked;
    n->op = 0;
    n->sync.since = n->sync.log && n->has_unsynced ? n->unsynced_since : n->now;
    n->has_unsynced &= !n->sync.log;
    n->sync_log = n->sync_vote = false;
    if (n->sync.log)
        raft_log_sync_begin(n->log);
    return true;
}

/* Syncs the log first, and then the promise that refers to it. The term and vote are saved with the promise
 * if they changed. */
void raft_node_sync_run(struct raft_node *n)
{
    int rc = 0;
    if (n->sync.log)
        rc = raft_log_sync_run(n->log);
    if (rc == 0 && n->sync.vote)
        rc = raft_files_save_vote(&n->files, &n->sync.promise);
    else if (rc == 0 && n->sync.log) {
        rc = raft_files_put_promise(&n->files, &n->sync.promise);
        if (rc == 0)
            rc = raft_files_sync_promise(&n->files);
    }
    n->sync.rc = rc;
}

/* ---- syncing through the storage ---- */

/* [storage] The promise in the journal has made term and vote durable. tav.idx repeats them, for the Go
 * server and in case promise.idx is damaged. */
static int save_vote(struct storage_job *job)
{
    struct sync *s = CONTAINER_OF(job, struct sync, job);
    storage_file_add_vote(job->writes[job->write_count - 1].file);
    return raft_files_put_vote(s->files, &s->promise);
}

static void on_synced(struct storage_job *job, int rc)
{
    struct sync *s = CONTAINER_OF(job, struct sync, job);
    storage_edits_free(&job->edits);
    s->rc = rc;
    s->done(s->ctx);
}

/* Appends the write of the promise to `told`, after the writes of the entries that it refers to. */
static int add_promise(struct raft_node *n, struct raft_log_told *told)
{
    struct sync *s = &n->sync;
    uint64_t at;
    int rc = raft_files_make_promise(&n->files, &s->promise, s->bytes, &at);
    if (rc == 0 && n->promise == NULL)
        rc = storage_file_open(n->port, n->files.dir, 0, false, &n->promise);
    if (rc != 0)
        return rc;
    told->writes[told->count++] = (struct storage_write){
        .file = n->promise, .at = at, .ptr = s->bytes, .len = sizeof s->bytes, .told = RAFT_PROMISE_TOLD};
    return 0;
}

void raft_node_sync_submit(struct raft_node *n, void (*done)(void *ctx), void *ctx)
{
    struct sync *s = &n->sync;
    struct raft_log_told told = {.writes = &s->promise_write};
    uint32_t block;
    s->done = done;
    s->ctx = ctx;
    s->files = &n->files;
    /* The contents of a file whose background fsync has failed are uncertain. The sync fails, and reopening
     * the node repairs the file. */
    int rc = storage_suspect(n->port, n->files.dir, &block) ? -EIO : 0;
    if (rc == 0 && s->log)
        rc = raft_log_sync_told(n->log, &told);
    if (rc == 0 && (s->log || s->vote))
        rc = add_promise(n, &told);
    s->job = (struct storage_job){.writes = told.writes,
                                  .write_count = told.count,
                                  .sync = true,
                                  .in_order = true,
                                  .edits = n->files.edits,
                                  .dir = n->files.dir,
                                  .then = s->vote ? save_vote : NULL,
                                  .done = on_synced};
    n->files.edits = (struct storage_edits){0};
    if (rc != 0)
        on_synced(&s->job, rc);
    else
        storage_submit(n->port, &s->job);
}

/* Edits precede all writes of a job, and a vote needs its `then`, so those wait for the next sync. */
bool raft_node_sync_extend(struct raft_node *n)
{
    struct sync *s = &n->sync;
    struct raft_log_told told;
    if (!s->out || !s->log || n->port == NULL || n->op == 0 || n->error != 0 || n->sync_vote ||
        n->files.edits.count > 0 || !storage_lock_queued(&s->job))
        return false;
    bool extends = raft_log_sync_more(n->log, &told);
    if (extends) {
        s->op = n->op;
        s->promise = n->asked;
        n->op = 0;
        n->sync_log = n->told_sync = n->has_unsynced = false;
        n->files.generation--; /* The new promise takes the slot of the one that it replaces. */
        int rc = add_promise(n, &told);
        assert(rc == 0); /* The submission has opened the file. */
        (void)rc;
        s->job.writes = told.writes;
        s->job.write_count = told.count;
    }
    storage_unlock_queued(&s->job);
    return extends;
}

void raft_node_leave_files(struct raft_node *n)
{
    if (n->files.edits.count > 0 && n->error == 0)
        /* No promise depends on these edits, so a failure is harmless. */
        (void)storage_edit_later(n->port, n->files.dir, &n->files.edits);
}

bool raft_node_is_firm(const struct raft_node *n)
{
    bool lags = n->sync_was_slow || (n->sync.out && n->now - n->sync.since > RAFT_FIRM_FOR) ||
                (n->has_unsynced && n->now - n->unsynced_since > RAFT_FIRM_FOR);
    return !lags && n->error == 0 && n->log->survives_kill;
}

bool raft_node_owes_sync(const struct raft_node *n)
{
    return n->config.raft.commits_written && n->has_unsynced && n->sync_log && n->port != NULL;
}

bool raft_node_has_port(const struct raft_node *n)
{
    return n->port != NULL;
}

void raft_node_sync_end(struct raft_node *n, int64_t now)
{
    struct raft_event e = {.type = RAFT_EV_DURABLE, .now = now, .op = n->sync.op};
    assert(n->sync.out);
    n->sync.out = false;
    n->sync_was_slow = now - n->sync.since > RAFT_FIRM_FOR;
    n->sync_was_quick = now - n->sync.since <= RAFT_SYNC_DEFERRAL;
    if (n->port != NULL && n->sync.log)
        raft_log_sync_end(n->log);
    if (n->sync.rc != 0) {
        n->error = n->sync.rc;
        e.type = RAFT_EV_DISK_FAILED;
    }
    raft_node_step_ignoring_result(n, &e);
}

static void note_done(void *ctx)
{
    *(bool *)ctx = true;
}

void raft_node_sync(struct raft_node *n, int64_t now)
{
    if (!raft_node_sync_begin(n))
        return;
    bool done = n->port == NULL;
    if (done)
        raft_node_sync_run(n);
    else
        raft_node_sync_submit(n, note_done, &done);
    while (!done)
        storage_wait(n->port);
    raft_node_sync_end(n, now);
}
