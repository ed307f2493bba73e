#include "store/journal.h"

#include "base/array.h"
#include "base/must.h"
#include "store/appender.h"
#include "store/files.h"
#include "store/format/hash.h"

#include <assert.h>
#include <errno.h>
#include <stdalign.h>
#include <stdio.h>

#define MAGIC         "MIDGEJNL"
#define VERSION       2
#define HEADER        48
#define ENTRY_HEAD    32
#define CONTINUED     1u /* a flag of an entry */
#define OPENS_GROUP   2u /* another: all earlier entries were durable when this one was written */
#define SEGMENT_MAX   (4ULL << 30)
#define SALT_SIZE     16
#define CORRECTED_MAX 8192 /* bytes of an entry in which a wrong bit is searched; the cost is quadratic */
#define SEARCHES_MAX  16   /* in one segment */
#define SPARE         "midge.journal.spare"
#define AHEAD_MAX     (1u << 20)  /* bytes */
#define SMALL_GROUP   (16u << 10) /* bytes */
#define GROUPS_KEPT   16          /* A buffer larger than this many average group commits is not reused. */
#define PIECE         64          /* pages by which a file grows ahead of its entries */

/* The `block` of a void entry without a path says what its bytes are. */
enum { VOID_PLAIN, VOID_OLDEST, VOID_BASIS };

/* A segment that a crash has left, and what of it is still claimed. */
struct leftover {
    uint64_t generation;
    bool old_name; /* of version 1 */
    bool has_edits;
    unsigned searches; /* for a wrong bit */
    struct byte_buf bytes;
    size_t live; /* claims that point into it */
};

struct claim {
    struct journal_entry entry;
    size_t leftover; /* index */
    size_t next;     /* claim (number + 1) of the same bucket, in order; 0: none */
    bool done;
};

/* The claims are not in a base/table.h, which keeps no order: those of one path must be replayed as written.
 */
#define BUCKETS 1024u

struct bucket {
    size_t first; /* number + 1 */
    size_t last;
};

struct journal {
    struct disk *disk;
    char *dir;
    uint64_t segment_bytes;
    struct disk_file *file; /* the segment that takes entries; NULL before the first */
    uint64_t generation;
    struct appender out;
    uint64_t end;       /* of the file: behind the entries are zeros, or what it held before */
    size_t usual_group; /* a moving average of the groups' bytes */
    struct hash_key key;
    bool is_open_ended; /* no later write shows that the last group was durable */
    bool has_spare;     /* SPARE is the file of a retired segment, to be used again */
    uint64_t
        spoiled;     /* No file up to this generation is used again. It may hold an erased message, or a write
                        to it has failed, after which later ones may never reach the disk (files_renew). */
    uint64_t oldest; /* of this process that may still exist */
    uint64_t held;   /* generation that claims of an earlier process were carried into; 0: none */
    struct leftover *left;
    size_t left_count;
    struct claim *claims;
    size_t claim_count;
    size_t claim_cap;
    struct bucket buckets[BUCKETS]; /* claims by path */
    uint64_t first;                 /* the first generation of this process */
    struct journal_entry *edits;    /* of the leftovers */
    size_t edit_count;
    size_t edit_cap;
    uint64_t stale_below; /* the oldest generation that the leftovers name */
    uint64_t oldest_kept; /* of the leftovers that journal_replayed has not removed, or 0 */
    uint64_t told_oldest; /* the one that the present segment names, or 0 */
    bool has_skipped;     /* see journal_skip_claims */
    bool may_repeat;
    bool damaged;
    bool torn;
};

/* Version 2 writes a zero before the number. A release that knows only version 1 would skip and delete a
 * segment of another version. This way it looks for the name without the zero, and refuses to start. */
static bool path_as(const struct journal *j, uint64_t generation, bool old_name, char out[DISK_PATH_MAX])
{
    int n = snprintf(out, DISK_PATH_MAX, "%s/%s%s%llu", j->dir, JOURNAL_PREFIX, old_name ? "" : "0",
                     (unsigned long long)generation);
    return n > 0 && n < DISK_PATH_MAX;
}

static bool segment_path(const struct journal *j, uint64_t generation, char out[DISK_PATH_MAX])
{
    return path_as(j, generation, false, out);
}

static struct hash_key key_of(const uint8_t salt[SALT_SIZE])
{
    struct hash_key k = {{get_u64(salt), get_u64(salt + 8), 0, 0}};
    return k;
}

/* The salt tells entries of a segment from anything else that could lie in a reused file. A directory never
 * uses a generation twice, so that is salt enough: the checksums detect damage, not attacks. */
