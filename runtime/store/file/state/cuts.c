/* Remembers the files in which a failed write has left an invalid tail, until a reload truncates them. */
#include "store/file/state/state.h"

#include <assert.h>

void fs_note_cut(struct file_store *fs, struct cut_file c)
{
    for (struct cut_file *old = fs->cuts; old < fs->cuts + fs->cut_count; old++) {
        if (old->block == c.block) {
            old->size = c.size < old->size ? c.size : old->size;
            old->again |= c.again;
            return;
        }
    }
    assert(fs->cut_count < fs->cut_cap);
    fs->cuts[fs->cut_count++] = c;
}

/* Returns the valid length of the block's file, which has `size` bytes. Any bytes after that were left by a
 * failed write, and could not be truncated yet. */
uint64_t block_valid_size(const struct block *b, uint64_t size)
{
    for (size_t i = 0; i < b->fs->cut_count; i++) {
        const struct cut_file *c = &b->fs->cuts[i];
        if (c->block == b->index && c->size < size)
            size = c->size;
    }
    return size;
}
