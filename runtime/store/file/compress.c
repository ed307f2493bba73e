/* Compresses a large block in a job, so that the store's owner keeps serving its other streams.
 *
 * The job reads the block's file, verifies every record and encodes the content in memory. It writes nothing,
 * so it cannot disturb recovery or a store that was deleted meanwhile. The owner then replaces the file as
 * rewrite.c does. If the block has changed meanwhile, the owner discards the result (compression_forget).
 *
 * A store has at most one compression. The stores that share a cache queue theirs there and run one at a
 * time, which bounds the threads and the memory. */
#include "store/file/fs_private.h"

#include "base/env.h"

#include <assert.h>

#define INLINE_MAX (256u << 10) /* bytes that the owner compresses itself, in about a millisecond */

enum compression_state { COMPRESSION_QUEUED, COMPRESSION_RUNNING, COMPRESSION_FINISHED };

struct compression {
    struct compression *next; /* in the cache's queue, until it has finished */
    struct file_store *fs;    /* NULL: the store is closed */
    struct block *block;      /* NULL: the block has changed or is gone */
    enum compression_state state;

    /* The job owns the rest while it runs. */
    char path[DISK_PATH_MAX];
    struct crypt_key key;
    struct block_file file;
    enum store_rc rc;
    struct block learned;   /* the hash key, and afterwards the places and the plain size */
    struct byte_buf sealed; /* the new content, not encrypted; empty if the file is compressed already */
};

/* ---- the job ---- */

static bool is_intact(struct byte_buf *plain, const struct hash_key *hash)
{
    struct record r;
    size_t at = 0;
    while (at < plain->len && record_decode(plain->ptr + at, plain->len - at, hash, &r) == RECORD_GOOD)
        at += r.size;
    return at > 0 && at == plain->len;
}

static void work(void *ctx)
{
    struct compression *c = ctx;
    struct byte_buf plain = {0};
    c->rc = block_file_plain(&c->file, &plain);
    c->learned.raw = plain.len;
    if (c->rc == STORE_OK && !is_intact(&plain, &c->learned.hash))
        c->rc = STORE_CORRUPT;
    if (c->rc == STORE_OK && !c->file.compressed)
        c->rc = envelope_seal(buf_view(&plain), &c->sealed);
    if (c->rc == STORE_OK && !c->file.compressed) {
        struct places *p = &c->learned.places;
        places_learn(&c->learned, buf_view(&plain));
        p->piece = envelope_pieces(buf_view(&c->sealed), &p->piece_count);
    }
    buf_free(&plain);
}

/* ---- the queue ---- */

static void compression_free(struct compression *c)
{
    free(c->file.piece);
    places_forget(&c->learned);
    buf_free(&c->sealed);
    crypt_forget(&c->key);
    free(c);
}

static void dequeue(struct compression *c)
{
    struct compression **at = &c->fs->host.cache->compressions;
    while (*at != c)
        at = &(*at)->next;
    *at = c->next;
}

static void on_done(void *ctx);

/* Starts the first compression unless it runs. Without a free thread, the next maintenance tries again. */
static void run_first(struct store_cache *cache)
{
    struct compression *c = cache->compressions;
    const struct env_job job = {.work = work, .done = on_done, .ctx = c, .waits = true, .yields = true};
    if (c != NULL && c->state == COMPRESSION_QUEUED && env_job(c->fs->loop, &job) == 0)
        c->state = COMPRESSION_RUNNING;
}

static void on_done(void *ctx)
{
    struct compression *c = ctx;
    struct file_store *fs = c->fs;
    if (fs == NULL) {
        compression_free(c);
        return;
    }
    dequeue(c);
    c->state = COMPRESSION_FINISHED;
    run_first(fs->host.cache);
    if (fs->maintain_left == 0)
        fs->maintain_left = 1;
    if (fs->hooks.ready != NULL)
        fs->hooks.ready(fs->hooks.ctx);
}

/* ---- the owner ---- */

bool compression_needs_job(const struct file_store *fs, uint64_t size)
{
    return fs->compress && fs->loop != NULL && fs->cut_count == 0 && size > INLINE_MAX;
}

enum store_rc compression_start(struct block *b)
{
    struct file_store *fs = b->fs;
    assert(fs->compression == NULL && !is_last(b));
    enum store_rc rc = block_load_key(b);
    struct compression *c = rc == STORE_OK ? calloc(1, sizeof *c) : NULL;
    if (c == NULL)
        return rc != STORE_OK ? rc : STORE_NO_MEMORY;
    c->fs = fs;
    c->block = b;
    c->key = b->key;
    c->learned.hash = b->hash;
    c->rc = STORE_IO; /* until the job has run */
    block_path(b, ".blk", c->path);
    c->file = (struct block_file){.disk = fs->host.disk,
                                  .path = c->path,
                                  .limit = UINT64_MAX,
                                  .key = fs->encrypted && !b->plain_file ? &c->key : NULL};
    struct compression **end = &fs->host.cache->compressions;
    while (*end != NULL)
        end = &(*end)->next;
    *end = fs->compression = c;
    run_first(fs->host.cache);
    return STORE_OK;
}

bool compression_is_pending(const struct file_store *fs)
{
    return fs->compression != NULL && fs->compression->state != COMPRESSION_FINISHED;
}

static enum store_rc apply(struct compression *c)
{
    if (c->rc == STORE_OK && c->file.compressed) {
        block_found_compressed(c->block, c->learned.raw, c->file.size);
        return STORE_OK;
    }
    enum store_rc rc = fs_record_removals(c->fs);
    if (rc == STORE_OK)
        rc = fs_settle(c->fs);
    struct block *b = c->block; /* a reload after a failure has freed it */
    if (rc != STORE_OK || b == NULL)
        return rc;
    if (c->rc != STORE_OK || c->learned.raw != b->raw)
        return block_compress(b); /* reads the block again, and repairs or reports the damage */
    c->block = NULL;              /* this rewrite is no reason for another round */
    return block_take_compressed(b, &c->sealed, &c->learned.places);
}

enum store_rc compression_continue(struct file_store *fs)
{
    struct compression *c = fs->compression;
    if (c == NULL)
        return STORE_OK;
    if (c->state != COMPRESSION_FINISHED) {
        run_first(fs->host.cache);
        return STORE_OK;
    }
    enum store_rc rc = c->block != NULL ? apply(c) : STORE_OK;
    compression_end(fs);
    return rc;
}

void compression_forget(const struct block *b)
{
    struct compression *c = b->fs != NULL ? b->fs->compression : NULL;
    if (c == NULL || c->block != b)
        return;
    c->block = NULL;
    b->fs->maintain_left = b->fs->block_count; /* the block may still need compression */
}

void compression_end(struct file_store *fs)
{
    struct compression *c = fs->compression;
    if (c == NULL)
        return;
    fs->compression = NULL;
    if (c->state != COMPRESSION_FINISHED)
        dequeue(c);
    c->fs = NULL;
    if (c->state != COMPRESSION_RUNNING)
        compression_free(c);
}
