/* The files notes.N (store/notes.h). Each is a sequence of frames, whose checksums are chained.
 *
 * Every edit writes in place, so the storage can repeat one that the shard has already made, as it does with
 * a sync interval. An edit at offset 0 would replace the file, so the frames begin at FIRST_FRAME. */
#include "store/notes.h"

#include "base/duration.h"
#include "base/must.h"
#include "store/file/write/notes.h"

#include "store/file/write/write.h"
#include "store/notes_reseal.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#define VERSION     1
#define FIRST_FRAME 8
#define FRAME_EXTRA (sizeof(uint32_t) + STORE_SUM_SIZE)
/* The most files that a start considers. Crashes can leave more than two. */
#define FILES_MAX  16
#define READ_AHEAD (256u << 10) /* bytes */
/* With a sync interval, the most bytes of frames that stay in memory before a sync. */
#define UNSYNCED_MAX (256u << 10)
/* A commit of at least this many bytes leaves deferrable notes out. For a smaller one the journal is
 * faster. */
#define DEFER_FROM  (16u << 10)
#define KEY_CONTEXT SLICE_LIT(".notes")

struct notes {
    enum notes_state state;
    uint64_t number;            /* The number of the newest file. */
    uint64_t oldest;            /* no file has a lower number */
    uint64_t needed;            /* the files below this number are obsolete */
    uint64_t size, sum;         /* The newest file's size and chained checksum after its last frame. */
    uint64_t previous_size;     /* The size of the file that the newest one continues. */
    struct crypt_key key;       /* The key of the newest file, in an encrypted store. */
    struct byte_buf waiting;    /* notes that are in no frame yet */
    struct byte_buf frames;     /* The newest file's last frames, which are in no edit yet. */
    size_t written;             /* with a sync interval: the bytes of `frames` that are in the file */
    struct storage_edits edits; /* The edits for the next commit. */
    /* `number` and `oldest` as of the last commit that has succeeded. Failed commits reuse the next number.
     */
    uint64_t safe_number, safe_oldest;
    /* The next commit must write the waiting notes, even if it has no records. */
    bool due;
    /* If all waiting notes may be deferred to a later commit, the sequence of the message that the first note
     * concerns. Otherwise 0. */
    uint64_t deferrable_from;
    enum {
        LAG_NONE,
        LAG_WAITING, /* a commit has left notes out, or has lost such notes */
        LAG_TAKEN,   /* The commit in flight has the notes that were left out. */
    } lag;
    /* The time, in seconds, at which deferred notes were last flushed. */
    int64_t caught_up_s;
};

static void notes_file_path(const struct file_store *fs, uint64_t number, char path[DISK_PATH_MAX])
{
    snprintf(path, DISK_PATH_MAX, "%s/" NOTES_PREFIX "%" PRIu64, fs->dir, number);
}

static void ensure_notes_allocated(struct file_store *fs)
{
    if (fs->notes == NULL) {
        fs->notes = must_calloc(1, sizeof *fs->notes);
        fs->notes->oldest = fs->notes->safe_oldest = 1;
    }
}

static void drop_unwritten(struct notes *n)
{
    buf_free(&n->waiting);
    buf_free(&n->frames);
    storage_edits_free(&n->edits);
    n->written = 0;
    n->due = false;
    n->deferrable_from = 0;
    n->state = NOTES_STALE;
}

void notes_free(struct file_store *fs)
{
    if (fs->notes == NULL)
        return;
    drop_unwritten(fs->notes);
    crypt_forget(&fs->notes->key);
    free(fs->notes);
    fs->notes = NULL;
}

/* ---- writing ---- */

static void add_frame(struct notes *n, const struct byte_buf *body)
{
    size_t start = n->frames.len;
    n->frames.failed |= body->failed || body->len > UINT32_MAX;
    buf_u32(&n->frames, (uint32_t)body->len);
    buf_slice(&n->frames, buf_view(body));
    n->sum = hash_chained(n->sum, slice_from(buf_view(&n->frames), start));
    buf_u64(&n->frames, n->sum);
    n->size += n->frames.len - start;
}

