/* New records: messages, skips, tombstones. */
#include "store/file/summaries.h"

#include "store/msg_ttl.h"

#include <errno.h>

#define TAIL_MOST        ((size_t)1 << 20) /* of the last block in memory, when all of it is written */
#define TAIL_ROOM        (4 * TAIL_MOST) /* of its image, which then need not grow for the writes in flight */
#define BUSY_PART        16 /* A stream that fills this part of its first block will likely fill it all. */
#define BUSY_SMALL_BLOCK (UINT64_C(1024) * 1024)
#define RESERVE_FIRST    (UINT64_C(16) * 1024)
#define RESERVE_STEP_MAX (UINT64_C(1024) * 1024)
#define HISTORY_MAX      1024 /* the highest limit for each subject at which the index lists sequences */

/* A commit writes one block. So the small block of a stream with a low max_bytes takes more while its writers
 * are ahead of the disk, which would otherwise get only 32 kB for each fsync. */
static uint64_t block_limit(const struct file_store *fs)
{
    if (fs->block_size != STORE_BLOCK_SMALL || !fs_is_async(fs))
        return fs->block_size;
    const struct block *b = last_block(fs);
    return fs->commit.out || b->handed < b->raw ? BUSY_SMALL_BLOCK : fs->block_size;
}

/* Space on the disk for the block up to `need` bytes, taken ahead in growing steps, so that a full disk
 * refuses a message before anything has happened to it. */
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
    /* The file system lacks the call, or a filter refuses it. The writes report any real error. */
    if (rc == -EOPNOTSUPP || rc == -ENOSYS || rc == -EINVAL || rc == -EPERM || rc == -EACCES) {
        want = UINT64_MAX;
        rc = 0;
    }
    if (rc == 0)
        b->reserved = want;
    return files_rc(rc);
}

/* A key for a new block, on disk before the block is. */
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
    /* Never the number of a file that is still to be unlinked. */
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
    if (rc == STORE_OK && !block_append_to_list(fs, b))
        rc = STORE_NO_MEMORY;
    if (rc != STORE_OK)
        block_free(b);
    else if (fs->block_count > 1)
        fs_may_need_care(fs->blocks[fs->block_count - 2]);
    return rc;
}

/* What is written can be read again: a small image stays in the processor's cache. */
static size_t begin_tail(struct store_cache *c, struct block *b, size_t n)
{
    if (b->image == NULL || b->image->len < TAIL_MOST || b->durable != b->raw)
        return n;
    image_free(c, b->image);
    return n > TAIL_ROOM || !cache_affords(c, TAIL_ROOM) ? n : TAIL_ROOM;
}

