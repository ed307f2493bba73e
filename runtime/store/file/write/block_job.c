#include "store/file/write/write.h"

#include "base/descriptors.h"

#include "base/env.h"
#include "base/must.h"

#include <assert.h>

/* Small blocks are left to jobs only while all blocks exceed twice the size of the messages by at most this
 * many bytes. */
#define GARBAGE_MAX (UINT64_C(64) << 20)

/* ---- the job ---- */

/* Returns true if the content is not empty and all its records are intact. Raises *last to the highest
 * sequence of a record. */
static bool is_intact(struct byte_buf *plain, const struct hash_key *hash, uint64_t *last)
{
    struct record r;
    size_t at = 0;
    while (at < plain->len && record_decode(plain->ptr + at, plain->len - at, hash, &r) == RECORD_GOOD) {
        *last = r.seq > *last ? r.seq : *last;
        at += r.size;
    }
    return at > 0 && at == plain->len;
}

enum store_rc block_job_read(struct block_job *j, struct byte_buf *plain)
{
    enum store_rc rc = block_file_plain(&j->file, plain);
    j->learned.raw = plain->len;
    return rc == STORE_OK && !is_intact(plain, &j->learned.hash, &j->last) ? STORE_CORRUPT : rc;
}

void block_job_stage(struct block_job *j, slice content)
{
    SCOPED_BUF cipher = {0};
    bool ready = j->staged != NULL;
    if (ready && j->new_key_size > 0) {
        buf_slice(&cipher, content);
        ready = !cipher.failed && crypt_block(&j->new_key, 0, cipher.ptr, cipher.ptr, cipher.len);
        content = buf_view(&cipher);
    }
    j->is_staged =
        ready && disk_pwrite(j->staged, content.ptr, content.len, 0) >= 0 && disk_sync(j->staged) == 0;
}

static void run_block_job(void *ctx)
{
    struct block_job *j = ctx;
    j->rc = j->ops->work(j);
}

/* ---- the queues ---- */

static void job_free(struct block_job *j)
{
    j->ops->free(j);
    if (j->staged != NULL)
        disk_close(j->staged);
    free(j->file.piece);
    places_forget(&j->learned);
    seqset_free(&j->learned.deleted);
    crypt_forget(&j->key);
    crypt_forget(&j->new_key);
    free(j);
}

static struct block_job **queue_of(const struct block_job *j)
{
    return &j->fs->host.cache->jobs[j->ops->kind];
}

static bool is_in_queue(const struct block_job *j)
{
    return j->state == BLOCK_JOB_QUEUED || j->state == BLOCK_JOB_RUNNING;
}

static void dequeue(struct block_job *j)
{
    struct block_job **at = queue_of(j);
    while (*at != j)
        at = &(*at)->next;
    *at = j->next;
}

static void on_done(void *ctx);

/* Starts the first job of a queue unless it runs. Without a free thread, the next maintenance tries again.
 * Compression can wait for an idle processor, but compaction has to keep up with the writers. */
static void run_first(struct block_job **queue)
{
    struct block_job *j = *queue;
    if (j == NULL || j->state != BLOCK_JOB_QUEUED)
        return;
    bool can_wait = j->ops->kind == BLOCK_JOB_COMPRESS;
    const struct env_job job = {.work = run_block_job,
                                .done = on_done,
                                .ctx = j,
                                .waits = can_wait,
                                .yields = can_wait,
                                .disk = !can_wait};
    j->rc = STORE_IO; /* This result stays if the job never runs. */
    if (env_job(j->fs->loop, &job) == 0)
        j->state = BLOCK_JOB_RUNNING;
}

static void request_maintenance(struct file_store *fs)
{
    fs->maintain_left += fs->maintain_left == 0;
    fs->compact_left += fs->compact_left == 0;
    if (fs->hooks.ready != NULL)
        fs->hooks.ready(fs->hooks.ctx);
}

static void on_done(void *ctx)
{
    struct block_job *j = ctx;
    struct file_store *fs = j->fs;
    if (fs == NULL) {
        job_free(j);
        return;
    }
    if (j->rc == STORE_OK && j->block != NULL && j->ops->again != NULL && j->ops->again(j)) {
        j->state = BLOCK_JOB_QUEUED; /* it stays the first of its queue */
        run_first(queue_of(j));
        return;
    }
    dequeue(j);
    j->state = BLOCK_JOB_FINISHED;
    run_first(queue_of(j));
    request_maintenance(fs);
}

/* ---- on the store's thread ---- */

