#include "store/file/load/doubt.h"

#include "store/file/load/load.h"

enum store_rc doubt_mark(struct file_store *fs, uint32_t block)
{
    char path[DISK_PATH_MAX];
    struct disk_file *f;
    fs_numbered_path(fs, block, DOUBT_SUFFIX, path);
    enum store_rc rc = files_rc(disk_open(fs->host.disk, path, DISK_WRITE | DISK_CREATE, &f));
    if (rc == STORE_OK)
        disk_close(f);
    if (files_full(rc) && fs->sync != STORE_SYNC_ALWAYS && !fs->lacks_marker)
        fs_log(fs, 2,
               "Block %u cannot be marked on the full disk: if its fsync fails and the server is killed, a "
               "power "
               "cut can lose messages that are older than the sync interval",
               block);
    fs->lacks_marker |= files_full(rc);
    return files_full(rc) ? STORE_OK : rc;
}

void doubt_clear(struct file_store *fs, uint32_t block)
{
    char path[DISK_PATH_MAX];
    fs_numbered_path(fs, block, DOUBT_SUFFIX, path);
    (void)disk_unlink(fs->host.disk, path);
}

void doubt_synced(struct file_store *fs, uint32_t block, int rc)
{
    uint32_t suspect;
    if (rc < 0) /* A full disk may have prevented the marker before. The caller reports the fsync's error. */
        (void)doubt_mark(fs, block);
    /* After an earlier failed fsync, this success may prove nothing. */
    else if (!storage_suspect(fs->host.port, fs->dir, &suspect) && !seqset_has(&fs->unrenewed, block))
        doubt_clear(fs, block);
}

int doubt_sync_file(struct file_store *fs, uint32_t block, struct disk_file *f)
{
    enum store_rc marked = doubt_mark(fs, block);
    if (marked != STORE_OK)
        return files_errno(marked);
    int rc = storage_sync_own(fs->host.port, fs->dir, block, f);
    doubt_synced(fs, block, rc);
    return rc;
}