static void make_salt(uint8_t salt[SALT_SIZE], uint64_t generation)
{
    put_u64(salt, generation * 0x9e3779b97f4a7c15u);
    put_u64(salt + 8, ~generation);
}

/* ---- what a crash has left ---- */

static struct bucket *bucket_of(struct journal *j, slice path)
{
    static const struct hash_key key = {{1, 2, 3, 4}};
    return &j->buckets[hash64(&key, path.ptr, path.len) % BUCKETS];
}

/* The first open claim of the store at or behind claim number `at` - 1 of its bucket; NULL when there is
 * none. */
static struct claim *claim_from(struct journal *j, size_t at, slice path)
{
    for (; at != 0; at = j->claims[at - 1].next) {
        struct claim *c = &j->claims[at - 1];
        if (!c->done && slice_eq(c->entry.path, path))
            return c;
    }
    return NULL;
}

/* Cancels the claims of one block of the store, or for block 0 all its claims. */
static void drop_claims(struct journal *j, slice path, uint32_t block)
{
    struct claim *c = claim_from(j, bucket_of(j, path)->first, path);
    for (; c != NULL; c = claim_from(j, c->next, path)) {
        if (block != 0 && c->entry.block != block)
            continue;
        c->done = true;
        j->left[c->leftover].live--;
    }
}

static int add_claim(struct journal *j, size_t leftover, const struct journal_entry *e)
{
    if (!ARRAY_RESERVE(j->claims, j->claim_cap, j->claim_count + 1, 256))
        return -ENOMEM;
    struct bucket *b = bucket_of(j, e->path);
    j->claims[j->claim_count++] = (struct claim){.entry = *e, .leftover = leftover};
    if (b->first == 0)
        b->first = j->claim_count;
    else
        j->claims[b->last - 1].next = j->claim_count;
    b->last = j->claim_count;
    j->left[leftover].live++;
    return 0;
}

/* The entry at the front of `s`; its size, or 0 when there is none that is whole and of this generation. */
static size_t read_entry(slice s, const struct hash_key *key, uint64_t generation, struct journal_entry *e)
{
    if (s.len < ENTRY_HEAD + STORE_SUM_SIZE)
        return 0;
    uint32_t size = get_u32(s.ptr);
    uint16_t path = get_u16(s.ptr + 4), kind = get_u16(s.ptr + 6);
    if (size < ENTRY_HEAD + STORE_SUM_SIZE || size > s.len || path > size - ENTRY_HEAD - STORE_SUM_SIZE ||
        get_u64(s.ptr + 8) != generation || kind == 0 || kind > JOURNAL_KINDS ||
        hash64(key, s.ptr, size - STORE_SUM_SIZE) != get_u64(s.ptr + size - STORE_SUM_SIZE))
        return 0;
    *e = (struct journal_entry){.path = slice_make(s.ptr + ENTRY_HEAD, path),
                                .block = get_u32(s.ptr + 16),
                                .offset = get_u64(s.ptr + 24),
                                .kind = (enum journal_kind)(kind - 1),
                                .continued = (get_u32(s.ptr + 20) & CONTINUED) != 0};
    e->bytes = slice_make(s.ptr + ENTRY_HEAD + path, size - ENTRY_HEAD - STORE_SUM_SIZE - path);
    return size;
}

/* Corrects one wrong bit in the invalid entry at `at`, as a store does in a record, and returns its size; or
 * 0. The search is worthwhile only where the generation, or the rest of the entry, is right. */