static void move_waiting_notes_to_frame(struct file_store *fs)
{
    struct notes *n = fs->notes;
    SCOPED_BUF sealed = {0};
    uint8_t nonce[CRYPT_NONCE_MAX];
    n->deferrable_from = 0;
    if (n->waiting.len == 0)
        return;
    if (fs->encrypted) {
        fs->host.random(fs->host.random_ctx, nonce, sizeof nonce);
        sealed.failed = !crypt_seal(&n->key, nonce, buf_view(&n->waiting), &sealed);
    }
    add_frame(n, fs->encrypted ? &sealed : &n->waiting);
    buf_free(&n->waiting);
}

static void remove_obsolete(struct file_store *fs)
{
    struct notes *n = fs->notes;
    char path[DISK_PATH_MAX];
    for (; n->oldest < n->needed; n->oldest++) {
        notes_file_path(fs, n->oldest, path);
        storage_edits_add(&n->edits, JOURNAL_REMOVE, path, NULL, 0, SLICE_EMPTY);
    }
}

/* The edits of a job are atomic, so the obsolete files are removed together with the write of the
 * checkpoint. */
static void frames_to_edits(struct file_store *fs)
{
    struct notes *n = fs->notes;
    char path[DISK_PATH_MAX];
    uint64_t at = n->size - n->frames.len;
    if (n->frames.len == 0)
        return;
    notes_file_path(fs, n->number, path);
    if (at == FIRST_FRAME)
        storage_edits_add(&n->edits, JOURNAL_WRITE, path, NULL, 0, SLICE_EMPTY);
    storage_edits_add(&n->edits, JOURNAL_WRITE, path, NULL, at, buf_view(&n->frames));
    remove_obsolete(fs);
    buf_free(&n->frames);
    n->written = 0;
}

void notes_sync_later(struct file_store *fs)
{
    struct notes *n = fs->notes;
    if (n == NULL || n->written == 0 || n->written < n->frames.len)
        return;
    frames_to_edits(fs);
    if (storage_edit_later(fs->host.port, fs->dir, &n->edits) < 0)
        n->state = NOTES_STALE;
}

static enum store_rc write_frames(struct file_store *fs)
{
    struct notes *n = fs->notes;
    char path[DISK_PATH_MAX];
    slice rest = slice_from(buf_view(&n->frames), n->written);
    if (rest.len == 0)
        return STORE_OK;
    notes_file_path(fs, n->number, path);
    int rc = storage_write_at(fs->host.disk, path, DISK_CREATE, n->size - rest.len, rest);
    if (rc < 0)
        return files_rc(rc);
    n->written = n->frames.len;
    n->safe_number = n->number;
    if (n->written >= UNSYNCED_MAX)
        notes_sync_later(fs);
    return STORE_OK;
}

/* Passes the waiting notes on to `edits`, or with a sync interval to the file. */
static enum store_rc flush_waiting_notes(struct file_store *fs)
{
    move_waiting_notes_to_frame(fs);
    if (fs->notes->frames.failed)
        return STORE_NO_MEMORY;
    if (fs->sync != STORE_SYNC_ALWAYS)
        return write_frames(fs);
    frames_to_edits(fs);
    return files_rc(fs->notes->edits.error);
}

bool notes_are_due(const struct file_store *fs)
{
    return fs->notes != NULL && fs->notes->due;
}

/* Returns true if a commit of `bytes` may leave the waiting notes for a later one. It may not on a disk that
 * is filling up, where a purge must not depend on the journal. */
static bool may_defer(const struct file_store *fs, size_t bytes)
{
    const struct notes *n = fs->notes;
    return n->deferrable_from != 0 && !n->due && n->edits.count == 0 &&
           (bytes >= DEFER_FROM || n->lag == LAG_WAITING) && !storage_is_scarce(storage_of(fs->host.port));
}

void notes_precede_removal(struct file_store *fs, uint64_t seq)
{
    struct notes *n = fs->notes;
    if (n != NULL && n->waiting.len > 0 && (seq == 0 || seq >= n->deferrable_from))
        n->due = true;
}

void notes_flush_deferred(struct file_store *fs, int64_t now)
{
    struct notes *n = fs->notes;
    if (n == NULL || n->lag != LAG_WAITING || fs->failure != STORE_OK ||
        n->caught_up_s == now / NS_PER_SECOND)
        return;
    n->caught_up_s = now / NS_PER_SECOND;
    store_notes_flush(&fs->base);
}

