/* Overwrites the record of a removed message.
 *
 * The record is overwritten in place, after its tombstone is durable. A power cut may tear it; recovery then
 * finds a damaged record that a tombstone explains. The steps take the place of the store's commits, so
 * this stream waits for them and the owner's other streams do not:
 *
 *   1. The block is synced, before the tombstone is written. So a failure here leaves the message.
 *   2. A void entry keeps the journal from writing the message again.
 *   3. The tombstone is committed. With a sync interval all blocks are synced then.
 *   4. The owner unlinks the block's summary and overwrites the record. The block and its directory are
 *      synced.
 *
 * A compressed or damaged block is rewritten whole, and the owner waits for that. */
#include "store/file/write/write.h"
#include "store/storage_edit.h"

/* The bytes that each erase adds to the store's backlog, which bounds the queue. */
#define ERASE_COST (16u << 10)

struct erase {
    struct erase *next;
    /* Until the erase is complete, the block stays in the store's list and is not rewritten. */
    struct block *block;
    /* mark: the write position that must be committed before the record is overwritten. seq: the message's
     * sequence. at: the record's offset in the block. */
    uint64_t mark, seq, at;
    enum { ERASE_JOURNALED, ERASE_SETTLED, ERASE_OVERWRITTEN } state;
    size_t size;
    uint8_t record[];
};

/* Turns the message record into an erased one of the same size, with random content. */
static enum store_rc scramble(struct block *b, uint8_t *record, size_t size)
{
    uint8_t *fill = malloc(size - RECORD_MIN + 1);
    if (fill == NULL)
        return STORE_NO_MEMORY;
    b->fs->host.random(b->fs->host.random_ctx, fill, size - RECORD_MIN);
    record_erase(record, &b->hash, fill);
    free(fill);
    return STORE_OK;
}

/* ---- the steps ---- */

/* Removes the erased message from the cache. An image with unwritten records has to stay, and its offsets
 * must lead to message records. So it gets a message of the same size with the random content. */
static void drop_cached(const struct erase *e)
{
    struct block *b = e->block;
    struct image *m = b->image;
    fetch_forget(b);
    if (m != NULL && b->durable == b->raw)
        image_free(b->fs->host.cache, m);
    else if (m != NULL && m->base <= e->at)
        record_encode_message(m->buf->bytes + (e->at - m->base), &b->hash, e->seq, b->last_ts, SLICE_EMPTY,
                              SLICE_EMPTY, slice_make(e->record + RECORD_HEAD, e->size - RECORD_MIN));
    for (size_t i = 0; i < b->places.count; i++) {
        if (b->places.place[i].window != NULL)
            image_free(b->fs->host.cache, b->places.place[i].window);
    }
}

static enum store_rc overwrite_record(struct erase *e)
{
    char path[DISK_PATH_MAX];
    struct block *b = e->block;
    enum store_rc removed = block_remove_summary(b);
    if (removed != STORE_OK)
        return removed;
    draft_drop(b);
    /* The unlink of the summary, now or earlier, has to become durable. */
    b->new_name |= b->raw >= b->fs->summary_min;
    block_path(b, ".blk", path);
    b->needs_sync = true;
    e->state = ERASE_OVERWRITTEN;
    int rc = storage_write_at(b->fs->host.disk, path, 0, e->at, slice_make(e->record, e->size));
    drop_cached(e);
    storage_note_erase(storage_of(b->fs->host.port));
    return rc < 0 ? files_rc(rc) : fs_submit_sync(b, true);
}

static struct block *next_to_sync(const struct file_store *fs)
{
    for (size_t i = 0; fs->sync != STORE_SYNC_ALWAYS && i < fs->block_count; i++) {
        if (fs->blocks[i]->needs_sync)
            return fs->blocks[i];
    }
    return NULL;
}

static void finish_first_erase(struct file_store *fs)
{
    struct erase *e = fs->erases;
    fs->erases = e->next;
    fs->backlog -= ERASE_COST + e->size;
    free(e);
}

/* Returns a queued erase whose record is durable, so that its block can be synced and its journal entries
 * voided. Returns NULL if there is none. */
static struct erase *next_to_settle(const struct file_store *fs)
{
    struct erase *e = fs->erases;
    while (e != NULL && (e->state != ERASE_JOURNALED || e->block->durable <= e->at))
        e = e->next;
    return e;
}

/* Takes the next step for a block that has entries in the journal: first it syncs the block, then it writes a
 * void entry, which keeps a replay of the journal from restoring the message. */
static enum store_rc sync_and_void_block(struct erase *e)
{
    struct block *b = e->block;
    if (b->in_journal && b->needs_sync)
        return fs_submit_sync(b, fs_needs_marker(b));
    if (b->in_journal)
        fs_submit_void(b);
    e->state = ERASE_SETTLED;
    return STORE_OK;
}

