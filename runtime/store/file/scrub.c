/* The background check of block files, one block at a time (store/repair.h).
 *
 * A job of the pool reads the file, bypassing the block cache, and verifies every record. It has its own copy
 * of all that it needs. Its result is only a suspicion, because the block may have been rewritten meanwhile:
 * the owner then reads the block itself, which repairs single bits and reports the rest (load.c). */
#include "store/file/fs_private.h"

#include "base/env.h"
#include "base/must.h"

struct scrub {
    struct file_store *fs; /* NULL if the store has been freed meanwhile. */
    uint32_t number;
    uint64_t through; /* the file had all messages up to this sequence when the job began */
    char path[DISK_PATH_MAX];
    struct crypt_key key;
    struct hash_key hash;
    struct block_file file;
    enum store_rc rc;
    struct seqset found;
};

/* [a thread of the pool] */
static void check_file(void *ctx)
{
    struct scrub *s = ctx;
    SCOPED_BUF plain = {0};
    struct record r = {0};
    s->rc = block_file_plain(&s->file, &plain);
    for (size_t at = 0; s->rc == STORE_OK && at < plain.len; at += r.size) {
        if (record_decode(plain.ptr + at, plain.len - at, &s->hash, &r) != RECORD_GOOD)
            s->rc = STORE_CORRUPT;
        else if (r.kind == RECORD_MESSAGE)
            seqset_insert(&s->found, r.seq);
    }
}

/* Returns the first block with a number above `number` that has bytes on the disk, or NULL. */
static struct block *block_after(const struct file_store *fs, uint32_t number)
{
    size_t lo = 0, hi = fs->block_count;
    while (lo < hi) {
        size_t mid = lo + (hi - lo) / 2;
        if (fs->blocks[mid]->index <= number)
            lo = mid + 1;
        else
            hi = mid;
    }
    while (lo < fs->block_count && fs->blocks[lo]->durable == 0)
        lo++;
    return lo < fs->block_count ? fs->blocks[lo] : NULL;
}

static struct block *block_of_scrub(const struct scrub *s)
{
    struct block *b = block_after(s->fs, s->number - 1);
    return b != NULL && b->index == s->number ? b : NULL;
}

static bool found_all_live_messages(const struct scrub *s, const struct block *b)
{
    uint64_t first, last;
    for (uint64_t from = b->first; block_find_live_range(b, from, &first, &last) && first <= s->through;
         from = last + 1) {
        if (seqset_next_gap(&s->found, first) <= (last < s->through ? last : s->through))
            return false;
    }
    return true;
}

static void recheck_block(const struct scrub *s)
{
    BLOCKING_EXEMPT(SYNC_FOR_REPAIR);
    struct file_store *fs = s->fs;
    struct image *m;
    struct block *b = fs->failed == STORE_OK && fs_settle(fs) == STORE_OK ? block_of_scrub(s) : NULL;
    if (b == NULL)
        return; /* The next pass checks the block again. */
    if (b->image != NULL)
        image_free(fs->host.cache, b->image);
    places_forget(b);
    enum store_rc rc = block_load(b, &m);
    if (rc != STORE_OK)
        fs_log(fs, 3, "Block %u could not be checked: %s", b->index, files_rc_text(rc));
    else if (b->damaged)
        fs_repair_note_lost(fs, 0);
}

static void scrub_free(struct scrub *s)
{
    free(s->file.piece);
    seqset_free(&s->found);
    crypt_forget(&s->key);
    free(s);
}

static void on_checked(void *ctx)
{
    struct scrub *s = ctx;
    if (s->fs != NULL) {
        const struct block *b = block_of_scrub(s);
        s->fs->repair.scrub = NULL;
        if (b != NULL && s->rc != STORE_NO_MEMORY && (s->rc != STORE_OK || !found_all_live_messages(s, b)))
            recheck_block(s);
    }
    scrub_free(s);
}

void fs_scrub_forget(struct file_store *fs)
{
    if (fs->repair.scrub != NULL)
        fs->repair.scrub->fs = NULL;
}

uint64_t store_scrub_size(struct store *store)
{
    const struct file_store *fs = fs_of(store);
    const struct block *b = block_after(fs, fs->repair.scrubbed);
    return b != NULL ? b->durable : 0;
}

bool store_scrub_next(struct store *store)
{
    struct file_store *fs = fs_of(store);
    if (fs->repair.scrub != NULL)
        return true;
    struct block *b = fs->loop != NULL ? block_after(fs, fs->repair.scrubbed) : NULL;
    struct scrub *s = b != NULL ? must_calloc(1, sizeof *s) : NULL;
    fs->repair.scrubbed = s != NULL ? b->index : 0;
    if (s == NULL)
        return false;
    bool encrypted = block_load_key(b) == STORE_OK && fs->encrypted && !b->plain_file;
    s->fs = fs;
    s->number = b->index;
    s->through = fs->durable_seq;
    s->key = b->key;
    s->hash = b->hash;
    s->rc = STORE_NO_MEMORY; /* This result stays if the job never runs. */
    block_path(b, ".blk", s->path);
    s->file = (struct block_file){.disk = fs->host.disk,
                                  .path = s->path,
                                  .limit = is_last(b) || b->durable < b->raw ? b->durable : UINT64_MAX,
                                  .key = encrypted ? &s->key : NULL};
    const struct env_job job = {.work = check_file, .done = on_checked, .ctx = s, .disk = true};
    if (env_job(fs->loop, &job) == 0)
        fs->repair.scrub = s;
    else
        scrub_free(s); /* the pool is busy; the next pass checks this block */
    if (block_after(fs, fs->repair.scrubbed) != NULL)
        return true;
    fs->repair.scrubbed = 0;
    return false;
}
