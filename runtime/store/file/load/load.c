/* From a block's file to its image. */
#include "store/file/load/load.h"

#include "base/turn_work.h"
#include "store/file/load/doubt.h"

#include "store/file/load/salvage.h"
#include "store/file/load/unreadable.h"
#include "store/format/bytes.h"
#include "store/format/envelope.h"

#include <errno.h>
#include <stdio.h>

size_t block_key_context(const struct block *b, char *out, size_t cap)
{
    int n = snprintf(out, cap, "%.*s:%u", (int)b->fs->name_len, b->fs->name, b->index);
    return n < 0 || (size_t)n >= cap ? 0 : (size_t)n;
}

enum store_rc block_load_key_file(struct block *b, const char *path)
{
    char context[512];
    SCOPED_BUF file = {0};
    enum store_rc rc = files_read(b->fs->host.disk, path, 4096, &file);
    if (rc == STORE_OK) {
        slice ctx = slice_make(context, block_key_context(b, context, sizeof context));
        rc = keyring_open(&b->fs->keys, ctx, buf_view(&file), &b->key, &b->rekey);
        b->key_loaded = rc == STORE_OK;
        b->plain_file = false;
    }
    return rc;
}

enum store_rc block_load_key(struct block *b)
{
    char path[DISK_PATH_MAX];
    if (!b->fs->encrypted || b->key_loaded)
        return STORE_OK;
    block_path(b, ".key", path);
    enum store_rc rc = block_load_key_file(b, path);
    if (rc != STORE_NOT_FOUND)
        return rc;
    b->plain_file = b->key_loaded = true;
    return STORE_OK;
}

/* Replace the compressed form in `out` by the plain one. It is the smaller one that moves: who reads block
 * after block into one buffer keeps its memory. */
static enum store_rc expand(struct byte_buf *out)
{
    SCOPED_BUF packed = {0};
    buf_slice(&packed, buf_view(out));
    out->len = 0;
    return packed.failed ? STORE_NO_MEMORY : envelope_open(buf_view(&packed), BLOCK_FILE_MAX, out);
}

/* Replaces the bytes of the file in `out` by the plain content. */
static enum store_rc decode_file(struct block_file *f, struct byte_buf *out)
{
    if (out->len > f->limit)
        out->len = (size_t)f->limit;
    f->size = out->len;
    if (f->key != NULL && !crypt_block(f->key, 0, out->ptr, out->ptr, out->len))
        return STORE_NO_MEMORY;
    f->compressed = envelope_is(buf_view(out));
    if (!f->compressed)
        return STORE_OK;
    f->piece = envelope_pieces(buf_view(out), &f->piece_count);
    return expand(out);
}

enum store_rc block_file_plain(struct block_file *f, struct byte_buf *out)
{
    enum store_rc rc = files_read(f->disk, f->path, BLOCK_FILE_MAX, out);
    return rc == STORE_OK ? decode_file(f, out) : rc;
}

/* The plain content, and how it lies in the file. */
static enum store_rc read_file(struct block *b, struct block_file *f, struct byte_buf *out)
{
    struct file_store *fs = b->fs;
    char path[DISK_PATH_MAX];
    enum store_rc rc = block_load_key(b);
    if (rc != STORE_OK)
        return rc;
    block_path(b, ".blk", path);
    f->disk = fs->host.disk;
    f->path = path;
    f->limit = block_valid_size(b, UINT64_MAX);
    f->key = fs->encrypted && !b->plain_file ? &b->key : NULL;
    rc = block_file_plain(f, out);
    if (unreadable_is_damage(fs, rc) && (rc = unreadable_read(fs, path, BLOCK_FILE_MAX, out)) == STORE_OK)
        rc = decode_file(f, out);
    f->path = NULL;
    b->compressed = f->compressed || (b->compressed && files_trouble(rc));
    if (f->size > 0 && (!is_last(b) || b->durable == b->raw))
        b->disk = f->size;
    return rc;
}

enum store_rc block_read_plain(struct block *b, struct byte_buf *out)
{
    struct block_file f = {0};
    enum store_rc rc = read_file(b, &f, out);
    free(f.piece);
    return rc;
}

/* ---- making the image ---- */

