/* Tracks whether the store can write, for health checks.
 *
 * A failure stays on record until a write succeeds. A server that reports itself unhealthy may get no more
 * publishes, so maintenance also probes the disk. */
#include "store/file/write/write.h"
#include "store/room.h"

#include <errno.h>

void fs_note_failure(struct file_store *fs, enum store_rc rc, size_t refused)
{
    fs->failure = fs->last_failure = rc;
    fs->refused = refused;
    fs->failures += refused == 0;
    storage_check_space(storage_of(fs->host.port));
}

bool store_has_headroom(struct store *s, uint64_t bytes)
{
    const struct file_store *fs = fs_of(store_local(s));
    return s->kind != STORE_FILE ||
           (fs->unrenewed.count == 0 && storage_has_headroom(storage_of(fs->host.port), bytes));
}

bool store_has_room(struct store *s, uint64_t bytes)
{
    struct file_store *fs = fs_of(store_local(s));
    if (s->kind != STORE_FILE ||
        (fs->unrenewed.count == 0 && storage_has_room(storage_of(fs->host.port), bytes)))
        return true;
    if (fs->unadmitted == 0)
        fs_log(fs, 3, "New messages are refused: %s", store_rc_text(STORE_NO_SPACE));
    fs->unadmitted = bytes;
    return false;
}

void fs_retry_full_disk(struct file_store *fs)
{
    if (files_full(fs->failed) && fs->loaded && !fs->closed)
        (void)fs_reload(fs); /* If the reload fails, the caller's next write reports the error. */
}

bool fs_lacks_directory(const struct file_store *fs)
{
    struct disk_stat st;
    return disk_stat(fs->host.disk, fs->msgs, &st) == -ENOENT;
}

enum store_rc fs_rollback_cause(const struct file_store *fs)
{
    return fs->last_failure != STORE_OK ? fs->last_failure : STORE_IO;
}

/* Reserves the space that was refused, and writes and syncs a scratch file. Recovery deletes a leftover. */
void fs_probe_disk(struct file_store *fs)
{
    BLOCKING_EXEMPT(SYNC_FOR_REPAIR);
    char path[DISK_PATH_MAX];
    struct block *b;
    if (fs->unadmitted > 0 && storage_has_room(storage_of(fs->host.port), fs->unadmitted))
        fs->unadmitted = 0;
    if (fs->failure == STORE_OK || (fs->refused > 0 && fs_room(fs, fs->refused, &b) != STORE_OK))
        return;
    block_path(last_block(fs), ".blk.tmp", path);
    fs->failure = files_write_plain(fs->host.disk, path, SLICE_LIT("probe"));
    (void)disk_unlink(fs->host.disk, path);
    if (fs->failure == STORE_OK)
        fs_log(fs, 1, "The disk accepts writes again");
}

void fs_status(struct store *s, struct store_status *st)
{
    const struct file_store *fs = fs_of(s);
    st->failure = fs->failed != STORE_OK ? fs->failed : fs->failure;
    size_t left = block_job_is_pending(fs, BLOCK_JOB_COMPACT)    ? 0
                  : block_job_is_pending(fs, BLOCK_JOB_COMPRESS) ? fs->compact_left
                                                                 : fs->maintain_left;
    if (!block_job_is_pending(fs, BLOCK_JOB_SUMMARY))
        left += fs->summaries_left + (fs->jobs[BLOCK_JOB_SUMMARY] != NULL);
    st->backlog = left > 0 && st->failure == STORE_OK;
    if (st->failure == STORE_OK && fs->unadmitted > 0)
        st->failure = STORE_NO_SPACE;
}