enum store_rc notes_take(struct file_store *fs, size_t bytes, struct storage_edits *ahead)
{
    struct notes *n = fs->notes;
    if (n == NULL)
        return STORE_OK;
    if (may_defer(fs, bytes)) {
        n->lag = LAG_WAITING;
        return STORE_OK;
    }
    if (n->lag == LAG_WAITING && n->state == NOTES_OPEN)
        n->lag = LAG_TAKEN;
    enum store_rc rc = flush_waiting_notes(fs);
    if (rc != STORE_OK)
        return rc;
    *ahead = n->edits;
    n->edits = (struct storage_edits){0};
    n->due = false;
    return STORE_OK;
}

void notes_put_back(struct file_store *fs, struct storage_edits *ahead)
{
    if (ahead->count > 0)
        fs->notes->edits = *ahead;
    *ahead = (struct storage_edits){0};
}

void notes_committed(struct file_store *fs, bool succeeded)
{
    struct notes *n = fs->notes;
    if (n == NULL)
        return;
    if (n->lag == LAG_TAKEN)
        n->lag = succeeded && n->edits.count == 0 ? LAG_NONE : LAG_WAITING;
    if (succeeded) {
        n->safe_number = n->number;
        n->safe_oldest = n->edits.count == 0 ? n->oldest : n->safe_oldest;
        return;
    }
    notes_sync_later(fs);
    drop_unwritten(n);
    n->oldest = n->safe_oldest;
    /* A journal entry of the failed commit can outlive it, so a file number is reused only if no such entry
     * can remove that file. */
    if (n->number == n->safe_number + 1)
        n->number--;
}

/* ---- the owner's calls ---- */

struct notes_status store_notes_status(struct store *s)
{
    const struct notes *n = fs_of(s)->notes;
    if (n == NULL)
        return (struct notes_status){.state = NOTES_NONE};
    return (struct notes_status){n->state, n->size + n->waiting.len, n->previous_size, n->lag != LAG_NONE};
}

/* Builds the first frame of a new file. Its salt keeps leftover frames of an earlier file with this number
 * from verifying. */
static bool make_head(struct file_store *fs, bool continues, struct byte_buf *head)
{
    struct notes *n = fs->notes;
    uint8_t salt[8], key[CRYPT_KEY_FILE_MAX];
    fs->host.random(fs->host.random_ctx, salt, sizeof salt);
    buf_u8(head, VERSION);
    buf_u8(head, continues);
    buf_bytes(head, salt, sizeof salt);
    if (fs->encrypted) {
        head->failed |=
            !keyring_make(&fs->keys, KEY_CONTEXT, fs->host.random, fs->host.random_ctx, &n->key, key);
        buf_bytes(head, key, crypt_key_file_size(n->key.cipher));
    }
    bool has_room = buf_room(&n->frames, sizeof(uint32_t) + head->len + sizeof n->sum) != NULL;
    n->frames.failed = false;
    return has_room && !head->failed;
}

bool store_notes_start(struct store *s, slice checkpoint, bool continues)
{
    struct file_store *fs = fs_of(s);
    struct byte_buf first = {0};
    SCOPED_BUF head = {0};
    ensure_notes_allocated(fs);
    struct notes *n = fs->notes;
    assert(checkpoint.len > 0 && (!continues || n->state == NOTES_OPEN));
    n->state = NOTES_STALE;
    buf_slice(&first, checkpoint);
    if (first.failed || flush_waiting_notes(fs) != STORE_OK) {
        n->due |= !first.failed; /* The next commit meets that error too, and rolls back. */
        buf_free(&first);
        return false;
    }
    notes_sync_later(fs);
    if (!make_head(fs, continues, &head)) {
        buf_free(&first);
        return false;
    }
    buf_free(&n->waiting);
    n->waiting = first;
    n->previous_size = continues ? n->size : 0;
    n->needed = ++n->number - continues;
    n->size = FIRST_FRAME;
    n->sum = 0;
    n->state = NOTES_OPEN;
    add_frame(n, &head);
    return true;
}

bool store_note(struct store *s, slice note)
{
    struct notes *n = fs_of(s)->notes;
    assert(n->state == NOTES_OPEN);
    buf_slice(&n->waiting, note);
    bool added = !n->waiting.failed;
    n->waiting.failed = false;
    n->deferrable_from = 0;
    return added;
}