static enum store_rc make_room(struct file_store *fs, size_t n, struct block **out)
{
    struct block *b = last_block(fs);
    size_t room = n;
    if (b->raw > 0 && b->raw + n > block_limit(fs)) {
        enum store_rc rc = fs_new_block(fs);
        if (rc != STORE_OK)
            return rc;
        /* A busy stream would otherwise copy its new image at each of ten doublings. */
        if (b->image != NULL && b->image->buf->cap >= TAIL_ROOM && n < TAIL_ROOM &&
            cache_affords(fs->host.cache, TAIL_ROOM))
            room = TAIL_ROOM;
        /* A compaction would discard the draft, and the next block is likely to fare as this one has. */
        bool keeps_messages = b->msgs > 0 && (b->deleted.count == 0 || b->bytes >= b->raw / 2);
        b = last_block(fs);
        if (keeps_messages)
            draft_begin(b);
    } else if (b->raw < fs->block_size / BUSY_PART && b->raw + n >= fs->block_size / BUSY_PART) {
        draft_begin_late(b);
    }
    if (fs->encrypted && (b->msgs > 0 || b->raw > fs->block_size / 2)) /* A purge needs one, too. */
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

/* The last block has grown by a record of `seq` that was put into its image. */
static void grown_by(struct block *b, size_t n, uint64_t seq)
{
    b->top = seq > b->top ? seq : b->top;
    b->image->len += n;
    b->raw += n;
    b->fs->backlog += n;
}

/* Where the next record of the last block goes. */
static uint8_t *tail_of(const struct block *b)
{
    return b->image->buf->bytes + b->image->len;
}

/* Sequences first..last have become the block's last, with messages or as deleted ones. */
static bool delete_gap(struct block *b, uint64_t first, uint64_t last)
{
    return b->msgs == 0 || first > last || seqset_insert_range(&b->deleted, first, last);
}

static void count_message(struct file_store *fs, struct block *b, uint64_t seq, int64_t ts, uint64_t size)
{
    if (b->msgs == 0) {
        b->first = seq;
        b->first_ts = ts;
        seqset_clear(&b->deleted);
    }
    if (b->base > seq) /* there was no message in the file */
        b->base = seq;
    b->msgs++;
    b->bytes += size;
    b->last = seq;
    b->last_ts = ts;
    if (fs->msg_count == 0) {
        fs->first = seq;
        fs->first_ts = ts;
    }
    fs->msg_count++;
    fs->byte_count += size;
    fs->last = seq;
    fs->last_ts = ts;
    fs->last_ts_set = true;
}

/* A subject is one above its limit until the append has removed its oldest message. */
uint32_t fs_listed_most(const struct file_store *fs)
{
    int64_t limit = fs->limits.max_per_subject;
    return limit > 0 && limit <= HISTORY_MAX ? (uint32_t)limit + 1 : 0;
}

/* Everything that can fail, before anything is changed. */
static enum store_rc prepare(struct file_store *fs, const struct store_append *a, uint64_t seq, uint64_t size,
                             struct block **out)
{
    enum store_rc rc = fs_room(fs, (size_t)size, out);
    if (rc != STORE_OK)
        return rc;
    struct block *b = *out;
    if (!delete_gap(b, b->last + 1, seq - 1) || !image_add_offset(b->image, (uint32_t)b->image->len, seq))
        return STORE_NO_MEMORY;
    bool ok = fs->subjects == NULL || a->subject.len == 0 ||
              subject_index_add_listed(fs->subjects, a->subject, seq, fs_listed_most(fs)) != NULL;
    if (ok && fs->limits.allow_ttl && a->ttl_s > 0) {
        ok = ttl_add(fs, msg_expires(a->ts, a->ttl_s), seq);
        if (!ok && fs->subjects != NULL)
            subject_index_remove(fs->subjects, a->subject, seq);
    }
    if (!ok)
        b->image->count--;
    return ok ? STORE_OK : STORE_NO_MEMORY;
}

static enum store_rc check_append(struct file_store *fs, const struct store_append *a, uint64_t size)
{
    if (fs->closed)
        return STORE_CLOSED;
    if (fs->failed != STORE_OK && fs_reload(fs) != STORE_OK)
        return fs->failed;
    fs_finish_limits(fs);
    if (a->refuse_over_limit) {
        enum store_rc rc = fs_check_new(fs, a, size);
        if (rc != STORE_OK)
            return rc;
    }
    if (a->seq != 0 && a->seq != fs->last + 1)
        return STORE_BAD_SEQUENCE;
    if (fs->last >= STORE_SEQUENCE_MAX)
        return STORE_INVALID;
    return size > STORE_RECORD_MAX || a->subject.len > STORE_SUBJECT_MAX ? STORE_TOO_LARGE : STORE_OK;
}

/* Enters the message that is being appended into the block's windows and draft. */
static void describe_message(struct block *b, const struct store_append *a, uint64_t seq, uint32_t size)
{
    const struct record r = {
        .kind = RECORD_MESSAGE, .size = size, .seq = seq, .ts = a->ts, .subject = a->subject};
    const struct summary_notes notes = {.has_ttl = a->ttl_s != 0,
                                        .has_schedule = b->fs->allow_schedules && a->hdr.len > 0 &&
                                                        msg_has_schedule(a->hdr),
                                        .expires = a->ttl_s > 0 ? msg_expires(a->ts, a->ttl_s) : 0};
    b->ttls += notes.has_ttl;
    b->schedules += notes.has_schedule;
    places_note(b, seq, b->raw,
                b->draft != NULL ? draft_add(b, &r, notes) : signature_of_subject(a->subject));
}

enum store_rc fs_append(struct store *s, const struct store_append *a, int64_t now, uint64_t *out)
{
    (void)now;
    struct file_store *fs = fs_of(s);
    uint64_t size = record_size(a->subject.len, a->hdr.len, a->data.len);
    enum store_rc rc = check_append(fs, a, size);
    if (rc == STORE_OK && a->more) /* After a crash, the owner repeats a batch's rollups before the limits. */
        rc = fs_record_removals(fs);
    if (rc != STORE_OK)
        return rc;
    uint64_t seq = fs->last + 1;
    unsigned generation = fs->generation, failures = fs->failures;
    struct block *b;
    rc = prepare(fs, a, seq, size, &b);
    if (rc != STORE_OK)
        return rc;
    record_encode_message(tail_of(b), &b->hash, seq, a->ts, a->subject, a->hdr, a->data);
    describe_message(b, a, seq, (uint32_t)size);
    grown_by(b, (size_t)size, seq);
    count_message(fs, b, seq, a->ts, size);
    image_grown(fs->host.cache, b->image);
    fs_changed(fs);
    *out = seq;
    work_came(fs->works, a->subject);
    fs_report(fs, 1, (int64_t)size, seq, a->subject);
    if (fs->limits.max_per_subject > 0 && !a->more)
        rc = fs_enforce_appended(fs, a->subject, seq, (uint32_t)size);
    if (rc == STORE_OK && !a->more)
        rc = fs_enforce(fs);
    if (rc != STORE_OK) { /* the message is stored; what is too many goes another time */
        fs_log(fs, 2, "Limits could not be enforced: %s", store_rc_text(rc));
        fs->over_limits = true;
    }
    fs_relieve(fs);
    /* A reload after a failed write has rolled the message back. One after damage was found has kept it. */
    bool kept = fs->failures == failures && fs->failed == STORE_OK && fs->last >= seq;
    return fs->generation == generation || kept ? STORE_OK : fs_rollback_cause(fs);
}

/* A record without subject and body at the end of the last block. */
static enum store_rc append_mark(struct file_store *fs, enum record_kind kind, uint64_t seq, int64_t ts,
                                 struct block **out)
{
    enum store_rc rc = fs_room(fs, RECORD_MIN, out);
    if (rc != STORE_OK)
        return rc;
    if (kind == RECORD_TOMBSTONE && is_floor_time(ts))
        ts = FLOOR_TIME + (int64_t)(*out)->raw;
    record_encode_mark(tail_of(*out), &(*out)->hash, kind, seq, ts);
    if ((*out)->draft != NULL) {
        const struct record r = {.kind = kind, .size = RECORD_MIN, .seq = seq, .ts = ts};
        (void)draft_add(*out, &r, (struct summary_notes){.is_floor = record_is_floor(&r)});
    }
    grown_by(*out, RECORD_MIN, seq);
    fs_changed(fs);
    return STORE_OK;
}

enum store_rc fs_put_tombstone(struct file_store *fs, uint64_t seq, int64_t ts)
{
    struct block *b;
    enum store_rc rc = append_mark(fs, RECORD_TOMBSTONE, seq, ts, &b);
    if (rc == STORE_OK && (seq < b->first || is_floor_time(ts)) && seq > b->tomb_max)
        b->tomb_max = seq;
    return rc;
}

enum store_rc fs_skip(struct store *s, uint64_t first, uint64_t count, bool came, int64_t now)
{
    struct file_store *fs = fs_of(s);
    if (fs->closed)
        return STORE_CLOSED;
    if (fs->failed != STORE_OK && fs_reload(fs) != STORE_OK)
        return fs->failed;
    if (first != 0 && first != fs->last + 1)
        return STORE_BAD_SEQUENCE;
    if (count == 0 || count > STORE_SEQUENCE_MAX - fs->last)
        return STORE_INVALID;
    uint64_t last = fs->last + count;
    int64_t ts = fs->last_ts_set && !came ? fs->last_ts : now;
    struct block *b = last_block(fs);
    /* An empty block ends too, because the inventory bounds a block's sequences by its size. */
    if (count > 1 && b->raw > 0 && b->deleted.count + count > BLOCK_GAPS_MAX) {
        enum store_rc rc = fs_new_block(fs);
        if (rc != STORE_OK)
            return rc;
    }
    enum store_rc rc = fs_room(fs, RECORD_MIN, &b);
    if (rc == STORE_OK && !delete_gap(b, b->last + 1, last))
        rc = STORE_NO_MEMORY;
    if (rc == STORE_OK)
        rc = append_mark(fs, RECORD_ERASED, last, ts, &b); /* which has its room */
    if (rc != STORE_OK)
        return rc;
    b->last = last;
    b->last_ts = ts;
    if (b->msgs == 0)
        b->first = last + 1;
    fs->last = last;
    fs->last_ts = ts;
    fs->last_ts_set = true;
    if (fs->msg_count == 0)
        fs->first = last + 1;
    return STORE_OK;
}