bool block_jobs_possible(const struct file_store *fs)
{
    return fs->loop != NULL && fs->cut_count == 0;
}

bool block_jobs_cover_small_blocks(const struct file_store *fs)
{
    uint64_t bytes = 0;
    if (!block_jobs_possible(fs) || storage_is_inline(fs->host.port))
        return false;
    for (size_t i = 0; i < fs->block_count; i++)
        bytes += fs->blocks[i]->raw;
    return bytes <= 2 * fs->byte_count + GARBAGE_MAX;
}

enum store_rc block_job_start(struct block *b, const struct block_job_ops *ops)
{
    struct file_store *fs = b->fs;
    assert(fs->jobs[ops->kind] == NULL && !is_last(b));
    enum store_rc rc = block_load_key(b);
    if (rc != STORE_OK)
        return rc;
    struct block_job *j = must_calloc(1, ops->size);
    j->ops = ops;
    j->fs = fs;
    j->block = b;
    j->key = b->key;
    j->learned.hash = b->hash;
    block_path(b, ".blk", j->path);
    j->file = (struct block_file){.disk = fs->host.disk,
                                  .path = j->path,
                                  .limit = UINT64_MAX,
                                  .key = fs->encrypted && !b->plain_file ? &j->key : NULL};
    if (ops->kind == BLOCK_JOB_COMPRESS)
        block_job_open_staged(j);
    if (ops->prepare != NULL)
        ops->prepare(j);
    if (fs->loop == NULL) {
        run_block_job(j);
        j->state = BLOCK_JOB_FINISHED;
        fs->jobs[ops->kind] = j;
        return block_job_continue(fs, ops->kind);
    }
    struct block_job **end = queue_of(j);
    while (*end != NULL)
        end = &(*end)->next;
    *end = fs->jobs[ops->kind] = j;
    run_first(queue_of(j));
    return STORE_OK;
}

/* Makes a new key for the staged file, because one keystream must not cover two contents. Returns false for a
 * block that was written under another configuration, which the owner converts itself. */
static bool make_new_key(struct block_job *j)
{
    char context[512];
    const struct file_store *fs = j->fs;
    const struct block *b = j->block;
    slice ctx = slice_make(context, block_key_context(b, context, sizeof context));
    if (b->plain_file || b->rekey || b->key_waits ||
        !keyring_make(&fs->keys, ctx, fs->host.random, fs->host.random_ctx, &j->new_key, j->new_key_file))
        return false;
    j->new_key_size = crypt_key_file_size(j->new_key.cipher);
    return true;
}

void block_job_open_staged(struct block_job *j)
{
    struct file_store *fs = j->fs;
    struct disk_file *file;
    char path[DISK_PATH_MAX];
    if (fs->encrypted && !(block_jobs_cover_small_blocks(fs) && make_new_key(j)))
        return;
    block_path(j->block, ".new", path);
    if (disk_open_lasting(fs->host.disk, path, DISK_WRITE | DISK_CREATE | DISK_EXCL, &file) < 0)
        return;
    j->staged = file;
    memcpy(j->staged_path, path, sizeof path);
}

static bool removals_are_synced(const struct block_job *j)
{
    return (j->fs->sync == STORE_SYNC_ALWAYS ? j->fs->durable : j->fs->upkeep.synced) >= j->mark;
}

/* Returns true if the job's new file is written, and no write, sync, unlink or erase that must precede the
 * replacement of the block's file is pending. */
static bool is_replaceable(const struct block_job *j)
{
    const struct file_store *fs = j->fs;
    const struct block *b = j->block;
    return j->is_staged && fs->unlink_count + fs->commit.unlink_count == 0 && fs->failed == STORE_OK &&
           removals_are_synced(j) && !fs->upkeep.out && b->durable == b->raw && !b->in_journal &&
           !b->needs_sync && !b->new_name && !block_awaits_erase(b) && inventory_has_released(b, j->last) &&
           !(fs->commit.out && fs->commit.block == b);
}

bool block_job_can_swap(const struct block_job *j)
{
    return is_replaceable(j) && (j->new_key_size == 0 || j->key_is_staged);
}

bool block_job_is_pending(const struct file_store *fs, enum block_job_kind kind)
{
    return fs->jobs[kind] != NULL && fs->jobs[kind]->state != BLOCK_JOB_FINISHED;
}