static size_t correct_entry(struct leftover *l, size_t at, const struct hash_key *key,
                            struct journal_entry *e)
{
    uint8_t *p = l->bytes.ptr + at;
    slice s = slice_make(p, l->bytes.len - at);
    if (s.len < ENTRY_HEAD + STORE_SUM_SIZE)
        return 0;
    size_t size = get_u32(p), n = 0;
    bool plausible =
        get_u64(p + 8) == l->generation && size > ENTRY_HEAD && size <= s.len && size <= CORRECTED_MAX;
    for (size_t bit = 0; n == 0 && bit < 8 * (plausible ? size : 16); bit++) {
        p[bit / 8] ^= (uint8_t)(1u << bit % 8);
        if ((n = read_entry(s, key, l->generation, e)) == 0)
            p[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    return n;
}

/* Returns the size of the entry at the front of `s`, which is the rest of the segment; or 0. */
static size_t next_entry(struct leftover *l, slice s, const struct hash_key *key, struct journal_entry *e)
{
    size_t n = read_entry(s, key, l->generation, e);
    return n > 0 || l->searches++ >= SEARCHES_MAX ? n : correct_entry(l, l->bytes.len - s.len, key, e);
}

int journal_append_edit(struct journal *j, const struct journal_entry *e)
{
    if (!ARRAY_RESERVE(j->edits, j->edit_cap, j->edit_count + 1, 256))
        return -ENOMEM;
    j->edits[j->edit_count++] = *e;
    return 0;
}

/* Returns true if an entry was begun at that offset. A write fills its last page with zeros, but the next
 * page of a reused file has the bytes of an earlier generation. */
static bool has_remains(const struct leftover *l, size_t at)
{
    slice s = slice_from(buf_view(&l->bytes), at);
    for (size_t i = 0; i < s.len && (at + i) % DISK_PAGE != 0; i++) {
        if (s.ptr[i] != 0)
            return true;
    }
    return s.len >= ENTRY_HEAD && get_u64(s.ptr + 8) == l->generation && get_u16(s.ptr + 6) > 0 &&
           get_u16(s.ptr + 6) <= JOURNAL_KINDS;
}

/* Returns the rest of `s` from the first possible entry, judged by the low byte of its generation. */
static slice skip_to_generation(slice s, uint64_t generation)
{
    const uint8_t *found = s.len < ENTRY_HEAD ? NULL : memchr(s.ptr + 8, (uint8_t)generation, s.len - 8);
    return found == NULL ? SLICE_EMPTY : slice_from(s, (size_t)(found - 8 - s.ptr));
}

/* Valid entries after an invalid one belong to a torn group, or follow damage. They are not repeated. Three
 * kinds state what was durable before they were written, so they still cancel earlier entries. Otherwise an
 * old removal could hit the stream that has the name now, or old bytes a block that was rewritten. */
static int read_past_damage(struct journal *j, const struct leftover *l, slice s)
{
    const uint64_t generation = l->generation, invalid_at = l->bytes.len - s.len;
    uint8_t salt[SALT_SIZE];
    struct journal_entry e;
    int rc = 0;
    make_salt(salt, generation);
    const struct hash_key key = key_of(salt);
    while (rc == 0 && (s = skip_to_generation(s, generation)).len >= ENTRY_HEAD + STORE_SUM_SIZE) {
        size_t n = get_u64(s.ptr + 8) == generation ? read_entry(s, &key, generation, &e) : 0;
        j->torn |= n > 0;
        j->damaged |= n > 0 && (get_u32(s.ptr + 20) & OPENS_GROUP) != 0;
        j->damaged |= n > 0 && e.kind == JOURNAL_VOID && e.offset > invalid_at;
        if (n > 0 && (e.kind == JOURNAL_MKDIR || e.kind == JOURNAL_VOID))
            drop_claims(j, e.path, e.block);
        if (n > 0 && j->edit_count > 0 && (e.kind == JOURNAL_MKDIR || e.kind == JOURNAL_FORGET))
            rc = journal_append_edit(j, &(struct journal_entry){.kind = JOURNAL_FORGET, .path = e.path});
        s = slice_from(s, n > 0 ? n : 1);
    }
    return rc;
}

static int read_void(struct journal *j, const struct journal_entry *e)
{
    if (e->path.len > 0 || e->bytes.len < sizeof(uint64_t))
        return 0;
    const uint64_t number = get_u64(e->bytes.ptr);
    const slice path = slice_from(e->bytes, sizeof number);
    if (e->block == VOID_OLDEST && number > j->stale_below && number <= j->generation)
        j->stale_below = number;
    return e->block == VOID_BASIS && path.len > 0
               ? journal_append_edit(
                     j, &(struct journal_entry){.kind = JOURNAL_BASIS, .path = path, .offset = number})
               : 0;
}

static int read_entries(struct journal *j, size_t index, slice s, const struct hash_key *key)
{
    struct journal_entry e;
    size_t n, before = j->edit_count, whole = before;
    int rc = 0;
    for (; rc == 0 && (n = next_entry(&j->left[index], s, key, &e)) > 0; s = slice_from(s, n)) {
        if (e.kind == JOURNAL_VOID || e.kind == JOURNAL_REMOVE || e.kind == JOURNAL_MKDIR)
            drop_claims(j, e.path, e.block);
        rc = e.kind == JOURNAL_VOID    ? read_void(j, &e)
             : e.kind == JOURNAL_BYTES ? add_claim(j, index, &e)
                                       : journal_append_edit(j, &e);
        if (!e.continued)
            whole = j->edit_count;
    }
    j->torn |= whole < j->edit_count || has_remains(&j->left[index], j->left[index].bytes.len - s.len);
    j->edit_count = whole;
    j->left[index].has_edits = whole > before;
    return rc == 0 ? read_past_damage(j, &j->left[index], s) : rc;
}

static bool header_is_valid(const uint8_t *h, uint64_t generation)
{
    const struct hash_key key = key_of(h + 24);
    return memcmp(h, MAGIC, 8) == 0 && get_u64(h + 16) == generation &&
           hash64(&key, h, HEADER - STORE_SUM_SIZE) == get_u64(h + HEADER - STORE_SUM_SIZE);
}

/* Returns true if the header is valid, after correcting one wrong bit if need be. */
static bool check_header(uint8_t *h, uint64_t generation)
{
    bool valid = header_is_valid(h, generation);
    for (unsigned bit = 0; !valid && bit < 8 * HEADER; bit++) {
        h[bit / 8] ^= (uint8_t)(1u << bit % 8);
        valid = header_is_valid(h, generation);
        h[bit / 8] ^= valid ? 0 : (uint8_t)(1u << bit % 8);
    }
    return valid;
}

static int read_segment(struct journal *j, size_t index)
{
    struct leftover *l = &j->left[index];
    slice s = buf_view(&l->bytes);
    if (s.len < HEADER || !check_header(l->bytes.ptr, l->generation))
        return read_past_damage(j, l, s); /* An unfinished segment has no entries. */
    struct hash_key key = key_of(s.ptr + 24);
    if (get_u32(s.ptr + 8) > VERSION)
        return -EPROTONOSUPPORT;
    /* The header names the first generation of its process, which had repeated all earlier edits. */
    uint64_t first = l->generation - get_u32(s.ptr + 12);
    if (first != j->first)
        j->edit_count = 0;
    j->first = first;
    return read_entries(j, index, slice_from(s, HEADER), &key);
}

/* The zeros behind the last entry need no memory; its sum may end with some. */
static void forget_zeros(struct byte_buf *b)
{
    size_t len = b->len;
    while (len > 0 && b->ptr[len - 1] == 0)
        len--;
    if (b->len - len <= STORE_SUM_SIZE)
        return;
    b->len = len + STORE_SUM_SIZE;
    uint8_t *less = realloc(b->ptr, b->len);
    if (less == NULL)
        return;
    b->ptr = less;
    b->cap = b->len;
}

static int rising(const void *a, const void *b)
{
    uint64_t x = ((const struct leftover *)a)->generation, y = ((const struct leftover *)b)->generation;
    return (x > y) - (x < y);
}

/* Reads the entries of all segments that are not known to be stale. */
static int read_segments(struct journal *j)
{
    const uint64_t from = j->stale_below;
    int rc = 0;
    memset(j->buckets, 0, sizeof j->buckets);
    j->claim_count = j->edit_count = 0;
    j->damaged = j->torn = false;
    for (size_t i = 0; rc == 0 && i < j->left_count; i++) {
        struct leftover *l = &j->left[i];
        l->live = l->searches = 0;
        l->has_edits = false;
        j->generation = l->generation;
        rc = l->generation >= from ? read_segment(j, i) : 0;
    }
    return rc;
}

bool journal_has_stale(const struct journal *j)
{
    return j->left_count > 0 && j->left[0].generation != 0 && j->left[0].generation < j->stale_below;
}

static int load_leftovers(struct journal *j, const struct files_list *l)
{
    j->left = calloc(l->count + 1, sizeof j->left[0]);
    if (j->left == NULL)
        return -ENOMEM;
    for (size_t i = 0; i < l->count; i++) {
        char *end, path[DISK_PATH_MAX];
        if (l->is_dir[i] || strncmp(l->names[i], JOURNAL_PREFIX, strlen(JOURNAL_PREFIX)) != 0)
            continue;
        const char *number = l->names[i] + strlen(JOURNAL_PREFIX);
        uint64_t generation = strtoull(number, &end, 10);
        if (*end != 0 || generation == 0 || !path_as(j, generation, number[0] != '0', path))
            continue;
        struct leftover *x = &j->left[j->left_count++];
        x->generation = generation;
        x->old_name = number[0] != '0';
        enum store_rc rc = files_read(j->disk, path, SEGMENT_MAX, &x->bytes);
        if (rc != STORE_OK)
            return files_errno(rc);
        forget_zeros(&x->bytes);
    }
    qsort(j->left, j->left_count, sizeof j->left[0], rising);
    int rc = read_segments(j);
    return rc == 0 && journal_has_stale(j) ? read_segments(j) : rc;
}

static int remove_segment(struct journal *j, uint64_t generation, bool old_name)
{
    char path[DISK_PATH_MAX];
    path_as(j, generation, old_name, path);
    int rc = disk_unlink(j->disk, path);
    return rc < 0 && rc != -ENOENT ? rc : disk_sync_dir(j->disk, j->dir);
}

/* Remove leftover segments that nobody claims any more. From the oldest on, and each for good before the
 * next: a younger one may void what an older one holds. */
static int drop_leftovers(struct journal *j)
{
    for (size_t i = 0; i < j->left_count && j->left[i].live == 0; i++) {
        struct leftover *l = &j->left[i];
        int rc = l->generation == 0 ? 0 : remove_segment(j, l->generation, l->old_name);
        if (rc < 0)
            return rc;
        buf_free(&l->bytes);
        l->generation = 0;
    }
    return 0;
}

int journal_open(struct disk *d, const char *dir, uint64_t segment_bytes, struct journal **out)
{
    SCOPED_FILES names = {};
    struct journal *j = must_calloc(1, sizeof *j);
    j->disk = d;
    j->dir = must_strdup(dir);
    j->segment_bytes = segment_bytes;
    int rc = 0;
    enum store_rc listed = files_list_dir(d, dir, &names);
    if (listed == STORE_OK)
        rc = load_leftovers(j, &names);
    else if (listed != STORE_NOT_FOUND)
        rc = files_errno(listed);
    j->first = j->oldest = j->generation + 1;
    if (rc < 0) {
        journal_close(j, false);
        return rc;
    }
    *out = j;
    return 0;
}

void journal_continue_after(struct journal *j, uint64_t generation)
{
    if (generation > j->generation)
        j->generation = generation;
    j->first = j->oldest = j->generation + 1;
}

uint64_t journal_leftover_bytes(const struct journal *j)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < j->left_count; i++)
        bytes += j->left[i].bytes.len;
    return bytes;
}