/* Report which sequences of first..last are not in the image; *at moves along it. */
static void report_missing_of(struct block *b, const struct image *m, size_t *at, uint64_t first,
                              uint64_t last)
{
    while (first <= last) {
        while (*at < m->count && image_seq(m, *at) < first)
            ++*at;
        uint64_t found = *at < m->count ? image_seq(m, *at) : UINT64_MAX;
        if (found > first)
            fs_add_lost(b->fs, first, found > last ? last : found - 1, 0);
        if (found >= last)
            break;
        first = found + 1;
    }
}

/* Tell which live messages of the block are not in its image. */
static void report_missing(struct block *b, const struct image *m)
{
    size_t at = 0;
    uint64_t first, last;
    for (uint64_t from = b->first; block_find_live_range(b, from, &first, &last); from = last + 1)
        report_missing_of(b, m, &at, first, last);
}

/* Damaged bytes become a record that says nothing, and whose checksum does not hold: who walks the image by
 * lengths gets past them, and who checks it finds them damaged still. */
static void neutralize(struct image *m, const struct damage *d)
{
    uint8_t *p = m->buf->bytes + d->at;
    for (size_t left = d->len; left >= RECORD_MIN;) {
        size_t n =
            left <= RECORD_SIZE_MAX ? left : RECORD_SIZE_MAX - RECORD_MIN; /* what is left is one, too */
        memset(p, 0, RECORD_HEAD);
        put_u32(p, (uint32_t)n);
        p += n;
        left -= n;
    }
}

/* A record was corrected in memory: in the file, too, or with the next damage beside it both would be lost.
 * Where that fails the next load tries again. */
static void heal(const struct block *b, const struct image *m, size_t at, size_t size)
{
    BLOCKING_EXEMPT(SYNC_FOR_REPAIR);
    struct file_store *fs = b->fs;
    char path[DISK_PATH_MAX];
    struct disk_file *f = NULL;
    uint8_t *bytes = malloc(size);
    int rc = bytes == NULL ? -ENOMEM : 0;
    block_path(b, ".blk", path);
    if (rc == 0)
        memcpy(bytes, m->buf->bytes + at, size);
    if (rc == 0 && fs->encrypted && !b->plain_file && !crypt_block(&b->key, at, bytes, bytes, size))
        rc = -ENOMEM;
    if (rc == 0)
        rc = disk_open(fs->host.disk, path, DISK_WRITE, &f);
    if (f != NULL) {
        ssize_t n = disk_pwrite(f, bytes, size, at);
        rc = n < 0 ? (int)n : doubt_sync_file(fs, b->index, f);
        disk_close(f);
    }
    free(bytes);
    if (rc == 0)
        fs_log(fs, 2, "Block %u: the damaged record at offset %zu was repaired", b->index, at);
    else
        fs_log(fs, 3, "Block %u: the damaged record at offset %zu was repaired, but not in the file: %s",
               b->index, at, files_rc_text(files_rc(rc)));
}

/* Note the place of every message record, in the order of sequences. */
static enum store_rc index_records(struct block *b, struct image *m)
{
    turn_spend(m->len / TURN_BYTES_A_UNIT);
    struct salvage s = salvage_of(m->buf->bytes, m->len, &b->hash);
    struct record r;
    struct damage d;
    size_t at;
    uint64_t last = 0, live = 0;
    bool damaged = false;
    enum salvage_rc rc;
    m->count = 0;
    while ((rc = salvage_next(&s, &r, &at, &d)) != SALVAGE_END) {
        if (s.corrected && !b->compressed)
            heal(b, m, at, r.size);
        if (rc == SALVAGE_DAMAGE) {
            if (!b->damaged)
                fs_log(b->fs, 2, "Block %u: %zu damaged bytes at offset %zu", b->index, d.len, d.at);
            neutralize(m, &d);
            damaged = true;
            continue;
        }
        if (r.kind != RECORD_MESSAGE || r.seq <= last)
            continue;
        if (!image_add_offset(m, (uint32_t)at, r.seq))
            return STORE_NO_MEMORY;
        last = r.seq;
        live += block_is_live(b, r.seq);
    }
    if (m->base == 0 && b->base == 0)
        b->base = m->count > 0 ? image_seq(m, 0) : UINT64_MAX;
    if (live != b->msgs)
        report_missing(b, m);
    b->damaged |= damaged || live != b->msgs;
    if (b->damaged) { /* If the file stays, the next start leaves the damage to be found by a read again. */
        draft_drop(b);
        (void)block_remove_summary(b);
    }
    return STORE_OK;
}

