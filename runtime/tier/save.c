/* Writes tier.db in jobs, one batch of records at a time.
 *
 * A batch waits until the local store's earlier changes are durable. So a crash never keeps the removal that
 * a rollup causes and loses the rollup's message.
 *
 * The tier's durable watermark counts the local store's changes and the manifest's removals together. */
#include "store/files.h"
#include "base/must.h"
#include "tier/tier_private.h"

enum {
    RECORDS_KEPT = 256 << 10
}; /* tier.db is rewritten when it exceeds twice the size of its manifest by this many bytes. */

struct save_batch {
    struct tier_job job;
    struct byte_buf plain;
    size_t at, written; /* The batch's offset and size in tier.db. `at` is 0 for a whole manifest. */
    uint64_t generation;
    /* local_mark: the local store's write position that must be durable before the batch is written.
     * watermark_cap: the limit of the tier's durable watermark until the batch is saved. */
    uint64_t local_mark, watermark_cap;
    struct record_counts counts;
    uint64_t version, evicted, last;
    /* started: the job has been submitted. records_place: the batch also writes tier.place (place.h). */
    bool started, records_place;
    enum store_rc rc;
};

/* ---- the watermark ---- */

void tier_progress(struct store *s, struct store_progress *p)
{
    const struct tier_saving *v = &tier_of(s)->saving;
    store_progress(tier_of(s)->local, p);
    p->written += v->made.removals;
    p->durable = min_u64(p->durable + v->saved.removals, v->watermark_cap);
    if (v->batch != NULL)
        p->durable = min_u64(p->durable, v->batch->watermark_cap);
}

bool tier_has_saved_rollup(const struct tier *t, uint64_t seq)
{
    const struct tier_saving *v = &t->saving;
    return seq <= v->saved_last || v->saved.removals == v->made.removals;
}

void tier_local_progress(struct tier *t, enum store_rc rc)
{
    struct store_progress p;
    t->saving.rolled_back |= rc != STORE_OK;
    tier_progress(&t->wrapper.store, &p);
    t->options.hooks.progress(t->options.hooks.ctx, p, rc);
}

void tier_save_record(struct tier *t, slice record, enum save_urgency urgency)
{
    struct tier_saving *v = &t->saving;
    struct store_progress p;
    if (urgency == SAVE_REMOVAL) {
        tier_progress(&t->wrapper.store, &p);
        v->watermark_cap = min_u64(v->watermark_cap, p.written);
        v->made.removals++;
    }
    v->made.all++;
    buf_counted(&v->records, record);
    v->records.failed |= record.len == 0;
    bool may_wait = urgency == SAVE_LAZILY || (urgency == SAVE_REMOVAL && t->view.replicated);
    if (!may_wait || v->due == TIER_NEVER)
        v->due = may_wait ? env_mono_ns(t->service->env) + NS_PER_SECOND : 0;
}

/* ---- the file ---- */

static enum store_rc append_frame(struct disk *disk, const char *path, slice frame, size_t at)
{
    struct disk_file *f;
    const struct iovec iov = {(void *)(uintptr_t)frame.ptr, frame.len};
    int rc = disk_open(disk, path, DISK_WRITE, &f);
    if (rc < 0)
        return files_rc(rc);
    ssize_t n = disk_pwritev(f, &iov, 1, at);
    rc = n < 0 ? (int)n : disk_sync(f);
    disk_close(f);
    return files_rc(rc);
}

/* Creates tier.db with an empty manifest unless it exists, before tier.place is written. A real manifest
 * without tier.place would count as copied, and tier.place without tier.db as a lost manifest. */
static enum store_rc ensure_file(struct tier *t, const char *path)
{
    struct env *env = t->service->env;
    SCOPED_BUF plain = {0}, frame = {0};
    enum store_rc rc = tier_file_find(env->disk, t->options.host.dir, TIER_FILE);
    if (rc != STORE_NOT_FOUND) /* An earlier call may have failed after its rename. */
        return rc == STORE_OK ? files_rc(disk_sync_dir(env->disk, t->options.host.dir)) : rc;
    manifest_encode(&(struct manifest){0}, &plain);
    tier_frame_write(&t->service->keys, env, buf_view(&plain), &frame);
    rc = plain.failed || frame.failed ? STORE_NO_MEMORY
                                      : files_write(env->disk, path, buf_view(&frame), t->options.host.dir);
    return rc;
}

/* Replaces tier.db. It first syncs the stream's directory: a new one is durable only in the journal, whose
 * replay would create it again without this file. */
static enum store_rc write_whole(struct tier *t, const char *path, slice frame, bool records_place)
{
    struct disk *disk = t->service->env->disk;
    enum store_rc rc = t->saving.has_directory ? STORE_OK : files_make_dirs(disk, t->options.host.dir, true);
    t->saving.has_directory = rc == STORE_OK;
    if (rc == STORE_OK && records_place)
        rc = ensure_file(t, path);
    if (rc == STORE_OK && records_place)
        rc = place_record(t->service, t->options.host.dir);
    if (rc == STORE_OK)
        rc = files_write(disk, path, frame, t->options.host.dir);
    /* A failure is harmless, because the manifest is saved. tier_open tries again, and logs a failure. */
    if (rc == STORE_OK)
        (void)tier_witness_create(disk, t->options.host.dir);
    return rc;
}

