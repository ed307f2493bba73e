/* Overwrites the record of a removed message.
 *
 * The record is overwritten in place, after its tombstone is durable. A power cut may tear it; recovery then
 * finds a damaged record that a tombstone explains. A compressed block is rewritten whole. */
#include "store/file/fs_private.h"

#include "store/file/doubt.h"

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

static enum store_rc write_in_place(struct block *b, slice record, uint64_t at)
{
    struct file_store *fs = b->fs;
    char path[DISK_PATH_MAX];
    struct disk_file *f;
    block_path(b, ".blk", path);
    int rc = disk_open(fs->host.disk, path, DISK_WRITE, &f);
    if (rc < 0)
        return files_rc(rc);
    ssize_t n = disk_pwrite(f, record.ptr, record.len, at);
    rc = n < 0 ? (int)n : doubt_sync_file(fs, b->index, f);
    disk_close(f);
    return files_rc(rc);
}

static void drop_cached(struct block *b)
{
    fetch_forget(b);
    if (b->image != NULL)
        image_free(b->fs->host.cache, b->image);
    for (size_t i = 0; i < b->places.count; i++) {
        if (b->places.place[i].window != NULL)
            image_free(b->fs->host.cache, b->places.place[i].window);
    }
}

enum store_rc block_erase(struct block *b, uint64_t seq)
{
    BLOCKING_EXEMPT(SYNC_FOR_REQUEST);
    struct image *m;
    enum store_rc rc = fs_sync_now(&b->fs->base);
    if (rc != STORE_OK)
        return rc; /* the failure reloaded the store, which freed the block */
    rc = block_part(b, seq, &m);
    bool whole = b->compressed || b->damaged;
    if (rc == STORE_OK && whole) /* The tombstone may be in the journal. */
        rc = fs_settle(b->fs);
    if (rc == STORE_OK && whole)
        rc = block_load(b, &m);
    if (rc != STORE_OK)
        return rc;
    size_t i = image_lower_bound(m, seq);
    if (i == m->count || image_seq(m, i) != seq) /* damage has taken it meanwhile */
        return STORE_OK;
    size_t size = get_u32(image_record(m, i)) & 0x7fffffff, from = whole ? 0 : m->offsets[i];
    struct byte_buf bytes = {0};
    buf_bytes(&bytes, m->buf->bytes + from, whole ? m->len : size);
    rc = bytes.failed ? STORE_NO_MEMORY : scramble(b, bytes.ptr + m->offsets[i] - from, size);
    if (rc == STORE_OK && whole) {
        rc = !is_last(b) && b->compressed ? block_rewrite_compressible(b, buf_view(&bytes))
                                          : block_rewrite(b, buf_view(&bytes), false);
    } else if (rc == STORE_OK) {
        rc = write_in_place(b, buf_view(&bytes), m->base + from);
        drop_cached(b);
    }
    buf_free(&bytes);
    return rc;
}