bool store_note_deferrable(struct store *s, slice note, uint64_t seq)
{
    struct file_store *fs = fs_of(s);
    struct notes *n = fs->notes;
    uint64_t from = n->waiting.len == 0 ? seq : n->deferrable_from;
    if (!store_note(s, note))
        return false;
    const struct block *b = seq <= fs->last ? block_of(fs, seq) : NULL;
    if (seq > fs->last || (b != NULL && block_is_live(b, seq)))
        n->deferrable_from = from;
    if (seq <= fs->durable_seq)
        n->lag = LAG_WAITING;
    return true;
}

void store_notes_retract(struct store *s, uint64_t bytes)
{
    struct notes *n = fs_of(s)->notes;
    if (n != NULL && bytes >= n->size && bytes - n->size <= n->waiting.len)
        n->waiting.len = (size_t)(bytes - n->size);
    else
        store_notes_invalidate(s);
}

void store_notes_flush(struct store *s)
{
    struct file_store *fs = fs_of(s);
    if (fs->notes == NULL || fs->notes->waiting.len == 0 || fs->failed != STORE_OK)
        return;
    fs->notes->due = true;
    fs->written++;
}

void store_notes_invalidate(struct store *s)
{
    struct notes *n = fs_of(s)->notes;
    if (n != NULL && n->state == NOTES_OPEN)
        n->state = NOTES_STALE;
}

void store_notes_remove(struct store *s)
{
    struct file_store *fs = fs_of(s);
    struct notes *n = fs->notes;
    if (n == NULL || n->state != NOTES_STALE || fs->commit.job.ahead.count > 0)
        return;
    drop_unwritten(n);
    n->oldest = n->safe_oldest;
    n->safe_number = n->number;
    n->needed = n->number + 1;
    remove_obsolete(fs);
    if (n->edits.count == 0 || storage_edit_later(fs->host.port, fs->dir, &n->edits) == 0)
        n->state = NOTES_NONE;
    storage_edits_free(&n->edits);
}

/* ---- reading ---- */

struct reader {
    struct disk_file *file;
    uint64_t file_size;
    uint64_t at, sum;       /* The offset and the chained checksum after the last intact frame. */
    struct byte_buf window; /* the bytes of the file from `window_at` on */
    uint64_t window_at;
    /* continues: the file continues its predecessor, which must be read first. sealed: its frames are
     * encrypted. */
    bool continues, sealed;
    bool foreign; /* the file is not encrypted as the store is configured */
    struct crypt_key key;
    slice frame; /* the body of the last intact frame */
};

/* Gets `len` bytes from `at` on. Returns STORE_EOF if the file has fewer. */
static enum store_rc peek(struct reader *r, uint64_t len, slice *bytes)
{
    uint64_t left = r->file_size > r->at ? r->file_size - r->at : 0;
    if (len > left || len > SIZE_MAX / 4)
        return STORE_EOF;
    if (r->at + len > r->window_at + r->window.len) {
        size_t want = (size_t)(len + READ_AHEAD < left ? len + READ_AHEAD : left);
        r->window.len = 0;
        r->window_at = r->at;
        if (buf_room(&r->window, want) == NULL)
            return STORE_NO_MEMORY;
        ssize_t n = disk_pread(r->file, r->window.ptr, want, r->at);
        if (n != (ssize_t)want)
            return n < 0 ? files_rc((int)n) : STORE_IO;
        r->window.len = want;
    }
    *bytes = slice_make(r->window.ptr + (r->at - r->window_at), (size_t)len);
    return STORE_OK;
}

/* Returns STORE_EOF at the end of the intact frames. */
static enum store_rc next_frame(struct reader *r)
{
    slice bytes = SLICE_EMPTY;
    enum store_rc rc = peek(r, FRAME_EXTRA, &bytes);
    if (rc == STORE_OK)
        rc = peek(r, FRAME_EXTRA + (uint64_t)get_u32(slice_ptr(bytes)), &bytes);
    if (rc != STORE_OK)
        return rc;
    slice summed = slice_first(bytes, bytes.len - STORE_SUM_SIZE);
    uint64_t sum = hash_chained(r->sum, summed);
    if (sum != get_u64(slice_ptr(bytes) + summed.len))
        return STORE_EOF;
    r->sum = sum;
    r->at += bytes.len;
    r->frame = slice_from(summed, sizeof(uint32_t));
    return STORE_OK;
}

