/* Submits the store's writes to the storage, one job at a time. A job writes one extent of one block. */
#include "store/file/write/write.h"

#include "base/container_of.h"
#include "store/file/load/doubt.h"
#include "store/file/write/notes.h"
#include "store/file/load/unreadable.h"
#include "store/room.h"
#include "store/sync_mode.h"
#include "base/memory_budget.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>

#define RELIEVE_AT   (1u << 20)   /* bytes that wait before they are handed over unasked */
#define DIRECT_FROM  (512u << 10) /* bytes of a job that are synced in their file */
#define EXTEND_MAX   (64u << 10)  /* bytes of a job that takes more records while it is queued */
#define SMALL_BYTES  (UINT64_C(64) << 20)
#define SMALL_BLOCKS 256
#define DROPPED_MAX  64 /* unwritten blocks */
#define BACKLOG_MAX \
    ((size_t)2 * STORE_BLOCK_MAX) /* bytes not yet durable at which the owner waits for the disk */
/* store_keeps_up refuses earlier, because an append may also write tombstones and drop blocks. */
#define BACKLOG_HIGH (BACKLOG_MAX - (1u << 20))
#define BACKLOG_LOW  (UINT64_C(128) << 10) /* the same while the stores of a thread exceed its cache */
#define DROPPED_HIGH (DROPPED_MAX / 2)

static void submit_next(struct file_store *fs);

/* The first block that has bytes which were not handed over; NULL when none has. Such blocks are the last
 * few. */
static struct block *first_dirty(const struct file_store *fs)
{
    struct block *b = NULL;
    for (size_t i = fs->block_count; i-- > 0;) {
        if (fs->blocks[i]->handed < fs->blocks[i]->raw)
            b = fs->blocks[i];
        else if (fs->blocks[i]->raw > 0)
            break;
    }
    return fs->dropped != NULL && (b == NULL || fs->dropped->index < b->index) ? fs->dropped : b;
}

bool fs_may_retire_unwritten(const struct file_store *fs)
{
    return fs_is_async(fs) && fs->sync == STORE_SYNC_ALWAYS && fs->dropped_count < DROPPED_MAX;
}

void fs_retire_block(struct block *b)
{
    struct file_store *fs = b->fs;
    struct block **at = &fs->dropped;
    if (b->durable == b->raw && fs->commit.block != b) {
        block_free(b);
        return;
    }
    places_forget(b);
    while (*at != NULL && (*at)->index < b->index)
        at = &(*at)->next_dropped;
    b->next_dropped = *at;
    *at = b;
    fs->dropped_count++;
}

static void free_if_retired(struct file_store *fs, struct block *b)
{
    struct block **at = &fs->dropped;
    while (*at != NULL && *at != b)
        at = &(*at)->next_dropped;
    if (*at == NULL || b->durable < b->raw)
        return;
    *at = b->next_dropped;
    fs->dropped_count--;
    block_free(b);
}

static void free_names(char **names, size_t count)
{
    for (size_t i = 0; i < count; i++)
        free(names[i]);
    free(names);
}

void block_close_file(struct block *b)
{
    if (is_last(b) || b->file == NULL || b->durable < b->raw)
        return;
    if (b->reserved > b->raw && b->reserved != UINT64_MAX)
        storage_file_truncate(b->file, b->raw); /* a failure costs a little space, nothing else */
    storage_file_release(b->file);
    b->file = NULL;
    b->reserved = 0; /* Another truncation would change the mtime that the summary names. */
    if (!b->compressed)
        b->disk = b->raw;
}

static void release_bytes(struct commit *c)
{
    if (c->held != NULL)
        image_buf_release(c->held);
    free(c->cipher);
}

static void release_job(struct file_store *fs)
{
    struct commit *c = &fs->commit;
    release_bytes(c);
    storage_edits_free(&c->job.ahead);
    storage_edits_free(&c->job.edits);
    free_names(c->unlinks, c->unlink_count);
    *c = (struct commit){0};
}

static void tell(struct file_store *fs, enum store_rc rc)
{
    struct store_progress p;
    fs_progress(&fs->base, &p);
    fs->writer = AWAITS_NOTHING;
    if (fs->hooks.progress != NULL && !fs->quiet)
        fs->hooks.progress(fs->hooks.ctx, p, rc);
}

static void dispose_commit(struct storage_job *job)
{
    struct file_store *fs = CONTAINER_OF(job, struct file_store, commit.job);
    if (fs->commit.write.file != NULL)
        storage_file_release(fs->commit.write.file);
    release_job(fs);
}

