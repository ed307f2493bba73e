/* Makes room at the end of the last block, begins new blocks, and appends records without a body. */
#include "store/file/write/write.h"

#include <errno.h>

/* Once the last block's image has this many bytes and all are durable, a new image replaces it. */
#define TAIL_IMAGE_MAX ((size_t)1 << 20)
/* The capacity of that new image, which then need not grow while writes are in flight. */
#define TAIL_IMAGE_CAPACITY (4 * TAIL_IMAGE_MAX)
/* A stream that fills 1/BUSY_PART of its first block will likely fill it all. */
#define BUSY_PART        16
#define BUSY_SMALL_BLOCK (UINT64_C(1024) * 1024)
#define RESERVE_FIRST    (UINT64_C(16) * 1024)
#define RESERVE_STEP_MAX (UINT64_C(1024) * 1024)

/* Returns the size at which the last block is sealed. A commit writes only one block. So the small block of a
 * stream with a low max_bytes may grow larger while writes are waiting for the disk, because each fsync would
 * otherwise cover only 32 kB. */
static uint64_t block_limit(const struct file_store *fs)
{
    if (fs->block_size != STORE_BLOCK_SMALL || !fs_is_async(fs))
        return fs->block_size;
    const struct block *b = last_block(fs);
    return fs->commit.out || b->handed < b->raw ? BUSY_SMALL_BLOCK : fs->block_size;
}

/* Reserves disk space for the block up to `need` bytes. It reserves ahead in growing steps, so that a full
 * disk refuses a message before the append has changed anything. */
static enum store_rc reserve(struct block *b, uint64_t need)
{
    if (need <= b->reserved)
        return STORE_OK;
    bool scarce = storage_is_scarce(storage_of(b->fs->host.port));
    uint64_t step = b->reserved < RESERVE_FIRST || scarce ? RESERVE_FIRST : b->reserved;
    uint64_t want = b->reserved + (step < RESERVE_STEP_MAX ? step : RESERVE_STEP_MAX);
    if (want > block_limit(b->fs))
        want = block_limit(b->fs);
    if (want < need)
        want = need;
    int rc = storage_file_reserve(b->file, want);
    if (rc == -ENOSPC && want > need) {
        want = need;
        rc = storage_file_reserve(b->file, want);
    }
    /* The file system cannot reserve space, or a system call filter refuses it. The writes report any real
     * error. */
    if (rc == -EOPNOTSUPP || rc == -ENOSYS || rc == -EINVAL || rc == -EPERM || rc == -EACCES) {
        want = UINT64_MAX;
        rc = 0;
    }
    if (rc == 0)
        b->reserved = want;
    return files_rc(rc);
}

/* Makes the key of a new block, and writes it durably before the block's file exists. */
static enum store_rc write_new_key(struct block *b)
{
    BLOCKING_EXEMPT(SYNC_FOR_REWRITE);
    struct file_store *fs = b->fs;
    char context[512], path[DISK_PATH_MAX];
    uint8_t file[CRYPT_KEY_FILE_MAX];
    slice ctx = slice_make(context, block_key_context(b, context, sizeof context));
    if (!keyring_make(&fs->keys, ctx, fs->host.random, fs->host.random_ctx, &b->key, file))
        return STORE_NO_MEMORY;
    b->key_loaded = true;
    block_path(b, ".key", path);
    return files_write(fs->host.disk, path, slice_make(file, crypt_key_file_size(b->key.cipher)), NULL);
}

static enum store_rc open_for_writing(struct block *b)
{
    if (b->file != NULL)
        return STORE_OK;
    enum store_rc rc = block_load_key(b);
    if (rc != STORE_OK)
        return rc;
    b->new_name |= b->raw == 0; /* The name of an empty block is never synced. */
    return files_rc(storage_file_open(b->fs->host.port, b->fs->dir, b->index, true, &b->file));
}

enum store_rc fs_new_block(struct file_store *fs)
{
    /* next_number keeps a new block from reusing the number of a file that is still to be unlinked. */
    uint32_t index = fs->block_count > 0 ? last_block(fs)->index + 1 : 1;
    if (index != 0 && index < fs->next_number)
        index = fs->next_number;
    struct block *b = index == 0 ? NULL : block_new(fs, index);
    if (b == NULL)
        return STORE_NO_MEMORY;
    b->first = fs->last + 1;
    b->base = UINT64_MAX;
    b->last = fs->last;
    b->last_ts = fs->last_ts;
    b->tombs_known = b->new_name = b->places.known = true;
    enum store_rc rc = fs->encrypted && !upkeep_take_key(b) ? write_new_key(b) : STORE_OK;
    if (rc == STORE_OK)
        rc = open_for_writing(b);
    if (rc == STORE_OK)
        block_append_to_list(fs, b);
    if (rc != STORE_OK)
        block_free(b);
    else if (fs->block_count > 1)
        block_schedule_maintenance(fs->blocks[fs->block_count - 2]);
    return rc;
}

