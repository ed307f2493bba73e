/* Rewrites a block: without what is deleted, compressed, erased, or under another key.
 *
 * The new content is written beside the block, synced, and renamed over it. Under encryption it gets a new
 * key, because the same keystream must not cover two different contents. Two files can not be renamed at
 * once, so the order is: N.key.new (synced), N.blk.tmp (synced), rename N.blk.tmp to N.blk, rename N.key.new
 * to N.key. Whoever finds an N.key.new at start tries which of the two keys opens N.blk (recover.c). */
#include "store/file/write/write.h"

#include "store/file/load/doubt.h"

#include "store/format/envelope.h"

/* The file content for a plain content, before encryption, and the pieces it has got. */
static enum store_rc outer_form(slice plain, bool compress, struct byte_buf *out, struct block_file *form)
{
    if (compress) {
        enum store_rc rc = envelope_seal(plain, out);
        if (rc != STORE_OK)
            return rc;
        form->piece = envelope_pieces(buf_view(out), &form->piece_count);
    } else {
        buf_slice(out, plain);
    }
    return out->failed ? STORE_NO_MEMORY : STORE_OK;
}

/* A new key for the block, on disk as N.key.new. */
static enum store_rc put_new_key(struct block *b, struct crypt_key *key)
{
    struct file_store *fs = b->fs;
    char context[512], path[DISK_PATH_MAX];
    uint8_t file[CRYPT_KEY_FILE_MAX];
    slice ctx = slice_make(context, block_key_context(b, context, sizeof context));
    if (!keyring_make(&fs->keys, ctx, fs->host.random, fs->host.random_ctx, key, file))
        return STORE_NO_MEMORY;
    block_path(b, ".key.new", path);
    return files_write(fs->host.disk, path, slice_make(file, crypt_key_file_size(key->cipher)), fs->msgs);
}

/* The block's new file is there for good; then its key gets its name. */
static enum store_rc settle_names(struct block *b)
{
    struct file_store *fs = b->fs;
    char from[DISK_PATH_MAX], to[DISK_PATH_MAX];
    int rc = disk_sync_dir(fs->host.disk, fs->msgs);
    if (rc == 0 && b->key_waits) {
        block_path(b, ".key.new", from);
        block_path(b, ".key", to);
        rc = disk_rename(fs->host.disk, from, to);
        if (rc == 0) {
            b->key_waits = false;
            rc = disk_sync_dir(fs->host.disk, fs->msgs);
        }
    }
    if (rc == 0)
        b->new_name = false;
    return files_rc(rc);
}

static void note_new_file(struct block *b, uint64_t size, bool compressed)
{
    b->disk = size;
    b->compressed = compressed;
    b->needs_sync = b->shrinks = false;
    b->fs->inventory.due = true;
    b->new_name = true;
    b->reserved = 0;
    places_close_block_file(&b->places);
    if (b->file != NULL)
        storage_file_release(b->file);
    b->file = NULL;
}

static enum store_rc swap_file(struct block *b, const struct block_job *j, uint64_t size, bool compressed)
{
    char path[DISK_PATH_MAX];
    enum store_rc released = inventory_release_for_swap(b, j->last);
    if (released == STORE_OK)
        released = block_remove_summary(b);
    if (released != STORE_OK)
        return released;
    block_path(b, ".blk", path);
    int rc = disk_rename(b->fs->host.disk, j->staged_path, path);
    if (rc < 0)
        return files_rc(rc);
    note_new_file(b, size, compressed);
    b->key = j->new_key;
    upkeep_sync_name(b, slice_make(j->new_key_file, j->new_key_size));
    return STORE_OK;
}

/* Encrypts `content` in place if the store is encrypted, and makes it the block's file. After STORE_OK the
 * file is the new one, whatever becomes of its name; the caller updates the rest and calls settle_names. */
static enum store_rc replace_file(struct block *b, struct byte_buf *content, bool compressed)
{
    struct file_store *fs = b->fs;
    struct crypt_key key = {0};
    char path[DISK_PATH_MAX];
    /* The pending key belongs to the current file, so a newer key must not take its name. */
    enum store_rc rc = b->key_waits ? settle_names(b) : STORE_OK;
    if (rc == STORE_OK) /* A larger file may hold less than a compressed one. */
        rc = inventory_release_now(b, b->compressed ? 0 : content->len);
    if (rc == STORE_OK)
        rc = block_remove_summary(b);
    if (rc == STORE_OK && fs->encrypted)
        rc = put_new_key(b, &key);
    if (rc == STORE_OK && fs->encrypted && !crypt_block(&key, 0, content->ptr, content->ptr, content->len))
        rc = STORE_NO_MEMORY;
    block_path(b, ".blk", path);
    if (rc == STORE_OK)
        rc = files_write(fs->host.disk, path, buf_view(content), NULL);
    if (rc != STORE_OK)
        return rc;
    if (fs->encrypted) {
        b->key = key;
        b->key_loaded = b->key_waits = true;
        b->plain_file = b->rekey = false;
    }
    note_new_file(b, content->len, compressed);
    return STORE_OK;
}

static void adopt_content(struct block *b, slice plain)
{
    b->raw = b->handed = b->durable = plain.len;
    seqset_clear(&b->kept);
    draft_drop(b);
    if (b->image != NULL && b->image->buf->bytes != plain.ptr)
        image_free(b->fs->host.cache, b->image);
    places_learn(b, plain);
}