void fs_detach_commit(struct file_store *fs)
{
    fs->commit.job.dispose = dispose_commit;
    storage_detach(fs->host.port, &fs->commit.job);
}

/* The records up to `mark` are on disk. */
static void advance_watermark(struct file_store *fs, uint64_t mark, uint64_t last_seq)
{
    fs->committed = mark;
    fs->durable = mark < fs_erase_mark(fs) ? mark : fs_erase_mark(fs) - 1;
    fs->durable_seq = last_seq;
    fs->kept_seq = 0;
    fs_trim_removals(fs);
    tell(fs, STORE_OK);
}

static void note_cut(const struct block *b)
{
    bool cut = b->durable < b->raw;
    if (cut || b->needs_sync)
        fs_note_cut(b->fs, (struct cut_file){.block = b->index, .size = cut ? b->durable : UINT64_MAX});
}

/* The files whose ends are not to be trusted. */
static void note_cuts(struct file_store *fs)
{
    for (const struct block *b = fs->dropped; b != NULL; b = b->next_dropped)
        note_cut(b);
    for (size_t i = 0; i < fs->block_count; i++)
        note_cut(fs->blocks[i]);
}

/* Nothing behind the durable mark can be trusted to be on disk: the files are to be cut back to what is, and
 * all starts again from there. */
void fs_roll_back_and_reload(struct file_store *fs, enum store_rc rc)
{
    fs_log(fs, 3, "Write failed: %s", files_rc_text(rc));
    fs_note_failure(fs, rc, 0);
    notes_committed(fs, false);
    tell(fs, rc);
    fs->failed = rc;
    fs->loaded = false;
    note_cuts(fs);
    (void)fs_reload(fs); /* on failure the store stays failed, and the next append tries again */
}

void fs_undo(struct file_store *fs, enum store_rc rc)
{
    BLOCKING_EXEMPT(SYNC_FOR_REPAIR);
    unsigned generation = fs->generation;
    fs->commit_wanted = false;
    if (fs->quiet || fs_wait_idle(fs) != STORE_OK || fs->generation != generation)
        return; /* undone already */
    fs_roll_back_and_reload(fs, rc);
}

/* The first write of a block follows the last one of its predecessor, whose draft should not wait for a
 * timer. */
static void summarize_predecessor(struct file_store *fs, const struct block *b)
{
    size_t i = fs->block_count;
    while (i > 0 && fs->blocks[i - 1]->index >= b->index)
        i--;
    if (i > 0 && block_request_summary(fs->blocks[i - 1]) && fs->hooks.ready != NULL && !fs->quiet)
        fs->hooks.ready(fs->hooks.ctx);
}

/* The job is over. true: the next one is wanted. */
static bool take_result(struct file_store *fs, int rc)
{
    struct commit *c = &fs->commit;
    const struct storage_job *job = &c->job;
    struct block *b = c->block;
    uint64_t end = c->end, mark = c->mark, last_seq = c->last_seq;
    bool grew = job->write_count > 0 && c->write.len > 0;
    bool is_first_write = grew && c->write.at == 0;
    bool wrote = job->write_count > 0, synced = job->sync, journaled = job->journaled, safe = job->safe;
    uint32_t named = job->new_names != NULL ? c->named : 0; /* younger names are not safe yet */
    bool has_edits = job->edits.count > 0, voided = job->voids != 0, unlinks = c->unlink_count > 0;
    inventory_job_ended(fs, job, rc);
    fs->inventory.due |= named != 0 || (synced && !grew && !has_edits && !is_last(b));
    if (rc == 0 && grew && !journaled && fs->sync == STORE_SYNC_ALWAYS)
        inventory_note_direct(b, c->write.at);
    if (c->held != NULL) /* The write held this buffer, which the block's image may have replaced. */
        image_buf_recycle(fs->host.cache, c->held);
    c->held = NULL;
    release_job(fs);
    if (safe) {
        fs->backlog -= end - b->durable;
        b->durable = end;
    }
    /* A job that is durable in the journal may still fail for lack of a file descriptor. The store then
     * reloads itself and keeps the job's records, so their publishes must not fail. But the job's unlinks may
     * not have happened, so a job with unlinks does not advance the watermark. */
    const bool lacks_only_files = safe && journaled && storage_lacks_descriptors(rc);
    if ((rc == 0 || lacks_only_files) && last_seq > fs->kept_seq)
        fs->kept_seq = last_seq;
    if (rc < 0) {
        if (lacks_only_files && mark > 0 && !unlinks)
            advance_watermark(fs, mark, last_seq);
        fs_roll_back_and_reload(fs, files_rc(rc));
        return false;
    }
    if (mark > 0)
        notes_committed(fs, true);
    if (grew && fs->refused == 0)
        fs->failure = STORE_OK;
    if (wrote) /* else its file took no part in the sync */
        b->needs_sync = journaled || (!synced && (b->needs_sync || end > 0));
    fs->journaled |= journaled;
    b->in_journal = !voided && (b->in_journal || journaled);
    b->new_name &= !has_edits;
    for (size_t i = 0; i < fs->block_count && fs->blocks[i]->index <= named; i++)
        fs->blocks[i]->new_name = false;
    if (grew && b->msgs == 0 && !is_last(b) && b->durable == b->raw && fs->hooks.ready != NULL &&
        !fs->quiet) {
        fs->maintain_at = 0; /* The block was emptied before it was written, and can go now. */
        fs->maintain_left = fs->block_count;
        fs->hooks.ready(fs->hooks.ctx);
    }
    if (grew && !is_last(b) && b->durable == b->raw && block_jobs_possible(fs))
        block_schedule_maintenance(b); /* A job can read it now. */
    block_close_file(b);
    if (is_first_write)
        summarize_predecessor(fs, b);
    image_settled(fs->host.cache, b);
    free_if_retired(fs, b);
    if (mark > 0)
        advance_watermark(fs, mark, last_seq);
    return fs->commit_wanted;
}