/* Frees the last block's image if it is large and durable, because a small image stays in the processor's
 * cache and the bytes can be read again. Returns the capacity for a new image that takes `n` bytes. */
static size_t begin_tail(struct store_cache *c, struct block *b, size_t n)
{
    if (b->image == NULL || b->image->len < TAIL_IMAGE_MAX || b->durable != b->raw)
        return n;
    image_free(c, b->image);
    return n > TAIL_IMAGE_CAPACITY || !cache_affords(c, TAIL_IMAGE_CAPACITY) ? n : TAIL_IMAGE_CAPACITY;
}

/* After a large block, the next buffer starts large, so that a busy stream does not copy it at each doubling.
 * `sealed` is the previous block, and `n` the size of the first write. */
static size_t initial_block_buffer_size(const struct block *sealed, size_t n)
{
    const struct image *m = sealed->image;
    const struct store_cache *c = sealed->fs->host.cache;
    const size_t full = (size_t)sealed->fs->block_size;
    if (m == NULL || m->buf->cap < TAIL_IMAGE_CAPACITY || n >= TAIL_IMAGE_CAPACITY)
        return n;
    if (m->len > TAIL_IMAGE_CAPACITY && n < full && cache_affords(c, full))
        return full;
    return cache_affords(c, TAIL_IMAGE_CAPACITY) ? TAIL_IMAGE_CAPACITY : n;
}

static enum store_rc make_room(struct file_store *fs, size_t n, struct block **out)
{
    struct block *b = last_block(fs);
    size_t room = n;
    if (b->raw > 0 && b->raw + n > block_limit(fs)) {
        enum store_rc rc = fs_new_block(fs);
        if (rc != STORE_OK)
            return rc;
        room = initial_block_buffer_size(b, n);
        /* The new block gets a draft (a summary that is built during the appends) only if the sealed block
         * has kept most of its messages. Otherwise the new block is likely to be compacted, which discards
         * the draft. */
        bool keeps_messages = b->msgs > 0 && (b->deleted.count == 0 || b->bytes >= b->raw / 2);
        b = last_block(fs);
        if (keeps_messages)
            draft_begin(b);
    } else if (b->raw < fs->block_size / BUSY_PART && b->raw + n >= fs->block_size / BUSY_PART) {
        draft_begin_late(b);
    }
    /* A purge begins a new block too, and so needs a key. */
    if (fs->encrypted && (b->msgs > 0 || b->raw > fs->block_size / 2))
        upkeep_prepare_key(fs);
    enum store_rc rc = open_for_writing(b);
    if (rc == STORE_OK)
        rc = reserve(b, b->raw + n);
    if (rc != STORE_OK)
        return rc;
    struct store_cache *c = fs->host.cache;
    size_t cap = begin_tail(c, b, room);
    if (b->image == NULL)
        b->image = image_new(c, b, b->raw, cap);
    if (b->image == NULL || !image_room(c, b->image, n))
        return STORE_NO_MEMORY;
    *out = b;
    return STORE_OK;
}

enum store_rc fs_room(struct file_store *fs, size_t n, struct block **out)
{
    enum store_rc rc = make_room(fs, n, out);
    if (rc == STORE_OK && n >= fs->refused)
        fs->refused = 0;
    else if (rc != STORE_OK && rc != STORE_NO_MEMORY)
        fs_note_failure(fs, rc, n);
    return rc;
}

enum store_rc fs_append_mark(struct file_store *fs, enum record_kind kind, uint64_t seq, int64_t ts,
                             struct block **out)
{
    enum store_rc rc = fs_room(fs, RECORD_MIN, out);
    if (rc != STORE_OK)
        return rc;
    if (kind == RECORD_TOMBSTONE && is_floor_time(ts))
        ts = FLOOR_TIME + (int64_t)(*out)->raw;
    record_encode_mark(block_tail(*out), &(*out)->hash, kind, seq, ts);
    if ((*out)->draft != NULL) {
        const struct record r = {.kind = kind, .size = RECORD_MIN, .seq = seq, .ts = ts};
        (void)draft_add(*out, &r, (struct summary_notes){.is_floor = record_is_floor(&r)});
    }
    block_grow(*out, RECORD_MIN, seq);
    fs_changed(fs);
    return STORE_OK;
}

enum store_rc fs_put_tombstone(struct file_store *fs, uint64_t seq, int64_t ts)
{
    struct block *b;
    enum store_rc rc = fs_append_mark(fs, RECORD_TOMBSTONE, seq, ts, &b);
    if (rc == STORE_OK && (seq < b->first || is_floor_time(ts)) && seq > b->tomb_max)
        b->tomb_max = seq;
    return rc;
}
