/* Remembers the files whose tails a failed write has left, until a reload truncates them. */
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

/* How much of the block's file counts: behind it lies what a failed write has left and nobody could cut off
 * yet. */
uint64_t fs_sound_size(const struct block *b, uint64_t size)
{
    for (size_t i = 0; i < b->fs->cut_count; i++) {
        const struct cut_file *c = &b->fs->cuts[i];
        if (c->block == b->index && c->size < size)
            size = c->size;
    }
    return size;
}