static void keep_up(struct file_store *fs)
{
    enum store_rc rc = fs->failed == STORE_OK ? upkeep_start(fs) : STORE_OK;
    if (rc != STORE_OK)
        fs_roll_back_and_reload(fs, rc);
    fs_advance_meta(fs);
}

static void on_done(struct storage_job *job, int rc)
{
    struct file_store *fs = CONTAINER_OF(job, struct commit, job)->block->fs;
    block_jobs_wake(fs);
    if (take_result(fs, rc) && fs->failed == STORE_OK) /* A rollback may be waiting for this job. */
        submit_next(fs);
    else if (rc == 0)
        keep_up(fs);
}

void fs_resume(struct file_store *fs)
{
    if (fs->writer == AWAITS_KEY && fs_is_async(fs)) {
        fs->writer = AWAITS_NOTHING;
        fs->hooks.ready(fs->hooks.ctx);
    }
    block_jobs_wake(fs);
    if (fs->failed == STORE_OK && fs->commit_wanted)
        submit_next(fs);
    else
        keep_up(fs);
}

/* A large commit with notes takes two jobs, so that its records need not be written to the journal too. This
 * ends the first, which has only the notes, and submits the second. */
static void on_notes_done(struct storage_job *job, int rc)
{
    struct commit *c = CONTAINER_OF(job, struct commit, job);
    struct file_store *fs = c->block->fs;
    if (rc < 0) {
        on_done(job, rc);
        return;
    }
    storage_edits_free(&job->ahead);
    *job = (struct storage_job){.writes = &c->write,
                                .write_count = 1,
                                .sync = true,
                                .direct = true,
                                .new_names = c->block->new_name ? fs->msgs : NULL,
                                .done = on_done};
    storage_submit(fs->host.port, job);
}

static void on_marked_done(struct storage_job *job, int rc)
{
    const struct block *b = CONTAINER_OF(job, struct commit, job)->block;
    doubt_synced(b->fs, b->index, rc);
    on_done(job, rc);
}

/* A start replaces the
 * last block and those in the journal anyway. The process before this one may have had a sync_interval. */
bool fs_needs_marker(const struct block *b)
{
    const struct file_store *fs = b->fs;
    bool starting = fs->quiet && fs->generation == 0;
    return b->needs_sync && !is_last(b) && (fs->sync != STORE_SYNC_ALWAYS || starting);
}

/* The bytes of the block from `at` to `end`, as they go to the file. */
static bool fill_write(struct commit *c, struct block *b, uint64_t at, uint64_t end)
{
    const struct image *m = b->image;
    size_t len = (size_t)(end - at);
    c->write = (struct storage_write){.file = b->file, .at = at, .len = len};
    if (len == 0)
        return true;
    const uint8_t *from = m->buf->bytes + (at - m->base);
    if (!b->fs->encrypted || b->plain_file) {
        c->held = m->buf;
        m->buf->refs++;
        c->write.ptr = from;
        return true;
    }
    c->cipher = malloc(len);
    c->write.ptr = c->cipher;
    return c->cipher != NULL && crypt_block(&b->key, at, from, c->cipher, len);
}

