/* Replaces the blocks whose fsync may have failed by copies (load/doubt.h). */
#include "store/file/write/write.h"

#include "store/file/load/doubt.h"

#include <errno.h>

/* Replaces the block's file by a copy, because its fsync may have failed. A missing file or a full disk is no
 * error here, so that the store can open and be emptied. With a sync interval the journal lacks the block's
 * bytes, so a store on a full disk accepts no messages until the copy is made. */
static enum store_rc replace_block_by_copy(struct file_store *fs, uint32_t block)
{
    enum store_rc rc = fs_renew_block(fs, block, UINT64_MAX);
    if (files_full(rc) && fs->sync != STORE_SYNC_ALWAYS) {
        fs_log(fs, 2, "Block %u cannot be copied on the full disk, and its last fsync may have failed",
               block);
        seqset_insert(&fs->unrenewed, block);
        return STORE_OK;
    }
    return rc == STORE_NOT_FOUND || files_full(rc) ? STORE_OK : rc;
}

void fs_copy_blocks_with_failed_fsync(struct file_store *fs)
{
    while (fs->unrenewed.count > 0 && !fs_is_busy(fs) && storage_has_room(storage_of(fs->host.port), 1)) {
        uint64_t block = seqset_min(&fs->unrenewed);
        enum store_rc rc = fs_renew_block(fs, (uint32_t)block, UINT64_MAX);
        if (rc != STORE_OK && rc != STORE_NOT_FOUND)
            return;
        (void)seqset_remove(&fs->unrenewed, block);
    }
}

enum store_rc doubt_renew_marked(struct file_store *fs, const struct files_list *l)
{
    enum store_rc rc = STORE_OK;
    for (size_t i = 0; rc == STORE_OK && i < l->count; i++) {
        uint32_t block = l->is_dir[i] ? 0 : fs_block_number(l->names[i], DOUBT_SUFFIX);
        if (block != 0)
            rc = replace_block_by_copy(fs, block);
    }
    return rc;
}

enum store_rc doubt_renew_last(struct file_store *fs, const struct block_numbers *n)
{
    for (size_t i = n->count; i-- > 0;) {
        char path[DISK_PATH_MAX];
        struct disk_stat st;
        fs_numbered_path(fs, n->numbers[i], ".blk", path);
        int rc = disk_stat(fs->host.disk, path, &st);
        if (rc < 0 && rc != -ENOENT)
            return files_rc(rc);
        if (rc == 0 && st.size > 0)
            return replace_block_by_copy(fs, n->numbers[i]);
    }
    return STORE_OK;
}