int journal_copy_leftovers(const struct journal *j, const char *dir)
{
    char own[DISK_PATH_MAX], copy[DISK_PATH_MAX];
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < j->left_count; i++) {
        const struct leftover *l = &j->left[i];
        rc = path_as(j, l->generation, l->old_name, own) && files_path(copy, dir, strrchr(own, '/') + 1)
                 ? files_errno(files_write(j->disk, copy, buf_view(&l->bytes), dir))
                 : -ENAMETOOLONG;
    }
    return rc;
}

const struct journal_entry *journal_edits(const struct journal *j, size_t *count)
{
    *count = j->edit_count;
    return j->edits;
}

/* Returns true if a second read of the file gives the same bytes, so that none of them was misread. */
static bool reads_alike(struct disk *d, const char *path, slice bytes)
{
    uint8_t piece[8 * DISK_PAGE];
    struct disk_file *f;
    bool alike = true;
    if (disk_open(d, path, DISK_READ, &f) < 0)
        return false;
    for (size_t at = 0; alike && at < bytes.len; at += sizeof piece) {
        size_t len = bytes.len - at < sizeof piece ? bytes.len - at : sizeof piece;
        alike = disk_pread(f, piece, len, at) == (ssize_t)len && memcmp(piece, bytes.ptr + at, len) == 0;
    }
    disk_close(f);
    return alike;
}