/* Returns how many of the files that wait are for the commits to unlink. */
static size_t unlinks_due(const struct file_store *fs)
{
    return fs_defers_unlinks(fs) ? 0 : fs->unlink_count;
}

/* Where the job of this block ends: before the records that are younger than a file that waits to go. */
static uint64_t job_end(const struct file_store *fs, const struct block *b)
{
    const struct later_unlink *u = fs->unlinks;
    if (unlinks_due(fs) == 0 || u->block > b->index)
        return b->raw;
    if (u->block < b->index || u->end <= b->handed)
        return b->handed;
    return u->end < b->raw ? u->end : b->raw;
}

enum store_rc fs_submit_sync(struct block *b, bool marked)
{
    struct file_store *fs = b->fs;
    struct commit *c = &fs->commit;
    if (b->file == NULL) {
        int rc = storage_file_open(fs->host.port, fs->dir, b->index, false, &b->file);
        if (rc < 0)
            return rc == -ENOENT ? STORE_NOT_FOUND : files_rc(rc);
    }
    assert(!c->out && b->handed == b->durable);
    enum store_rc rc = marked ? doubt_mark(fs, b->index) : STORE_OK;
    if (rc != STORE_OK)
        return rc;
    c->write = (struct storage_write){.file = b->file};
    c->block = b;
    c->end = b->durable;
    c->named = last_block(fs)->index;
    c->out = true;
    c->job = (struct storage_job){.writes = &c->write,
                                  .write_count = 1,
                                  .sync = true,
                                  .direct = true,
                                  .done = marked ? on_marked_done : on_done};
    c->job.new_names = b->new_name ? fs->msgs : NULL;
    storage_submit(fs->host.port, &c->job);
    return STORE_OK;
}

void fs_submit_void(struct block *b)
{
    struct commit *c = &b->fs->commit;
    assert(!c->out && !b->needs_sync);
    c->block = b;
    c->end = b->durable;
    c->out = true;
    c->job = (struct storage_job){.voids = b->index, .dir = b->fs->dir, .sync = true, .done = on_done};
    storage_submit(b->fs->host.port, &c->job);
}

static struct block *block_numbered(const struct file_store *fs, uint32_t number)
{
    for (size_t i = fs->block_count; i-- > 0;) {
        if (fs->blocks[i]->index == number)
            return fs->blocks[i];
    }
    struct block *b = fs->dropped;
    while (b != NULL && b->index != number)
        b = b->next_dropped;
    return b;
}

enum store_rc fs_renew_block(struct file_store *fs, uint32_t number, uint64_t size)
{
    BLOCKING_EXEMPT(SYNC_FOR_REPAIR);
    char path[DISK_PATH_MAX];
    struct block *b = block_numbered(fs, number);
    assert(!fs->commit.out);
    snprintf(path, sizeof path, "%s/%u.blk", fs->msgs, number);
    enum store_rc rc = files_renew(fs->host.disk, path, size, fs->msgs);
    if (fs->generation == 0 && fs->quiet && unreadable_is_damage(fs, rc)) /* the start then checks the copy */
        rc = unreadable_renew(fs, path, size);
    if (rc != STORE_OK && rc != STORE_NOT_FOUND)
        return rc;
    storage_renewed(fs->host.port, fs->dir, number);
    doubt_clear(fs, number);
    if (rc == STORE_OK && b != NULL && b->file != NULL) { /* that is the old one */
        storage_file_release(b->file);
        b->file = NULL;
        b->reserved = 0;
        rc = files_rc(storage_file_open(fs->host.port, fs->dir, number, false, &b->file));
    }
    return rc;
}

enum store_rc fs_renew_suspects(struct file_store *fs)
{
    uint32_t number;
    while (!fs_is_busy(fs) && storage_suspect(fs->host.port, fs->dir, &number)) {
        fs_log(fs, 2, "Block %u: an fsync failed, so the block is rewritten", number);
        enum store_rc rc = fs_renew_block(fs, number, UINT64_MAX);
        if (rc != STORE_OK && rc != STORE_NOT_FOUND)
            return rc;
    }
    return STORE_OK;
}

/* The next block to sync before the job of `b`, behind which a file goes: it may remember removals in place
 * of that file, and in this mode no commit has synced it. NULL: there is none. */
