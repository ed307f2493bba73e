#include "store/file/doubt.h"

#include <errno.h>
#include <stdio.h>

#define MARKER ".sync"

static void numbered_path(const struct file_store *fs, uint32_t block, const char *suffix,
                          char path[DISK_PATH_MAX])
{
    snprintf(path, DISK_PATH_MAX, "%s/%u%s", fs->msgs, block, suffix);
}

enum store_rc doubt_mark(struct file_store *fs, uint32_t block)
{
    char path[DISK_PATH_MAX];
    struct disk_file *f;
    numbered_path(fs, block, MARKER, path);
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
    numbered_path(fs, block, MARKER, path);
    (void)disk_unlink(fs->host.disk, path);
}

void doubt_synced(struct file_store *fs, uint32_t block, int rc)
{
    uint32_t suspect;
    if (rc < 0) /* the disk may have been full before; the caller reports the fsync's error */
        (void)doubt_mark(fs, block);
    else if (!storage_suspect(fs->host.port, fs->dir, &suspect)) /* else this success may prove nothing */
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

/* A missing file is reported elsewhere. On a full disk an fsync has to do. */
static enum store_rc renew(struct file_store *fs, uint32_t block)
{
    enum store_rc rc = fs_renew_block(fs, block, UINT64_MAX);
    if (files_full(rc) && fs->sync != STORE_SYNC_ALWAYS)
        fs_log(fs, 2,
               "Block %u cannot be copied on the full disk: if its last fsync failed, a power cut can lose "
               "messages",
               block);
    return rc == STORE_NOT_FOUND || files_full(rc) ? STORE_OK : rc;
}

enum store_rc doubt_renew_marked(struct file_store *fs, const struct files_list *l)
{
    enum store_rc rc = STORE_OK;
    for (size_t i = 0; rc == STORE_OK && i < l->count; i++) {
        uint32_t block = l->is_dir[i] ? 0 : fs_block_number(l->names[i], MARKER);
        if (block != 0)
            rc = renew(fs, block);
    }
    return rc;
}

enum store_rc doubt_renew_last(struct file_store *fs, const struct block_numbers *n)
{
    for (size_t i = n->count; i-- > 0;) {
        char path[DISK_PATH_MAX];
        struct disk_stat st;
        numbered_path(fs, n->numbers[i], ".blk", path);
        int rc = disk_stat(fs->host.disk, path, &st);
        if (rc < 0 && rc != -ENOENT)
            return files_rc(rc);
        if (rc == 0 && st.size > 0)
            return renew(fs, n->numbers[i]);
    }
    return STORE_OK;
}
