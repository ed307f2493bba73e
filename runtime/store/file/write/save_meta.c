/* Writes meta.inf after the records that precede it. If the owner cannot wait, a job does so while the
 * appends continue. */
#include "base/must.h"
#include "store/file/write/write.h"
#include "store/meta_file.h"

struct meta_save {
    struct storage_job job; /* It must be the first member. */
    struct file_store *fs;
    enum { SAVE_WAITING, SAVE_SUBMITTED, SAVE_DONE } state;
    uint64_t mark; /* The write position (fs->written) that must be synced before meta.inf is written. */
    unsigned generation;
    char dir[];
};

static void on_saved(struct storage_job *job, int rc)
{
    struct meta_save *m = (struct meta_save *)job;
    struct file_store *fs = m->fs;
    m->state = SAVE_DONE;
    fs->meta_in_doubt = rc < 0;
    fs->hooks.ready(fs->hooks.ctx);
}

void fs_advance_meta(struct file_store *fs)
{
    struct meta_save *m = fs->meta_save;
    if (m == NULL || m->state != SAVE_WAITING || m->generation != fs->generation || fs->failed != STORE_OK ||
        (fs->sync == STORE_SYNC_ALWAYS ? fs->durable : fs->upkeep.synced) < m->mark)
        return;
    m->state = SAVE_SUBMITTED;
    storage_submit(fs->host.port, &m->job);
}

void fs_abandon_meta(struct file_store *fs)
{
    struct meta_save *m = fs->meta_save;
    fs->meta_save = NULL;
    if (m != NULL && m->state == SAVE_SUBMITTED) {
        storage_detach(fs->host.port, &m->job);
    } else if (m != NULL) {
        storage_edits_free(&m->job.edits);
        free(m);
    }
}

static enum store_rc begin_meta_save(struct file_store *fs, slice meta)
{
    size_t size = strlen(fs->dir) + 1;
    struct meta_save *m = fs->meta_save = must_malloc(sizeof *m + size);
    *m = (struct meta_save){.fs = fs, .mark = fs->written, .generation = fs->generation};
    m->job = (struct storage_job){.dir = memcpy(m->dir, fs->dir, size), .sync = true, .done = on_saved};
    fs_add_meta(fs, &m->job.edits, meta);
    fs->upkeep.sync_wanted |= fs->sync != STORE_SYNC_ALWAYS;
    enum store_rc rc = m->job.edits.error != 0 ? files_rc(m->job.edits.error) : fs_commit(&fs->base);
    if (rc != STORE_OK)
        fs_abandon_meta(fs);
    return rc == STORE_OK ? STORE_AGAIN : rc;
}

enum store_rc fs_save_meta(struct file_store *fs, slice meta)
{
    const struct meta_save *m = fs->meta_save;
    if (m == NULL) {
        /* A recovery under the new limits would not repeat the unrecorded removals. */
        enum store_rc rc = fs_record_removals(fs);
        return rc != STORE_OK ? rc : fs_is_async(fs) ? begin_meta_save(fs, meta) : fs_write_meta(fs, meta);
    }
    if (m->state == SAVE_SUBMITTED || (m->state == SAVE_WAITING && m->generation == fs->generation))
        return STORE_AGAIN;
    enum store_rc rc = m->state == SAVE_DONE ? files_rc(m->job.rc) : fs_rollback_cause(fs);
    fs_abandon_meta(fs);
    (void)fs_settle_meta(fs); /* If this fails, maintenance tries again. */
    return rc;
}

void fs_add_meta(struct file_store *fs, struct storage_edits *edits, slice meta)
{
    meta_add_edits(edits, fs->dir, &fs->hash, fs->encrypted ? &fs->meta_key : NULL, fs->host.random,
                   fs->host.random_ctx, meta);
}

enum store_rc fs_settle_meta(struct file_store *fs)
{
    BLOCKING_EXEMPT(SYNC_FOR_REPAIR);
    enum store_rc rc = fs->meta_in_doubt ? files_rc(storage_settle_edits(fs->host.port, fs->dir)) : STORE_OK;
    fs->meta_in_doubt = rc != STORE_OK;
    return rc;
}

enum store_rc fs_write_meta(struct file_store *fs, slice meta)
{
    BLOCKING_EXEMPT(SYNC_FOR_REQUEST);
    struct storage_edits edits = {0};
    enum store_rc rc = fs_sync_now(&fs->base);
    if (rc != STORE_OK)
        return rc;
    fs_add_meta(fs, &edits, meta);
    rc = fs_edit(fs, &edits);
    /* After a failure it is unknown which version of meta.inf is on the disk. A success ends any such
     * doubt. */
    fs->meta_in_doubt = rc != STORE_OK;
    (void)fs_settle_meta(fs); /* If this fails, maintenance tries again. */
    return rc;
}