static struct block *to_sync_before(const struct file_store *fs, const struct block *b, uint64_t end)
{
    const struct later_unlink *u = fs->unlinks;
    bool due = unlinks_due(fs) > 0 && (u->block < b->index || (u->block == b->index && u->end <= end));
    if (fs->sync == STORE_SYNC_ALWAYS || !due)
        return NULL;
    for (size_t i = 0; i < fs->block_count && fs->blocks[i]->index < b->index; i++) {
        struct block *older = fs->blocks[i];
        if (older->needs_sync && (!older->tombs_known || older->tomb_max > 0))
            return older;
    }
    return NULL;
}

/* The files that became useless before the job's end go behind it. */
static bool take_unlinks(struct file_store *fs, struct commit *c)
{
    const struct later_unlink *u = fs->unlinks;
    size_t n = 0;
    while (n < unlinks_due(fs) &&
           (u[n].block < c->block->index || (u[n].block == c->block->index && u[n].end <= c->end)))
        n++;
    if (n == 0)
        return true;
    c->unlinks = malloc(n * sizeof c->unlinks[0]);
    if (c->unlinks == NULL)
        return false;
    for (size_t i = 0; i < n; i++)
        c->unlinks[i] = u[i].path;
    fs->unlink_count -= n;
    memmove(fs->unlinks, u + n, fs->unlink_count * sizeof *u);
    c->unlink_count = n;
    c->job.unlinks = (const char *const *)c->unlinks;
    c->job.unlink_count = n;
    c->job.unlink_dir = fs->msgs;
    c->job.sync = true; /* in any mode: what files remembered was written again at the end */
    return true;
}

/* An empty write creates the file if a power cut has taken its name. */
static enum store_rc add_name(struct block *b, struct storage_edits *edits)
{
    char path[DISK_PATH_MAX];
    SCOPED_BUF key = {0};
    block_path(b, ".key", path);
    enum store_rc rc =
        b->fs->encrypted ? files_read(b->fs->host.disk, path, DISK_PAGE, &key) : STORE_NOT_FOUND;
    if (rc == STORE_OK)
        storage_edits_add(edits, JOURNAL_PUT, path, NULL, 0, buf_view(&key));
    block_path(b, ".blk", path);
    storage_edits_add(edits, JOURNAL_WRITE, path, NULL, 0, SLICE_EMPTY);
    return rc == STORE_NOT_FOUND ? STORE_OK : rc;
}

/* Lets the journal stand in for the fsyncs of the directory, so that they do not delay the group. The
 * removals of one job are atomic there, and need no order. */
static enum store_rc name_by_journal(struct file_store *fs, struct commit *c)
{
    struct storage_job *j = &c->job;
    bool purges = fs->unlinks_purge && j->unlink_count > 0;
    fs->unlinks_purge &= !purges;
    if (!(purges || fs_names_by_journal(fs)) || (j->unlink_count == 0 && (j->direct || !c->block->new_name)))
        return STORE_OK;
    enum store_rc rc = c->block->new_name ? add_name(c->block, &j->edits) : STORE_OK;
    if (rc == STORE_OK)
        rc = inventory_join(fs, j, c->block);
    for (size_t i = 0; i < j->unlink_count; i++) {
        if (j->unlinks[i] != NULL)
            storage_edits_add(&j->edits, JOURNAL_REMOVE, j->unlinks[i], NULL, 0, SLICE_EMPTY);
    }
    j->dir = fs->dir;
    j->new_names = NULL;
    j->unlink_count = 0;
    j->direct = false;
    return rc == STORE_OK ? files_rc(j->edits.error) : rc;
}

/* Returns true if the step needed no job, so that the next one is wanted. */
static bool continue_erase(struct file_store *fs)
{
    if (fs->upkeep.out) /* It may be syncing the block. */
        return false;
    enum store_rc rc = fs_erase_step(fs);
    if (rc != STORE_OK)
        fs_roll_back_and_reload(fs, rc);
    if (rc != STORE_OK || fs->commit.out)
        return false;
    if (fs->committed > fs->durable)
        advance_watermark(fs, fs->committed, fs->durable_seq);
    return true;
}

/* One block a job: so the bytes of a new block reach the disk after all of the block before it. true: this
 * one is done already, and the next is wanted. */