/* Writes the copy from memory if it can, without the zeros that were written ahead. */
static enum store_rc renew_leftover(struct journal *j, const char *path, slice bytes)
{
    bool alike = reads_alike(j->disk, path, bytes);
    enum store_rc rc = alike ? files_write(j->disk, path, bytes, j->dir) : STORE_OK;
    return !alike || files_full(rc) ? files_renew_or_sync(j->disk, path, j->dir) : rc;
}

int journal_secure_edits(struct journal *j)
{
    char path[DISK_PATH_MAX];
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < j->left_count; i++) {
        if (j->left[i].has_edits && segment_path(j, j->left[i].generation, path))
            rc = files_errno(renew_leftover(j, path, buf_view(&j->left[i].bytes)));
    }
    return rc;
}

/* A crash in journal_secure_edits may have left a copy. One that stays only takes space. */
static void drop_copies(struct journal *j)
{
    char path[DISK_PATH_MAX], copy[DISK_PATH_MAX + sizeof ".tmp"];
    struct disk_stat there;
    for (size_t i = 0; i < j->left_count; i++) {
        segment_path(j, j->left[i].generation, path);
        snprintf(copy, sizeof copy, "%s.tmp", path);
        if (disk_stat(j->disk, copy, &there) == 0)
            (void)disk_unlink(j->disk, copy);
    }
}

static bool has_leftovers(const struct journal *j)
{
    for (size_t i = 0; i < j->left_count; i++) {
        if (j->left[i].generation != 0)
            return true;
    }
    return false;
}

static int carry_claims(struct journal *j);