/* Put the file's bytes before those that the present (partial) image holds. */
static enum store_rc join_partial(struct block *b, struct byte_buf *plain)
{
    const struct image *have = b->image;
    if (have == NULL)
        return STORE_OK;
    if (plain->len > have->base)
        plain->len = (size_t)have->base;
    while (plain->len < have->base && !plain->failed) /* the file has shrunk behind our back: damage */
        buf_u8(plain, 0);
    buf_bytes(plain, have->buf->bytes, have->len);
    return plain->failed ? STORE_NO_MEMORY : STORE_OK;
}

/* Make the bytes the block's image, in place of what it has now. */
static enum store_rc adopt(struct block *b, struct byte_buf *plain, struct image **out)
{
    struct store_cache *c = b->fs->host.cache;
    struct image *m = image_adopt(c, b, plain);
    if (m == NULL)
        return STORE_NO_MEMORY;
    enum store_rc rc = index_records(b, m);
    if (rc != STORE_OK) {
        image_free(c, m);
        return rc;
    }
    if (b->image != NULL)
        image_free(c, b->image);
    b->image = m;
    if (!b->places.known && !b->damaged && !b->compressed)
        places_learn(b, slice_make(m->buf->bytes, m->len));
    *out = m;
    return STORE_OK;
}

enum store_rc block_take_plain(struct block *b, struct byte_buf *plain)
{
    struct image *m;
    enum store_rc rc = adopt(b, plain, &m);
    if (rc == STORE_OK)
        image_touch(b->fs->host.cache, m);
    return rc;
}

/* Reads the whole content. What is gone for good is left out, so that index_records reports it, once. */
static enum store_rc read_content(struct block *b, struct byte_buf *plain)
{
    enum store_rc rc = block_read_plain(b, plain);
    bool is_short = rc == STORE_OK && !b->compressed && plain->len < b->durable;
    if (!b->damaged && (rc == STORE_NOT_FOUND || is_short) && b->msgs > 0)
        fs_note_lost_file(b->fs, b->first, b->last);
    if (rc == STORE_NOT_FOUND || rc == STORE_CORRUPT || rc == STORE_WRONG_KEY) {
        if (!b->damaged)
            fs_log(b->fs, 3, "Block %u cannot be read: %s", b->index, files_rc_text(rc));
        plain->len = 0;
        rc = STORE_OK;
    }
    return rc == STORE_OK ? join_partial(b, plain) : rc;
}

enum store_rc block_load(struct block *b, struct image **out)
{
    if (b->image != NULL && b->image->base == 0) {
        *out = b->image;
        image_touch(b->fs->host.cache, *out);
        return STORE_OK;
    }
    SCOPED_BUF plain = {0};
    enum store_rc rc = read_content(b, &plain);
    if (rc == STORE_OK)
        rc = adopt(b, &plain, out);
    if (rc == STORE_OK)
        image_touch(b->fs->host.cache, *out);
    return rc;
}

enum store_rc block_load_into(struct block *b, struct byte_buf *plain)
{
    plain->len = 0;
    enum store_rc rc =
        b->image != NULL && b->image->base == 0 ? join_partial(b, plain) : read_content(b, plain);
    struct image m = {.buf = &(struct image_buf){.bytes = plain->ptr}, .len = plain->len};
    if (rc == STORE_OK)
        rc = index_records(b, &m);
    free(m.offsets);
    return rc;
}

enum store_rc block_learn(struct block *b)
{
    SCOPED_BUF plain = {0};
    struct block_file f = {0};
    enum store_rc rc = read_file(b, &f, &plain);
    if (rc == STORE_OK)
        rc = join_partial(b, &plain);
    if (rc == STORE_OK)
        places_learn_unverified(b, &plain);
    places_take_pieces(b, f.piece, f.piece_count);
    if (rc == STORE_OK && !b->tombs_known && b->places.known) /* else there is damage */
        tombstones_learn(b, buf_view(&plain));
    return rc;
}

enum store_rc block_message(struct block *b, uint64_t seq, struct store_msg *msg)
{
    struct image *m;
    enum store_rc rc = block_part(b, seq, &m);
    if (rc != STORE_OK)
        return rc;
    size_t i = image_lower_bound(m, seq);
    struct record r;
    if (i >= m->count || image_seq(m, i) != seq ||
        record_peek(image_record(m, i), m->len - m->offsets[i], &r) != RECORD_GOOD)
        return STORE_NOT_FOUND;
    *msg = (struct store_msg){r.seq, r.ts, r.subject, r.hdr, r.data};
    return STORE_OK;
}