static void close_reader(struct reader *r)
{
    if (r->file != NULL)
        (void)disk_close(r->file);
    buf_free(&r->window);
    crypt_forget(&r->key);
    *r = (struct reader){0};
}

/* Reads a file up to its checkpoint. Returns STORE_EOF if it is missing or ends before that. */
static enum store_rc open_reader(struct file_store *fs, uint64_t number, struct reader *r)
{
    char path[DISK_PATH_MAX];
    struct disk_stat st = {0};
    close_reader(r);
    notes_file_path(fs, number, path);
    enum store_rc rc = files_rc(disk_open(fs->host.disk, path, DISK_READ, &r->file));
    if (rc == STORE_OK)
        rc = files_rc(disk_file_stat(r->file, &st));
    r->file_size = st.size;
    r->at = FIRST_FRAME;
    if (rc == STORE_OK)
        rc = next_frame(r);
    if (rc != STORE_OK)
        return rc == STORE_NOT_FOUND ? STORE_EOF : rc;
    struct byte_reader head = byte_reader_of(r->frame);
    if (take_u8(&head) != VERSION)
        return STORE_BAD_STATE;
    r->continues = take_u8(&head) != 0;
    (void)take_u64(&head);
    r->sealed = reader_left(&head) > 0;
    r->foreign = fs->encrypted;
    if (r->sealed)
        rc =
            keyring_open(&fs->keys, KEY_CONTEXT, take_bytes(&head, reader_left(&head)), &r->key, &r->foreign);
    return rc == STORE_OK ? next_frame(r) : rc;
}

static enum store_rc read_frames(struct reader *r, store_notes_fn fn, void *ctx)
{
    SCOPED_BUF plain = {0};
    enum store_rc rc = STORE_OK;
    while (rc == STORE_OK) {
        plain.len = 0;
        if (r->sealed && !crypt_open(&r->key, r->frame, &plain))
            rc = plain.failed ? STORE_NO_MEMORY : STORE_CORRUPT;
        else
            rc = fn(ctx, r->sealed ? buf_view(&plain) : r->frame);
        if (rc == STORE_OK)
            rc = next_frame(r);
    }
    return rc == STORE_EOF ? STORE_OK : rc;
}

/* Returns N for the name notes.N, and 0 for any other. */
static uint64_t file_number(const char *name)
{
    char *end;
    if (!slice_starts(slice_str(name), SLICE_LIT(NOTES_PREFIX)))
        return 0;
    uint64_t number = strtoull(name + strlen(NOTES_PREFIX), &end, 10);
    return *end == '\0' && number <= STORE_SEQUENCE_MAX ? number : 0;
}

/* Creates fs->notes, as a stale log, if the store has such files. */
static enum store_rc find_files(struct file_store *fs)
{
    SCOPED_FILES list = {0};
    uint64_t lowest = UINT64_MAX, highest = 0;
    enum store_rc rc = files_list_dir(fs->host.disk, fs->dir, &list);
    for (size_t i = 0; rc == STORE_OK && i < list.count; i++) {
        uint64_t number = file_number(list.names[i]);
        if (number == 0)
            continue;
        lowest = number < lowest ? number : lowest;
        highest = number > highest ? number : highest;
    }
    if (highest == 0)
        return rc;
    ensure_notes_allocated(fs);
    struct notes *n = fs->notes;
    n->state = NOTES_STALE;
    n->number = n->safe_number = highest;
    n->oldest = n->safe_oldest = highest - lowest > FILES_MAX ? highest - FILES_MAX : lowest;
    return STORE_OK;
}

bool notes_may_exist(struct file_store *fs)
{
    bool may = find_files(fs) != STORE_OK || fs->notes != NULL;
    notes_free(fs);
    return may;
}

/* Reads the store's notes (its records beside the messages) from the files notes.N at a start, and passes the
 * content of each intact frame to `fn`. */