int journal_replayed(struct journal *j)
{
    drop_copies(j);
    int rc = drop_leftovers(j);
    if (rc == 0 && j->has_skipped && has_leftovers(j) && (rc = journal_roll(j)) == 0)
        rc = carry_claims(j); /* The next start must not find the skipped claims. */
    j->may_repeat = j->edit_count > 0 && has_leftovers(j);
    for (size_t i = 0; j->oldest_kept == 0 && i < j->left_count; i++)
        j->oldest_kept = j->left[i].generation;
    free(j->edits);
    j->edits = NULL;
    j->edit_count = j->edit_cap = 0;
    return rc;
}

bool journal_was_damaged(const struct journal *j)
{
    return j->damaged;
}

bool journal_was_torn(const struct journal *j)
{
    return j->torn;
}

bool journal_follows_crash(const struct journal *j)
{
    return j->left_count > 0;
}

bool journal_may_repeat(const struct journal *j)
{
    return j->may_repeat;
}

/* Folders below the journal's own go without it, so that a directory that was moved, or is spelled otherwise,
 * still finds its bytes. */
static slice relative(const struct journal *j, slice path)
{
    size_t n = strlen(j->dir);
    bool below = path.len > n + 1 && memcmp(path.ptr, j->dir, n) == 0 && path.ptr[n] == '/';
    return below ? slice_from(path, n + 1) : path;
}

int journal_claims(struct journal *j, slice path, journal_claim_fn fn, void *ctx)
{
    int rc = 0;
    path = relative(j, path);
    struct claim *c = claim_from(j, bucket_of(j, path)->first, path);
    for (; rc == 0 && c != NULL; c = claim_from(j, c->next, path))
        rc = fn(ctx, &c->entry);
    return rc;
}

int journal_all_claims(struct journal *j, journal_claim_fn fn, void *ctx)
{
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < j->claim_count; i++)
        rc = j->claims[i].done ? 0 : fn(ctx, &j->claims[i].entry);
    return rc;
}

void journal_skip_claims(struct journal *j, slice path, uint64_t from_block)
{
    for (struct claim *c = claim_from(j, bucket_of(j, path)->first, path); c != NULL;
         c = claim_from(j, c->next, path)) {
        if (c->entry.block < from_block)
            continue;
        c->done = j->has_skipped = true;
        j->left[c->leftover].live--;
    }
}

bool journal_has_claims(struct journal *j, slice path)
{
    path = relative(j, path);
    return claim_from(j, bucket_of(j, path)->first, path) != NULL;
}

int journal_claimed(struct journal *j, slice path)
{
    drop_claims(j, relative(j, path), 0);
    return drop_leftovers(j);
}

/* ---- segments ---- */

static int note_result(struct journal *j, int rc)
{
    if (rc < 0)
        j->spoiled = j->generation;
    return rc;
}

static int write_header(struct journal *j)
{
    uint8_t *h = appender_room(&j->out, HEADER);
    if (h == NULL)
        return journal_flush(j);
    /* Eight bytes, no string: NOLINTNEXTLINE(bugprone-not-null-terminated-result) */
    memcpy(h, MAGIC, 8);
    put_u32(h + 8, VERSION);
    put_u32(h + 12, (uint32_t)(j->generation - j->first));
    put_u64(h + 16, j->generation);
    make_salt(h + 24, j->generation);
    j->key = key_of(h + 24);
    put_u64(h + HEADER - STORE_SUM_SIZE, hash64(&j->key, h, HEADER - STORE_SUM_SIZE));
    return journal_flush(j);
}

int journal_roll(struct journal *j)
{
    char path[DISK_PATH_MAX], old[DISK_PATH_MAX];
    if (j->file != NULL)
        disk_close(j->file);
    j->file = NULL;
    /* Keep the buffer, or a busy journal would have to grow it again in each journal segment. */
    appender_reset_for_new_file(&j->out, GROUPS_KEPT * j->usual_group);
    j->generation++;
    j->told_oldest = 0;
    if (!segment_path(j, j->generation, path))
        return -ENAMETOOLONG;
    struct disk_stat there = {0};
    int rc = 0;
    if (j->has_spare && files_path(old, j->dir, SPARE))
        rc = disk_rename(j->disk, old, path);
    j->has_spare = false;
    if (rc == 0 && disk_stat(j->disk, j->dir, &there) == -ENOENT)
        rc = files_errno(files_make_dirs(j->disk, j->dir, false));
    if (rc == 0 || rc == -ENOENT)
        rc = disk_open(j->disk, path, DISK_WRITE | DISK_CREATE | DISK_DIRECT, &j->file);
    if (rc < 0)
        j->file = NULL;
    if (rc == 0)
        rc = write_header(j);
    if (rc == 0)
        rc = disk_file_stat(j->file, &there);
    if (rc == 0)
        rc = disk_sync_dir(j->disk, j->dir);
    j->end = there.size;
    j->is_open_ended = false;
    j->may_repeat &= rc < 0;
    if (rc < 0 && j->file != NULL) {
        disk_close(j->file);
        j->file = NULL;
    }
    return rc;
}