static bool submit_one(struct file_store *fs)
{
    struct commit *c = &fs->commit;
    struct block *b = first_dirty(fs);
    fs->unlinks_lead &= fs->unlink_count > 0;
    if (c->out || (fs->upkeep.out && unlinks_due(fs) > 0)) /* They may name the index.db that it writes. */
        return false;
    enum store_rc ready = fs_renew_suspects(fs);
    if (ready == STORE_OK && unlinks_due(fs) > 0 && !fs_names_by_journal(fs) && !fs->unlinks_purge)
        ready = inventory_release(fs);
    if (ready != STORE_OK)
        fs_roll_back_and_reload(fs, ready);
    if (ready != STORE_OK || (fs->upkeep.out && unlinks_due(fs) > 0))
        return false;
    if (fs->erases != NULL && fs_erase_is_due(fs))
        return continue_erase(fs);
    if (b == NULL && unlinks_due(fs) == 0 && !notes_are_due(fs)) {
        fs->commit_wanted = fs->erases != NULL;
        if (fs->durable != fs->written)
            advance_watermark(fs, fs->written, fs->last);
        return fs->erases != NULL;
    }
    if (b == NULL)
        b = last_block(fs);
    for (struct block *older; (older = to_sync_before(fs, b, job_end(fs, b))) != NULL;) {
        enum store_rc rc = fs_submit_sync(older, fs_needs_marker(older));
        if (rc == STORE_OK)
            return false; /* on_done goes on here */
        if (rc != STORE_NOT_FOUND) {
            fs_roll_back_and_reload(fs, rc);
            return false;
        }
        older->needs_sync = false;
    }
    c->block = b;
    c->end = job_end(fs, b);
    c->last_seq = c->end == b->raw ? b->last : fs->unlinks->block == b->index ? fs->unlinks->last : 0;
    c->named = last_block(fs)->index;
    c->job = (struct storage_job){.writes = &c->write, .done = on_done};
    c->job.write_count =
        b->file != NULL && (c->end > b->handed || b->handed == b->raw || fs->sync != STORE_SYNC_ALWAYS);
    c->job.sync = fs->sync == STORE_SYNC_ALWAYS;
    /* Should it be synced for the files that go behind it; or it is so much that the journal costs more. */
    c->job.direct = !c->job.sync || c->end - b->handed >= DIRECT_FROM;
    enum store_rc rc =
        fill_write(c, b, b->handed, c->end) && take_unlinks(fs, c) ? STORE_OK : STORE_NO_MEMORY;
    c->job.new_names = c->job.sync && b->new_name ? fs->msgs : NULL;
    if (rc == STORE_OK)
        rc = notes_take(fs, c->write.len, &c->job.ahead);
    c->job.direct &= c->job.ahead.count == 0 || c->unlink_count == 0;
    if (rc == STORE_OK)
        rc = name_by_journal(fs, c);
    if (rc != STORE_OK) {
        inventory_job_ended(fs, &c->job, files_errno(rc));
        release_job(fs);
        fs_roll_back_and_reload(fs, rc);
        return false;
    }
    c->out = true;
    bool whole = is_last(b) && c->end == b->raw && unlinks_due(fs) == 0;
    if (whole) {
        c->mark = fs->written;
        c->last_seq = fs->last;
    }
    b->handed = c->end;
    fs->commit_wanted = !whole || fs->erases != NULL;
    if (storage_do_now(fs->host.port, &c->job))
        return take_result(fs, c->job.rc);
    if (c->job.direct && c->job.ahead.count > 0)
        c->job = (struct storage_job){.ahead = c->job.ahead, .sync = true, .done = on_notes_done};
    storage_submit(fs->host.port, &c->job);
    return false;
}

/* Adds the new records to a job that still waits for its group. Otherwise they would wait for the running
 * group, for that job's, and for their own. */
static void extend_job(struct file_store *fs)
{
    struct commit *c = &fs->commit;
    struct block *b = c->block;
    if (c->mark == 0 || c->write.len == 0 || c->unlink_count > 0 || c->job.direct || !is_last(b) ||
        b->raw == c->end || b->raw - c->write.at > EXTEND_MAX || fs->unlink_count > 0 || fs->erases != NULL ||
        !storage_is_queued(&c->job))
        return;
    struct commit longer = {0};
    struct storage_edits notes = {0};
    if (!fill_write(&longer, b, c->write.at, b->raw) ||
        notes_take(fs, longer.write.len, &notes) != STORE_OK ||
        !storage_extend(&c->job, &c->write, &longer.write, &notes)) {
        notes_put_back(fs, &notes);
        release_bytes(&longer);
        return;
    }
    release_bytes(c);
    c->held = longer.held;
    c->cipher = longer.cipher;
    c->end = b->handed = b->raw;
    c->mark = fs->written;
    c->last_seq = fs->last;
    fs->commit_wanted = false;
}