static bool write_batch(struct tier_job *job)
{
    struct save_batch *b = (struct save_batch *)job;
    struct tier *t = job->tier;
    struct env *env = t->service->env;
    const char *dir = t->options.host.dir;
    char path[DISK_PATH_MAX];
    SCOPED_BUF frame = {0};
    tier_frame_write(&t->service->keys, env, buf_view(&b->plain), &frame);
    pthread_mutex_lock(&t->saving.lock);
    b->rc = frame.failed || b->plain.failed         ? STORE_NO_MEMORY
            : b->generation != t->saving.generation ? STORE_CLOSED
            : !files_path(path, dir, TIER_FILE)     ? STORE_INVALID
            : b->at == 0                            ? write_whole(t, path, buf_view(&frame), b->records_place)
                                                    : append_frame(env->disk, path, buf_view(&frame), b->at);
    pthread_mutex_unlock(&t->saving.lock);
    b->written = frame.len;
    return b->rc == STORE_OK || bucket_fail(&job->error, TIER_FILE ": %s", store_rc_text(b->rc));
}

/* ---- batches ---- */

static void fill_batch(struct tier *t, struct save_batch *b)
{
    struct tier_saving *v = &t->saving;
    struct store_progress p;
    store_progress(t->local, &p);
    *b = (struct save_batch){.job = {.work = write_batch, .tier = t},
                             .plain = v->records,
                             .at = v->size,
                             .generation = v->generation,
                             .local_mark = p.written,
                             .watermark_cap = v->watermark_cap,
                             .counts = v->made,
                             .version = t->manifest.version,
                             .evicted = t->manifest.evicted,
                             .last = local_state(t).last,
                             .records_place = t->place == PLACE_OWN};
    if (b->records_place || v->size == 0 || v->records.failed || v->size > 2 * v->base_size + RECORDS_KEPT) {
        b->at = 0;
        buf_free(&b->plain);
        manifest_encode(&t->manifest, &b->plain);
    }
    v->records = (struct byte_buf){0};
    v->watermark_cap = UINT64_MAX;
    v->due = TIER_NEVER;
    v->batch = b;
}

/* Drops the current batch. The next batch holds the whole manifest, and so these changes too. */
static void give_up_batch(struct tier_saving *v)
{
    if (v->batch != NULL)
        v->watermark_cap = min_u64(v->watermark_cap, v->batch->watermark_cap);
    v->batch = NULL;
    v->size = v->base_size = 0;
    v->due = 0;
    buf_free(&v->records);
}

static void finish_batch(struct tier *t, const struct save_batch *b)
{
    struct tier_saving *v = &t->saving;
    tier_record_outcome(t, TIER_SAVING, b->job.ok ? NULL : b->job.error.text);
    if (!b->job.ok) {
        give_up_batch(v);
        return;
    }
    v->batch = NULL;
    t->place = b->records_place ? PLACE_RECORDED : t->place;
    v->saved = b->counts;
    v->saved_version = b->version;
    v->saved_evicted = b->evicted;
    v->saved_last = b->last;
    v->size = b->at + b->written;
    v->base_size = b->at == 0 ? v->size : v->base_size;
    tier_local_progress(t, STORE_OK);
}

static void batch_done(struct tier_job *job)
{
    struct save_batch *b = (struct save_batch *)job;
    if (job->tier->saving.batch == b)
        finish_batch(job->tier, b);
    buf_free(&b->plain);
    free(b);
}

void tier_save_turn(struct tier *t)
{
    struct tier_saving *v = &t->saving;
    struct store_progress p;
    if (v->batch == NULL && tier_is_time(t, v->due) &&
        tier_is_time(t, t->troubles[TIER_SAVING].backoff.retry_at)) {
        struct save_batch *b = must_malloc(sizeof *b);
        fill_batch(t, b);
        b->job.done = batch_done;
    }
    if (v->batch == NULL || v->batch->started)
        return;
    /* The result is ignored here, because the store reports a failure to tier_local_progress. */
    (void)store_commit(t->local);
    store_progress(t->local, &p);
    v->batch->started = p.durable >= v->batch->local_mark && !v->rolled_back;
    if (v->batch->started)
        tier_start_job(t, &v->batch->job, true);
}

void tier_save_cancel(struct tier *t)
{
    struct tier_saving *v = &t->saving;
    struct save_batch *b = v->batch;
    pthread_mutex_lock(&v->lock);
    v->generation++;
    pthread_mutex_unlock(&v->lock);
    give_up_batch(v);
    if (b != NULL && !b->started)
        batch_done(&b->job);
}

void tier_mark_all_saved(struct tier *t)
{
    struct tier_saving *v = &t->saving;
    assert(v->batch == NULL);
    v->saved = v->made;
    v->saved_version = t->manifest.version;
    v->saved_evicted = t->manifest.evicted;
    v->watermark_cap = UINT64_MAX;
    v->due = TIER_NEVER;
}

enum store_rc tier_save_now(struct tier *t)
{
    struct save_batch b;
    enum store_rc rc = store_sync_now(t->local);
    if (rc != STORE_OK || t->saving.rolled_back)
        return rc != STORE_OK ? rc : STORE_WRITE_FAILED;
    tier_save_cancel(t);
    fill_batch(t, &b);
    b.job.ok = write_batch(&b.job);
    finish_batch(t, &b);
    buf_free(&b.plain);
    return b.rc;
}