static void job_end(struct block_job *j)
{
    j->fs->jobs[j->ops->kind] = NULL;
    if (j->staged_path[0] != '\0') /* If the unlink fails, the next start removes the file. */
        (void)disk_unlink(j->fs->host.disk, j->staged_path);
    if (is_in_queue(j))
        dequeue(j);
    j->fs = NULL;
    if (j->state != BLOCK_JOB_RUNNING)
        job_free(j);
}

/* Marks the block as about to shrink, so that the inventory stops requiring the file's present size. This
 * waits until the removals are synced, because until then a crash could bring the removed messages back. */
static void mark_block_as_shrinking(const struct block_job *j)
{
    j->block->shrinks = removals_are_synced(j);
    j->block->staged_last = j->last;
}

/* Starts the commits and syncs that are still needed before the job's new file may replace the block's file
 * (block_job_can_swap). A failure may reload the store, which clears j->block. */
static enum store_rc prepare_swap(struct block_job *j)
{
    struct file_store *fs = j->fs;
    enum store_rc rc = j->mark == UINT64_MAX ? fs_record_removals(fs) : STORE_OK;
    if (rc != STORE_OK)
        return rc;
    if (j->mark == UINT64_MAX)
        j->mark = fs->written;
    mark_block_as_shrinking(j);
    if (j->ops->kind == BLOCK_JOB_COMPACT)
        fs_drop_index(fs);
    if (block_job_can_swap(j))
        return STORE_OK;
    fs->upkeep.sync_wanted |= fs->sync != STORE_SYNC_ALWAYS && !fs->upkeep.out && !removals_are_synced(j);
    if (!removals_are_synced(j) || fs->unlink_count > 0)
        rc = fs_commit(&fs->base);
    if (rc != STORE_OK || j->block == NULL || fs->upkeep.out || fs->commit.block == j->block)
        return rc;
    mark_block_as_shrinking(j); /* The commit may have found nothing to sync. */
    rc = fs->unlink_count == 0 ? inventory_release(fs) : STORE_OK; /* The queued unlinks must come first. */
    if (rc != STORE_OK || fs->upkeep.out)
        return rc;
    if (!is_replaceable(j) || block_job_can_swap(j))
        return upkeep_settle_block(j->block);
    upkeep_stage_key(j->block, slice_make(j->new_key_file, j->new_key_size));
    /* The flag can be set before the write has finished, because a failed write reloads the store. */
    j->key_is_staged = true;
    return STORE_OK;
}

/* Lets the inventory record a block's present size again if the block's job has ended without replacing the
 * file. */
static void clear_stale_shrink_flags(struct file_store *fs)
{
    for (size_t i = 0; i < fs->block_count; i++) {
        struct block *b = fs->blocks[i];
        bool has_job = false;
        for (size_t kind = 0; b->shrinks && kind < BLOCK_JOB_KINDS; kind++)
            has_job |= fs->jobs[kind] != NULL && fs->jobs[kind]->block == b;
        fs->inventory.due |= b->shrinks && !has_job;
        b->shrinks = has_job;
    }
}

void block_jobs_wake(struct file_store *fs)
{
    for (size_t kind = 0; kind < BLOCK_JOB_KINDS; kind++) {
        if (fs->jobs[kind] != NULL && fs->jobs[kind]->state == BLOCK_JOB_SETTLING) {
            fs->jobs[kind]->state = BLOCK_JOB_FINISHED;
            request_maintenance(fs);
        }
    }
}

enum store_rc block_job_continue(struct file_store *fs, enum block_job_kind kind)
{
    struct block_job *j = fs->jobs[kind];
    if (j == NULL)
        return STORE_OK;
    if (is_in_queue(j)) {
        run_first(queue_of(j));
        return STORE_OK;
    }
    bool settles =
        j->block != NULL && !is_last(j->block) && j->is_staged && block_jobs_cover_small_blocks(fs);
    enum store_rc rc = settles ? prepare_swap(j) : STORE_OK;
    if (rc == STORE_OK && settles && j->block != NULL && !block_job_can_swap(j) && fs_is_busy(fs)) {
        j->state = BLOCK_JOB_SETTLING;
        return STORE_OK;
    }
    if (rc == STORE_OK && j->block != NULL)
        rc = j->ops->apply(j);
    bool was_staged = j->is_staged;
    job_end(j);
    if (was_staged)
        clear_stale_shrink_flags(fs);
    return rc;
}

void block_jobs_end(struct file_store *fs)
{
    for (size_t kind = 0; kind < BLOCK_JOB_KINDS; kind++) {
        if (fs->jobs[kind] != NULL)
            job_end(fs->jobs[kind]);
    }
}