/* What lies before it is written. */
static uint64_t grown_to(const struct journal *j)
{
    return disk_whole_pages(j->end > j->out.size ? j->end : j->out.size);
}

/* The space ahead follows the entries, so a quiet server keeps a small journal. For large groups the zeros
 * would take longer than the fsyncs of the file's size, which they save. */
bool journal_can_grow(const struct journal *j)
{
    uint64_t wanted = j->out.size + (j->out.size < AHEAD_MAX ? j->out.size : AHEAD_MAX);
    return j->file != NULL && grown_to(j) < j->segment_bytes && j->out.size > DISK_PAGE &&
           grown_to(j) < wanted && j->usual_group <= SMALL_GROUP;
}

int journal_grow(struct journal *j)
{
    static alignas(DISK_PAGE) const uint8_t zeros[DISK_PAGE];
    struct iovec piece[PIECE];
    uint64_t from = grown_to(j);
    if (!journal_can_grow(j))
        return 0;
    int count = 0;
    for (uint64_t at = from; at < j->segment_bytes && count < PIECE; at += sizeof zeros)
        piece[count++] = (struct iovec){.iov_base = (void *)(uintptr_t)zeros, .iov_len = sizeof zeros};
    int rc = note_result(j, disk_pwritev_synced(j->file, piece, count, from));
    if (rc < 0)
        return rc;
    j->end = from + (uint64_t)count * sizeof zeros;
    return 1;
}

/* Claims that nobody has taken yet go into the present segment, and their files go: younger segments, which
 * say what of them is settled, are going to be retired. */
static int carry_claims(struct journal *j)
{
    bool any = false;
    for (size_t i = 0; i < j->claim_count; i++) {
        struct journal_entry *e = &j->claims[i].entry;
        if (j->claims[i].done)
            continue;
        any = true;
        journal_add(j, e);
    }
    int rc = any ? journal_flush(j) : 0;
    if (rc < 0)
        return rc;
    j->held = any ? j->generation : 0;
    for (size_t i = 0; rc == 0 && i < j->left_count; i++) {
        if (j->left[i].generation == 0)
            continue;
        rc = remove_segment(j, j->left[i].generation, j->left[i].old_name);
        j->left[i].generation = rc == 0 ? 0 : j->left[i].generation;
    }
    return rc;
}

/* A retired segment may not come back after a crash, and never without those behind it: its entries are older
 * than what the blocks have become. */
int journal_retire(struct journal *j, uint64_t generation, bool reuses)
{
    for (; j->oldest <= generation && j->oldest < j->generation; j->oldest++) {
        char path[DISK_PATH_MAX], spare[DISK_PATH_MAX];
        int rc = has_leftovers(j) || j->held == j->oldest ? carry_claims(j) : 0;
        if (rc < 0)
            return rc;
        segment_path(j, j->oldest, path);
        files_path(spare, j->dir, SPARE);
        bool keep = reuses && !j->has_spare && j->oldest > j->spoiled;
        rc = keep ? disk_rename(j->disk, path, spare) : disk_unlink(j->disk, path);
        j->has_spare |= keep && rc == 0;
        if (rc == 0 || rc == -ENOENT)
            rc = disk_sync_dir(j->disk, j->dir);
        if (rc < 0)
            return rc;
    }
    return 0;
}

int journal_end_reuse(struct journal *j)
{
    char spare[DISK_PATH_MAX];
    j->spoiled = j->generation;
    j->has_spare = false;
    int rc = files_path(spare, j->dir, SPARE) ? disk_unlink(j->disk, spare) : -ENAMETOOLONG;
    return rc == -ENOENT ? 0 : rc;
}

/* ---- entries ---- */

static void add_entry(struct journal *j, const struct journal_entry *e)
{
    slice path = relative(j, e->path);
    size_t summed = ENTRY_HEAD + path.len + e->bytes.len;
    uint32_t flags = (e->continued ? CONTINUED : 0) | (journal_group_size(j) == 0 ? OPENS_GROUP : 0);
    uint8_t *p = appender_room(&j->out, summed + STORE_SUM_SIZE);
    if (p == NULL)
        return;
    put_u32(p, (uint32_t)(summed + STORE_SUM_SIZE));
    put_u16(p + 4, (uint16_t)path.len);
    put_u16(p + 6, (uint16_t)(e->kind + 1));
    put_u64(p + 8, j->generation);
    put_u32(p + 16, e->block);
    put_u32(p + 20, flags);
    put_u64(p + 24, e->offset);
    memcpy(p + ENTRY_HEAD, slice_ptr(path), path.len);
    memcpy(p + ENTRY_HEAD + path.len, slice_ptr(e->bytes), e->bytes.len);
    put_u64(p + summed, hash64(&j->key, p, summed));
}

