/* Deletes a store, normally by one removal in the journal. A store that is a symbolic link, or that is
 * deleted in steps, is first renamed to a hidden name so that it never comes back, and then deleted with
 * fsyncs of its own. */
#include "store/file/fs_private.h"

#include "base/must.h"
#include "store/dispose.h"

#include <errno.h>
#include <stdio.h>

/* Renames the store's directory to a name with a leading dot, which every start removes. A new stream of the
 * same name then finds nothing of this one. Returns false if the directory could not be renamed. */
static bool hide_directory(struct file_store *fs)
{
    char hidden[DISK_PATH_MAX], above[DISK_PATH_MAX];
    const char *slash = strrchr(fs->dir, '/');
    int parent = slash == NULL ? 0 : (int)(slash - fs->dir) + 1;
    int n = snprintf(hidden, sizeof hidden, "%.*s.%s", parent, fs->dir, fs->dir + parent);
    if (n <= 0 || (size_t)n >= sizeof hidden)
        return false;
    if (files_remove_tree(fs->host.disk, hidden) != STORE_OK ||
        disk_rename(fs->host.disk, fs->dir, hidden) != 0)
        return false;
    snprintf(above, sizeof above, "%.*s", parent > 1 ? parent - 1 : 1, parent > 0 ? fs->dir : ".");
    free(fs->dir);
    free(fs->msgs);
    fs->dir = must_strdup(hidden);
    fs->msgs = must_asprintf("%s/msgs", hidden);
    /* If a crash brings the old name back, the directory has no meta.inf. */
    (void)disk_sync_dir(fs->host.disk, above);
    return true;
}

/* Closes the store, hides its directory and durably removes its meta.inf. Without that file a stream does not
 * come back, whatever else a crash leaves of it. */
static enum store_rc make_deletion_durable(struct file_store *fs)
{
    char path[DISK_PATH_MAX];
    fs_abandon_meta(fs);
    (void)fs_wait_idle(fs); /* The pool jobs must have ended, but their errors do not matter. */
    (void)fs_settle(fs);    /* A failure is harmless, because the directory is deleted. */
    (void)storage_settle_edits(fs->host.port, fs->dir);
    fs_report(fs, -(int64_t)fs->msg_count, -(int64_t)fs->byte_count, 0, SLICE_EMPTY);
    fs->closed = true;
    fs->hidden = hide_directory(fs);
    files_path(path, fs->dir, "meta.inf");
    int rc = disk_unlink(fs->host.disk, path);
    return files_rc(rc == 0 || rc == -ENOENT ? disk_sync_dir(fs->host.disk, fs->dir) : rc);
}

/* Frees the last block and unlinks its file. If the unlink fails, remove_files tries again. */
static void drop_last_block(struct file_store *fs)
{
    char path[DISK_PATH_MAX];
    struct block *b = last_block(fs);
    block_path(b, ".blk", path);
    fs->block_count--;
    block_free(b);
    (void)disk_unlink(fs->host.disk, path);
}

/* The files are closed first: NFS and FUSE keep a removed file that is still open under a hidden name. The
 * stream is gone already, so leftovers under the hidden name are no error; the next start removes them. */
static enum store_rc remove_files(struct file_store *fs)
{
    fs_forget_all(fs);
    if (disk_is_link(fs->host.disk, fs->dir)) /* the messages on the other disk are deleted too */
        (void)files_remove_tree(fs->host.disk, fs->msgs);
    enum store_rc rc = files_remove_tree(fs->host.disk, fs->dir);
    if (rc != STORE_OK && fs->hidden)
        fs_log(fs, 2, "%s could not be removed: %s", fs->dir, files_rc_text(rc));
    return fs->hidden ? STORE_OK : rc;
}

struct removal_job {
    struct storage_job job; /* It must be the first member. */
    struct file_store *fs;
};

/* Frees the job and the store's struct. The store's other jobs are embedded in that struct, and have ended
 * before this one. */
static void free_removal(struct storage_job *job)
{
    fs_free_shell(((struct removal_job *)job)->fs);
    free(job);
}

/* Returns the job that removes the store, or NULL if the journal cannot do that. */
static struct removal_job *prepare_removal(struct file_store *fs)
{
    if (fs->closed || disk_is_link(fs->host.disk, fs->dir))
        return NULL;
    struct removal_job *r = must_malloc(sizeof *r);
    *r = (struct removal_job){{.dir = fs->dir, .sync = true, .dispose = free_removal}, fs};
    storage_edits_add(&r->job.edits, JOURNAL_REMOVE, fs->dir, NULL, 1, SLICE_EMPTY);
    if (r->job.edits.error == 0)
        return r;
    storage_edits_free(&r->job.edits);
    free(r);
    return NULL;
}

/* Closes the files, and detaches the jobs in flight, which the storage then finishes. */
static void close_for_removal(struct file_store *fs)
{
    fs_report(fs, -(int64_t)fs->msg_count, -(int64_t)fs->byte_count, 0, SLICE_EMPTY);
    fs->closed = true;
    if (fs->commit.out && fs->commit.write.file != NULL)
        storage_file_hold(fs->commit.write.file);
    subject_index_dispose(fs->subjects, fs->loop);
    fs->subjects = NULL;
    fs_free_state(fs);
    if (fs->commit.out)
        fs_detach_commit(fs);
    if (fs->upkeep.out)
        upkeep_detach(fs);
}

enum store_rc store_destroy_later(struct store *s)
{
    struct file_store *fs = fs_of(s);
    bool later = s->kind == STORE_FILE && store_local(s) == s && !storage_is_inline(fs->host.port);
    struct removal_job *r = later ? prepare_removal(fs) : NULL;
    if (r == NULL)
        return store_destroy(s);
    r->job.follows_bulk = (fs->commit.out && fs->commit.job.direct) || fs->upkeep.out;
    r->job.removes_much = fs_unlink_batch(fs) < fs->block_count;
    close_for_removal(fs);
    storage_submit(fs->host.port, &r->job);
    storage_detach(fs->host.port, &r->job);
    return STORE_OK;
}

static enum store_rc remove_by_journal(struct file_store *fs, struct removal_job *r)
{
    (void)fs_wait_idle(fs); /* The pool jobs must have ended, but their errors do not matter. */
    close_for_removal(fs);
    enum store_rc rc = files_rc(storage_run_job(fs->host.port, &r->job));
    storage_edits_free(&r->job.edits);
    free_removal(&r->job);
    return rc;
}

enum store_rc fs_destroy(struct store *s, size_t budget, struct store_cursor *)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    struct file_store *fs = fs_of(s);
    if (!fs->closed) {
        bool is_quick = budget == STORE_AT_ONCE && fs_unlink_batch(fs) == fs->block_count;
        struct removal_job *r = is_quick ? prepare_removal(fs) : NULL;
        if (r != NULL)
            return remove_by_journal(fs, r);
        enum store_rc rc = make_deletion_durable(fs);
        if (rc != STORE_OK) {
            fs_free(fs);
            return rc;
        }
        if (budget != STORE_AT_ONCE)
            return STORE_MORE;
    }
    if (budget != STORE_AT_ONCE && fs->block_count > 0) {
        drop_last_block(fs);
        return STORE_MORE;
    }
    if (!subject_index_free_some(fs->subjects, &budget))
        return STORE_MORE;
    fs->subjects = NULL;
    enum store_rc rc = remove_files(fs);
    fs_free(fs);
    return rc;
}
