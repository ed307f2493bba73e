#include "store/file/block_job.h"

#include "base/env.h"

#include <assert.h>

/* ---- the job ---- */

static bool is_intact(struct byte_buf *plain, const struct hash_key *hash)
{
    struct record r;
    size_t at = 0;
    while (at < plain->len && record_decode(plain->ptr + at, plain->len - at, hash, &r) == RECORD_GOOD)
        at += r.size;
    return at > 0 && at == plain->len;
}

enum store_rc block_job_read(struct block_job *j, struct byte_buf *plain)
{
    enum store_rc rc = block_file_plain(&j->file, plain);
    j->learned.raw = plain->len;
    return rc == STORE_OK && !is_intact(plain, &j->learned.hash) ? STORE_CORRUPT : rc;
}

static void work(void *ctx)
{
    struct block_job *j = ctx;
    j->rc = j->ops->work(j);
}

/* ---- the queues ---- */

static void job_free(struct block_job *j)
{
    j->ops->free(j);
    free(j->file.piece);
    places_forget(&j->learned);
    seqset_free(&j->learned.deleted);
    crypt_forget(&j->key);
    free(j);
}

static struct block_job **queue_of(const struct block_job *j)
{
    return &j->fs->host.cache->jobs[j->ops->kind];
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
    const struct env_job job = {
        .work = work, .done = on_done, .ctx = j, .waits = can_wait, .yields = can_wait, .disk = !can_wait};
    j->rc = STORE_IO; /* until the job has run */
    if (env_job(j->fs->loop, &job) == 0)
        j->state = BLOCK_JOB_RUNNING;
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
    fs->maintain_left += fs->maintain_left == 0;
    fs->compact_left += fs->compact_left == 0;
    if (fs->hooks.ready != NULL)
        fs->hooks.ready(fs->hooks.ctx);
}

/* ---- the owner ---- */

bool block_jobs_possible(const struct file_store *fs)
{
    return fs->loop != NULL && fs->cut_count == 0;
}

enum store_rc block_job_start(struct block *b, const struct block_job_ops *ops)
{
    struct file_store *fs = b->fs;
    assert(fs->jobs[ops->kind] == NULL && !is_last(b));
    enum store_rc rc = block_load_key(b);
    struct block_job *j = rc == STORE_OK ? calloc(1, ops->size) : NULL;
    if (j == NULL)
        return rc != STORE_OK ? rc : STORE_NO_MEMORY;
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
    struct block_job **end = queue_of(j);
    while (*end != NULL)
        end = &(*end)->next;
    *end = fs->jobs[ops->kind] = j;
    run_first(queue_of(j));
    return STORE_OK;
}

bool block_job_is_pending(const struct file_store *fs, enum block_job_kind kind)
{
    return fs->jobs[kind] != NULL && fs->jobs[kind]->state != BLOCK_JOB_FINISHED;
}

static void job_end(struct block_job *j)
{
    j->fs->jobs[j->ops->kind] = NULL;
    if (j->state != BLOCK_JOB_FINISHED)
        dequeue(j);
    j->fs = NULL;
    if (j->state != BLOCK_JOB_RUNNING)
        job_free(j);
}

enum store_rc block_job_continue(struct file_store *fs, enum block_job_kind kind)
{
    struct block_job *j = fs->jobs[kind];
    if (j == NULL)
        return STORE_OK;
    if (j->state != BLOCK_JOB_FINISHED) {
        run_first(queue_of(j));
        return STORE_OK;
    }
    enum store_rc rc = j->block != NULL ? j->ops->apply(j) : STORE_OK;
    job_end(j);
    return rc;
}

void block_jobs_forget(const struct block *b)
{
    for (size_t kind = 0; b->fs != NULL && kind < BLOCK_JOB_KINDS; kind++) {
        struct block_job *j = b->fs->jobs[kind];
        if (j == NULL || j->block != b)
            continue;
        j->block = NULL;
        b->fs->maintain_left = b->fs->block_count; /* the block may still need the work */
        if (kind == BLOCK_JOB_COMPACT)
            b->fs->compact_left = b->fs->block_count;
    }
}

void block_jobs_end(struct file_store *fs)
{
    for (size_t kind = 0; kind < BLOCK_JOB_KINDS; kind++) {
        if (fs->jobs[kind] != NULL)
            job_end(fs->jobs[kind]);
    }
}