enum store_rc block_rewrite(struct block *b, slice plain, bool compress)
{
    BLOCKING_EXEMPT(SYNC_FOR_REWRITE);
    struct block_file form = {0};
    SCOPED_BUF out = {0};
    compress = compress && plain.len >= 8;
    enum store_rc rc = outer_form(plain, compress, &out, &form);
    if (rc == STORE_OK)
        rc = replace_file(b, &out, compress);
    if (rc == STORE_OK) {
        adopt_content(b, plain);
        places_take_pieces(b, form.piece, form.piece_count);
        form.piece = NULL;
        rc = settle_names(b);
    }
    free(form.piece);
    return rc;
}

enum store_rc block_rewrite_in_place(struct block *b, struct byte_buf *plain)
{
    BLOCKING_EXEMPT(SYNC_FOR_REWRITE);
    enum store_rc rc = replace_file(b, plain, false);
    if (rc != STORE_OK)
        return rc;
    bool is_plain = !b->fs->encrypted || crypt_block(&b->key, 0, plain->ptr, plain->ptr, plain->len);
    adopt_content(b, buf_view(plain));
    places_take_pieces(b, NULL, 0);
    if (!is_plain) /* The next read finds them. */
        places_forget(b);
    return settle_names(b);
}

enum store_rc block_swap(struct block *b, const struct block_job *j, slice plain)
{
    enum store_rc rc = swap_file(b, j, plain.len, false);
    if (rc == STORE_OK) {
        adopt_content(b, plain);
        places_take_pieces(b, NULL, 0);
    }
    return rc;
}

enum store_rc block_rewrite_compressible(struct block *b, slice plain)
{
    if (compression_needs_job(b->fs, plain.len)) {
        enum store_rc rc = block_rewrite(b, plain, false);
        block_schedule_maintenance(b);
        if (!files_full(rc))
            return rc;
    }
    return block_rewrite(b, plain, true);
}

bool block_is_settled(const struct block *b)
{
    /* Nothing of the store waits: what this block no longer remembers must have happened for good. */
    const struct file_store *fs = b->fs;
    return fs->durable == fs->written && fs->unlink_count == 0 && !fs_is_busy(fs) && !b->needs_sync &&
           !fs->journaled && !fs_has_unrecorded(fs);
}

enum store_rc fs_prepare_rewrite(struct file_store *fs)
{
    BLOCKING_EXEMPT(SYNC_FOR_REWRITE);
    enum store_rc rc = fs_record_removals(fs);
    return rc == STORE_OK ? fs_settle(fs) : rc;
}

static bool may_compress(const struct block *b)
{
    return b->fs->compress && !is_last(b) && !b->compressed && !b->damaged && b->raw >= 8 &&
           block_is_settled(b);
}

enum store_rc block_compress(struct block *b)
{
    if (!may_compress(b))
        return STORE_OK;
    struct image *m;
    enum store_rc rc = block_load(b, &m);
    if (rc != STORE_OK || b->damaged)
        return rc;
    if (!b->compressed)
        return block_rewrite(b, slice_make(m->buf->bytes, m->len), true);
    block_found_compressed(b, m->len, b->disk);
    return STORE_OK;
}

static void adopt_places(struct block *b, struct places *places)
{
    if (b->image != NULL && b->image->base > 0)
        image_free(b->fs->host.cache, b->image);
    places_forget(b);
    b->places = *places;
    *places = (struct places){0};
}

enum store_rc block_take_compressed(struct block *b, struct byte_buf *sealed, struct places *places)
{
    BLOCKING_EXEMPT(SYNC_FOR_REWRITE);
    if (!may_compress(b))
        return STORE_OK;
    enum store_rc rc = replace_file(b, sealed, true);
    if (rc != STORE_OK)
        return rc;
    adopt_places(b, places);
    return settle_names(b);
}

enum store_rc block_swap_compressed(struct block *b, const struct block_job *j, uint64_t size,
                                    struct places *places)
{
    if (is_last(b) || b->compressed || b->damaged)
        return STORE_OK;
    enum store_rc rc = swap_file(b, j, size, true);
    if (rc == STORE_OK)
        adopt_places(b, places);
    return rc;
}

enum store_rc block_convert(struct block *b)
{
    struct image *m;
    if (!block_is_settled(b))
        return STORE_OK;
    enum store_rc rc = block_load(b, &m);
    if (rc != STORE_OK || b->damaged) /* what cannot be read is left as it is, for repair */
        return rc;
    fs_log(b->fs, 0, "Block %u is encrypted with a new key", b->index);
    return block_rewrite(b, slice_make(m->buf->bytes, m->len), false);
}

enum store_rc fs_cut_file(const struct block *b, uint64_t size)
{
    char path[DISK_PATH_MAX];
    struct disk_file *f;
    enum store_rc released = inventory_release_now(b, size);
    if (released != STORE_OK)
        return released;
    block_path(b, ".blk", path);
    int rc = disk_open(b->fs->host.disk, path, DISK_WRITE, &f);
    if (rc < 0)
        return files_rc(rc);
    rc = disk_truncate(f, size);
    if (rc == 0) {
        rc = doubt_sync_file(b->fs, b->index, f);
        if (rc < 0)
            fs_note_cut(b->fs, (struct cut_file){.block = b->index, .size = size, .again = true});
    }
    disk_close(f);
    return files_rc(rc);
}