static void add_void(struct journal *j, uint32_t meaning, uint64_t number, slice path)
{
    uint8_t bytes[sizeof number + DISK_PATH_MAX];
    assert(path.len <= DISK_PATH_MAX);
    put_u64(bytes, number);
    memcpy(bytes + sizeof number, slice_ptr(path), path.len);
    add_entry(j, &(struct journal_entry){.kind = JOURNAL_VOID,
                                         .block = meaning,
                                         .bytes = slice_make(bytes, sizeof number + path.len),
                                         .continued = meaning == VOID_BASIS});
}

void journal_add(struct journal *j, const struct journal_entry *e)
{
    if (e->kind == JOURNAL_BASIS)
        add_void(j, VOID_BASIS, e->offset, relative(j, e->path));
    else
        add_entry(j, e);
}

/* The leftovers belong to other threads until their claims are taken, so the entry goes by the oldest that
 * the start has kept. They are gone after the first segment has retired. */
void journal_add_oldest(struct journal *j)
{
    uint64_t oldest = j->oldest == j->first && j->oldest_kept != 0 ? j->oldest_kept : j->oldest;
    if (oldest != j->told_oldest)
        add_void(j, VOID_OLDEST, oldest, SLICE_EMPTY);
    j->told_oldest = oldest;
}

size_t journal_group_size(const struct journal *j)
{
    return j->out.gathered;
}

int journal_flush(struct journal *j)
{
    j->usual_group = (7 * j->usual_group + journal_group_size(j)) / 8;
    j->is_open_ended |= journal_group_size(j) > 0;
    return note_result(j, appender_flush(&j->out, j->file));
}

/* Two void entries without a path cancel nothing. The first fills the page, so that the second survives the
 * loss of the group's last one. */
int journal_confirm(struct journal *j)
{
    static const uint8_t zeros[DISK_PAGE];
    if (!j->is_open_ended || j->file == NULL)
        return 0;
    const uint64_t durable = j->out.size, filled = durable + ENTRY_HEAD + STORE_SUM_SIZE;
    journal_add(
        j, &(struct journal_entry){.kind = JOURNAL_VOID,
                                   .bytes = slice_make(zeros, (size_t)(disk_whole_pages(filled) - filled))});
    journal_add(j, &(struct journal_entry){.kind = JOURNAL_VOID, .offset = durable});
    int rc = journal_flush(j);
    j->is_open_ended = false;
    return rc;
}

void journal_set_memory_budget(struct journal *j, struct memory_budget *memory)
{
    assert(j->out.cap == 0);
    j->out.memory = memory;
}

void journal_shrink_write_buffer(struct journal *j)
{
    appender_shrink(&j->out);
}

uint64_t journal_generation(const struct journal *j)
{
    return j->generation;
}

uint64_t journal_size(const struct journal *j)
{
    return j->out.size;
}

bool journal_is_full(const struct journal *j)
{
    return j->file == NULL || j->out.size >= j->segment_bytes;
}

/* All is in the blocks but claims that nobody has taken: these get a segment of their own, the others go. */
static int remove_segments(struct journal *j)
{
    char path[DISK_PATH_MAX];
    uint64_t last = j->generation;
    bool keep = false;
    for (size_t i = 0; i < j->claim_count; i++)
        keep |= !j->claims[i].done;
    int rc = keep ? journal_roll(j) : 0;
    if (rc == 0)
        rc = carry_claims(j);
    for (uint64_t g = j->oldest; rc == 0 && g <= last; g++)
        rc = remove_segment(j, g, false);
    files_path(path, j->dir, SPARE);
    (void)disk_unlink(j->disk, path); /* A leftover file is harmless. */
    return rc;
}

int journal_close(struct journal *j, bool clean)
{
    bool used = j->file != NULL || j->left_count > 0;
    int rc = clean && used ? remove_segments(j) : 0;
    if (j->file != NULL)
        disk_close(j->file);
    for (size_t i = 0; i < j->left_count; i++)
        buf_free(&j->left[i].bytes);
    appender_free(&j->out);
    free(j->left);
    free(j->claims);
    free(j->edits);
    free(j->dir);
    free(j);
    return rc;
}