bool fs_erase_is_due(const struct file_store *fs)
{
    return fs->committed >= fs_erase_mark(fs) || next_to_settle(fs) != NULL;
}

enum store_rc fs_erase_step(struct file_store *fs)
{
    if (fs->erases->state == ERASE_OVERWRITTEN) {
        finish_first_erase(fs);
        return STORE_OK;
    }
    struct erase *unsettled = next_to_settle(fs);
    if (unsettled != NULL)
        return sync_and_void_block(unsettled);
    struct block *b = next_to_sync(fs);
    return b != NULL ? fs_submit_sync(b, fs_needs_marker(b)) : overwrite_record(fs->erases);
}

uint64_t fs_erase_mark(const struct file_store *fs)
{
    return fs->erases != NULL ? fs->erases->mark : UINT64_MAX;
}

bool block_awaits_erase(const struct block *b)
{
    const struct erase *e = b->fs->erases;
    while (e != NULL && e->block != b)
        e = e->next;
    return e != NULL;
}

void fs_forget_erases(struct file_store *fs)
{
    while (fs->erases != NULL)
        finish_first_erase(fs);
}

/* ---- the request ---- */

/* Returns the size of the message's record and sets *at, or returns 0 if the image has none. */
static size_t find_record(const struct image *m, uint64_t seq, size_t *at)
{
    size_t i = image_lower_bound(m, seq);
    if (i == m->count || image_seq(m, i) != seq)
        return 0;
    *at = m->offsets[i];
    return get_u32(image_record(m, i)) & 0x7fffffff;
}

static enum store_rc rewrite_block_erasing(struct block *b, uint64_t seq)
{
    BLOCKING_EXEMPT(SYNC_FOR_REWRITE);
    struct image *m;
    SCOPED_BUF bytes = {0};
    size_t at, size;
    enum store_rc rc = fs_settle(b->fs); /* A failure reloads the store, which frees the block. */
    if (rc != STORE_OK)
        return rc;
    storage_note_erase(storage_of(b->fs->host.port));
    rc = block_load(b, &m);
    if (rc != STORE_OK || (size = find_record(m, seq, &at)) == 0)
        return rc;
    buf_bytes(&bytes, m->buf->bytes, m->len);
    rc = bytes.failed ? STORE_NO_MEMORY : scramble(b, bytes.ptr + at, size);
    if (rc == STORE_OK)
        rc = !is_last(b) && b->compressed ? block_rewrite_compressible(b, buf_view(&bytes))
                                          : block_rewrite(b, buf_view(&bytes), false);
    return rc;
}

static enum store_rc enqueue(struct block *b, uint64_t seq, slice record, uint64_t at)
{
    struct file_store *fs = b->fs;
    struct erase *e = malloc(sizeof *e + record.len), **end = &fs->erases;
    if (e == NULL)
        return STORE_NO_MEMORY;
    fs_changed(fs);
    *e = (struct erase){.block = b, .mark = fs->written, .seq = seq, .at = at, .size = record.len};
    enum store_rc rc = scramble(b, memcpy(e->record, record.ptr, record.len), record.len);
    if (rc != STORE_OK) {
        free(e);
        return rc;
    }
    while (*end != NULL)
        end = &(*end)->next;
    *end = e;
    fs->backlog += ERASE_COST + e->size;
    return STORE_OK;
}

enum store_rc block_erase(struct block *b, uint64_t seq)
{
    struct file_store *fs = b->fs;
    unsigned generation = fs->generation;
    struct image *m;
    size_t at, size;
    enum store_rc rc = block_part(b, seq, &m);
    if (rc != STORE_OK || (size = find_record(m, seq, &at)) == 0)
        return rc;
    fs_drop_index(fs); /* index.db must go, because it lists the message's subject. */
    if (b->compressed || b->damaged)
        return rewrite_block_erasing(b, seq);
    rc = enqueue(b, seq, slice_make(m->buf->bytes + at, size), m->base + at);
    if (rc == STORE_OK)
        rc = fs_is_async(fs) ? fs_commit(&fs->base) : fs_commit_and_wait(fs);
    if (rc != STORE_OK)
        return rc;
    fs_limit_backlog(fs);
    return fs->generation == generation ? STORE_OK : fs_rollback_cause(fs);
}

enum store_rc fs_erase_again(struct file_store *fs, uint64_t seq)
{
    size_t i = block_position(fs, seq);
    if (fs->encrypted || i == fs->block_count || fs->blocks[i]->base > seq || fs->blocks[i]->damaged)
        return STORE_OK;
    enum store_rc rc = fs_record_removals(fs);
    return rc == STORE_OK ? block_erase(fs->blocks[i], seq) : rc;
}