static void submit_next(struct file_store *fs)
{
    if (fs->commit.out)
        extend_job(fs);
    while (submit_one(fs)) {
    }
    keep_up(fs);
}

/* Without a storage thread the jobs are done already: take their completions, which may submit further ones.
 */
static void poll_inline(struct file_store *fs)
{
    while (storage_is_inline(fs->host.port) && storage_poll(fs->host.port) > 0) {
    }
}

/* A write that failed meanwhile has made the store start again: whatever the caller held is gone. */
static enum store_rc outcome(const struct file_store *fs, unsigned generation)
{
    if (fs->failed != STORE_OK)
        return fs->failed;
    return fs->generation == generation ? STORE_OK : fs_rollback_cause(fs);
}

enum store_rc fs_commit(struct store *s)
{
    struct file_store *fs = fs_of(s);
    if (fs->closed)
        return STORE_CLOSED;
    if (fs->failed != STORE_OK)
        return fs->failed;
    fs->commit_wanted = true;
    if (fs->sync == STORE_SYNC_ALWAYS && fs->written > fs->counted)
        storage_count_requests(fs->host.port, fs->written - fs->counted, false);
    fs->counted = fs->written;
    unsigned generation = fs->generation;
    submit_next(fs);
    poll_inline(fs);
    return outcome(fs, generation);
}

enum store_rc fs_wait_idle(struct file_store *fs)
{
    unsigned generation = fs->generation;
    poll_inline(fs);
    while (fs_is_busy(fs))
        storage_wait(fs->host.port);
    return outcome(fs, generation);
}

/* A block that is full does not wait for more: limits may soon let it go, which waits until it is written. */
void fs_limit_backlog(struct file_store *fs)
{
    const struct block *b = last_block(fs), *first = first_dirty(fs);
    if (!fs->commit.out && first != NULL && (first != b || b->raw - b->handed >= RELIEVE_AT)) {
        fs->counted = fs->written; /* No client waits for a replica's store. */
        (void)fs_commit(&fs->base);
    }
    while (fs->backlog >= BACKLOG_MAX && fs->failed == STORE_OK) {
        BLOCKING_EXEMPT(SYNC_FOR_BACKLOG);
        (void)fs_commit(&fs->base); /* A failure sets fs->failed. */
        if (fs->backlog >= BACKLOG_MAX && fs_wait_idle(fs) != STORE_OK)
            break;
    }
}

/* Returns true if the record starts a block whose key is not durable yet. With a sync interval nobody waits
 * for the key, because the upkeep may be syncing a whole interval's blocks. */
static bool lacks_key(const struct file_store *fs, uint64_t bytes)
{
    const struct block *b = last_block(fs);
    const struct spare_key *k = &fs->upkeep.spare;
    return fs->encrypted && fs->sync == STORE_SYNC_ALWAYS && b->raw > 0 && b->raw + bytes > fs->block_size &&
           !(k->is_durable && k->number == b->index + 1);
}

/* The watermark moves only when a commit reaches the end of the last block. A writer that resumed as soon as
 * there is room would keep that from happening, and so would get no acks. */
bool store_keeps_up(struct store *s, uint64_t bytes)
{
    struct file_store *fs = fs_of(store_local(s));
    if (s->kind != STORE_FILE || !fs_is_async(fs) || fs->closed || fs->failed != STORE_OK)
        return true;
    const struct store_cache_pool *pool = fs->host.cache->pool;
    uint64_t most = (uint64_t)memory_budget_window(pool != NULL ? pool->memory : NULL, BACKLOG_HIGH);
    if (most > BACKLOG_LOW && !cache_affords(fs->host.cache, 0))
        most = BACKLOG_LOW;
    if (fs->writer == AWAITS_WATERMARK || fs->backlog + bytes >= most || fs->dropped_count >= DROPPED_HIGH) {
        bool waits = fs_commit(&fs->base) == STORE_OK && fs->backlog > 0 && fs_is_busy(fs);
        fs->writer = waits ? AWAITS_WATERMARK : AWAITS_NOTHING;
        return !waits;
    }
    if (!lacks_key(fs, bytes))
        return true;
    upkeep_prepare_key(fs);
    fs->writer = fs->upkeep.out ? AWAITS_KEY : AWAITS_NOTHING;
    return !fs->upkeep.out;
}

/* Sync one block's file and wait for that. */
static enum store_rc sync_block(struct block *b)
{
    enum store_rc rc = fs_submit_sync(b, fs_needs_marker(b));
    if (rc == STORE_NOT_FOUND)
        return STORE_OK;
    return rc == STORE_OK ? fs_wait_idle(b->fs) : rc;
}

