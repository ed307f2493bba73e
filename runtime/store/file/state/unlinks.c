/* Queues the files that the next commits unlink. */
#include "store/file/state/state.h"

#include "base/array.h"
#include "base/must.h"

void fs_order_unlink(const struct file_store *fs, struct later_unlink *u)
{
    u->block = fs->block_count > 0 ? last_block(fs)->index : 0;
    u->end = fs->block_count > 0 ? last_block(fs)->raw : 0;
    u->last = fs->block_count > 0 ? last_block(fs)->last : 0;
}

void fs_unlink_path_later(struct file_store *fs, const char *path)
{
    ARRAY_MUST_RESERVE(fs->unlinks, fs->unlink_cap, fs->unlink_count + 1, 8);
    struct later_unlink u = {.path = path == NULL ? NULL : must_strdup(path)};
    fs_order_unlink(fs, &u);
    fs->unlinks[fs->unlink_count++] = u;
}

void fs_forget_unlinks(struct file_store *fs)
{
    for (size_t i = 0; i < fs->unlink_count; i++)
        free(fs->unlinks[i].path);
    fs->unlink_count = 0;
    fs->unlinks_purge = false;
}
