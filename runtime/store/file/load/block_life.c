/* Creates and frees the descriptions of blocks. */
#include "store/file/load/load.h"

#include "base/array.h"
#include "base/must.h"

#include <assert.h>

static void reserve_cut(struct file_store *fs)
{
    /* Reserve one more entry for the new block, and one for the store's placeholder block. */
    size_t needed = fs->cut_count + fs->blocks_allocated + 2;
    ARRAY_MUST_RESERVE(fs->cuts, fs->cut_cap, needed, 1);
}

static struct block *init_block(struct block *b, struct file_store *fs, uint32_t index)
{
    *b = (struct block){.fs = fs, .index = index, .hash = hash_key_block(fs_name(fs), index)};
    fs->blocks_allocated++;
    return b;
}

struct block *block_new(struct file_store *fs, uint32_t index)
{
    reserve_cut(fs);
    return init_block(must_malloc(sizeof(struct block)), fs, index);
}

void block_list_placeholder(struct file_store *fs)
{
    assert(fs->block_count == 0 && fs->block_cap > 0);
    fs->blocks[fs->block_count++] = init_block(&fs->placeholder, fs, 1);
    fs->placeholder.first = 1;
}

void block_free(struct block *b)
{
    b->fs->backlog -= b->raw - b->durable;
    if (b->image != NULL)
        image_free(b->fs->host.cache, b->image);
    places_forget(b);
    block_close_summary(b);
    draft_drop(b);
    if (b->file != NULL)
        storage_file_release(b->file);
    seqset_free(&b->deleted);
    seqset_free(&b->kept);
    crypt_forget(&b->key);
    b->fs->blocks_allocated--;
    if (b != &b->fs->placeholder)
        free(b);
}