enum store_rc fs_commit_and_wait(struct file_store *fs)
{
    enum store_rc rc = fs_commit(&fs->base);
    while (rc == STORE_OK && fs_is_busy(fs))
        rc = fs_wait_idle(fs);
    return rc;
}

enum store_rc fs_sync_blocks(struct file_store *fs)
{
    enum store_rc rc = fs_renew_suspects(fs);
    for (size_t i = 0; rc == STORE_OK && i < fs->block_count; i++) {
        struct block *b = fs->blocks[i];
        if ((b->needs_sync || (b->new_name && b->raw > 0)) && b->handed == b->raw)
            rc = sync_block(b);
    }
    return rc;
}

enum store_rc fs_sync_now(struct store *s)
{
    struct file_store *fs = fs_of(s);
    enum store_rc rc = fs_commit_and_wait(fs);
    if (fs->journaled &&
        fs->sync == STORE_SYNC_ALWAYS) /* what the journal holds is safe, and nothing else waits */
        return rc;
    return rc == STORE_OK ? fs_sync_blocks(fs) : rc;
}

/* The journal's part: its job is of the last block, whose file takes no part in it. */
static enum store_rc void_journal(struct file_store *fs)
{
    struct commit *c = &fs->commit;
    assert(!c->out);
    c->block = last_block(fs);
    c->end = c->block->raw;
    c->out = true;
    c->job = (struct storage_job){
        .settle = true, .forget = fs->msgs, .dir = fs->dir, .sync = true, .done = on_done};
    storage_submit(fs->host.port, &c->job);
    enum store_rc rc = fs_wait_idle(fs);
    fs->journaled = fs->journaled && rc != STORE_OK;
    for (size_t i = 0; rc == STORE_OK && i < fs->block_count; i++)
        fs->blocks[i]->in_journal = false;
    return rc;
}

enum store_rc fs_void_claims(struct file_store *fs)
{
    struct storage_job job = {.settle = true, .dir = fs->dir, .sync = true};
    int rc = storage_run_job(fs->host.port, &job);
    return files_rc(rc < 0 ? rc : storage_claimed(fs->host.port, fs->dir));
}

enum store_rc fs_edit(struct file_store *fs, struct storage_edits *edits)
{
    struct storage_job job = {.edits = *edits, .dir = fs->dir, .sync = true};
    int rc = edits->error != 0 ? edits->error : storage_run_job(fs->host.port, &job);
    storage_edits_free(edits);
    return files_rc(rc);
}

size_t fs_unlink_batch(const struct file_store *fs)
{
    size_t n = 0;
    for (uint64_t bytes = 0; n < fs->block_count && n < SMALL_BLOCKS && bytes < SMALL_BYTES; n++)
        bytes += fs->blocks[n]->raw;
    return n;
}

enum store_rc fs_settle(struct file_store *fs)
{
    enum store_rc rc = fs_commit_and_wait(fs);
    if (rc == STORE_OK && fs->journaled)
        rc = void_journal(fs);
    return rc == STORE_OK ? fs_sync_now(&fs->base) : rc;
}

bool store_syncs_each_commit(struct store *s)
{
    return s->kind != STORE_FILE || fs_of(store_local(s))->sync == STORE_SYNC_ALWAYS;
}

uint64_t store_sync_later(struct store *s)
{
    if (s->kind != STORE_FILE)
        return 0;
    struct file_store *fs = fs_of(store_local(s));
    uint64_t mark = fs->written;
    fs->upkeep.sync_wanted |= fs->sync != STORE_SYNC_ALWAYS && fs->upkeep.synced < mark;
    (void)store_commit(s);
    return mark;
}

bool store_is_synced(struct store *s, uint64_t mark)
{
    if (s->kind != STORE_FILE)
        return true;
    const struct file_store *fs = fs_of(store_local(s));
    return fs->failed == STORE_OK &&
           (fs->sync == STORE_SYNC_ALWAYS ? fs->durable : fs->upkeep.synced) >= mark;
}

bool store_can_sync(struct store *s)
{
    return s->kind != STORE_FILE || fs_of(store_local(s))->failed == STORE_OK;
}

void fs_progress(struct store *s, struct store_progress *p)
{
    const struct file_store *fs = fs_of(s);
    *p = (struct store_progress){fs->written, fs->durable, fs->durable_seq, fs->kept_seq};
}