enum store_rc store_notes_read(struct store *s, store_notes_fn fn, void *ctx)
{
    struct file_store *fs = fs_of(s);
    struct reader newest = {0}, previous = {0};
    enum store_rc rc = find_files(fs);
    struct notes *n = fs->notes;
    if (n == NULL)
        return rc;
    uint64_t number = n->number;
    while ((rc = open_reader(fs, number, &newest)) == STORE_EOF && number > n->oldest)
        number--;
    if (rc == STORE_OK && newest.continues && (rc = open_reader(fs, number - 1, &previous)) == STORE_OK)
        rc = read_frames(&previous, fn, ctx);
    if (rc == STORE_OK && previous.at == previous.file_size)
        rc = read_frames(&newest, fn, ctx);
    else if (rc == STORE_OK)
        rc = STORE_EOF;
    if (rc == STORE_OK && number == n->number && newest.at == newest.file_size && !newest.foreign) {
        n->state = NOTES_OPEN;
        n->size = newest.at;
        n->sum = newest.sum;
        n->key = newest.key;
        n->previous_size = previous.at;
    }
    if (rc == STORE_EOF || (rc == STORE_OK && newest.at != newest.file_size))
        fs_log(fs, 2, "The notes are torn or damaged; the IDs of removed messages may be lost");
    close_reader(&newest);
    close_reader(&previous);
    return rc == STORE_EOF ? STORE_OK : rc;
}

/* ---- resealing for another account ---- */

/* Returns the length of the frame at `at` without its checksum, or 0 if it is not intact. Advances `sum`. */
static size_t intact_frame(const struct byte_buf *file, size_t at, uint64_t *sum)
{
    if (file->len < at + FRAME_EXTRA || get_u32(file->ptr + at) > file->len - at - FRAME_EXTRA)
        return 0;
    size_t len = sizeof(uint32_t) + get_u32(file->ptr + at);
    *sum = hash_chained(*sum, slice_make(file->ptr + at, len));
    return *sum == get_u64(file->ptr + at + len) ? len : 0;
}

/* The sealed key keeps its size. The checksums of all intact frames change with it. */
static enum store_rc reseal_file(struct disk *disk, const char *dir, const char *path,
                                 const struct store_keys *keys, slice account)
{
    /* The offset of the sealed key in the first frame. See make_head. */
    enum { KEY_AT = sizeof(uint32_t) + 2 + 8 };
    SCOPED_BUF file = {0};
    struct crypt_key key;
    uint64_t sum = 0, new_sum = 0;
    uint8_t kek[32];
    bool foreign;
    enum store_rc rc = files_read(disk, path, SIZE_MAX / 4, &file);
    size_t len = rc == STORE_OK ? intact_frame(&file, FIRST_FRAME, &sum) : 0;
    uint8_t *sealed = len > KEY_AT ? file.ptr + FIRST_FRAME + KEY_AT : NULL;
    enum store_rc opened =
        sealed == NULL ? STORE_NO_KEY
                       : keyring_open(keys, KEY_CONTEXT, slice_make(sealed, len - KEY_AT), &key, &foreign);
    if (opened == STORE_NO_MEMORY)
        rc = opened;
    if (opened == STORE_OK) {
        crypt_kek(keys->key, account, KEY_CONTEXT, kek);
        if (crypt_key_file_size(key.cipher) != len - KEY_AT || !crypt_key_seal(&key, kek, sealed))
            rc = STORE_NO_MEMORY;
        for (size_t at = FIRST_FRAME; len > 0; len = intact_frame(&file, at, &sum)) {
            new_sum = hash_chained(new_sum, slice_make(file.ptr + at, len));
            put_u64(file.ptr + at + len, new_sum);
            at += len + STORE_SUM_SIZE;
        }
        rc = rc == STORE_OK ? files_write(disk, path, buf_view(&file), dir) : rc;
        crypt_forget(&key);
        explicit_bzero(kek, sizeof kek);
    }
    return rc;
}

enum store_rc store_notes_reseal(struct disk *disk, const char *dir, const struct store_keys *keys,
                                 slice account)
{
    char path[DISK_PATH_MAX];
    SCOPED_FILES list = {0};
    enum store_rc rc = files_list_dir(disk, dir, &list);
    for (size_t i = 0; rc == STORE_OK && i < list.count; i++) {
        if (file_number(list.names[i]) != 0)
            rc = files_path(path, dir, list.names[i]) ? reseal_file(disk, dir, path, keys, account)
                                                      : STORE_INVALID;
    }
    return rc;
}
