/* Background work, a bounded piece a call. */
#include "store/file/fs_private.h"
#include "store/file/write/notes.h"

#include "base/duration.h"
#include "base/turn_work.h"
#include "store/maintenance.h"
#include "store/notes.h"

#define BLOCKS_A_CALL  16
#define LIMITS_A_CALL  10000 /* removals for an update that was abandoned */
#define MINOR_APART    NS_PER_SECOND
#define INDEX_INTERVAL (120 * NS_PER_SECOND)
#define IDLE_CLOSE     (30 * NS_PER_SECOND)

/* A block that a running purge has not passed yet would have to be compacted twice. */
static bool awaits_purge(const struct block *b)
{
    const struct store_work *w = b->fs->works;
    while (w != NULL && (w->left == 0 || w->at > b->last || w->last < b->first))
        w = w->next;
    return w != NULL;
}

/* Returns true if the stream is being written and its limits are about to remove the rest of the block. */
static bool is_being_evicted(const struct block *b, int64_t now)
{
    const struct file_store *fs = b->fs;
    return b->first == fs->first && b->deleted.count == 0 &&
           (fs->limits.max_msgs > 0 || fs->limits.max_bytes > 0) &&
           (fs->written != fs->idle_mark || now - fs->idle_since < MINOR_APART);
}

/* Returns true if max_age removes the rest of the block within a second. A TTL can exempt a message. */
static bool is_expiring(const struct block *b, int64_t now)
{
    const struct file_store *fs = b->fs;
    return fs->limits.max_age_ns > 0 && !fs->limits.allow_ttl &&
           b->last_ts <= now + MINOR_APART - fs->limits.max_age_ns;
}

/* Returns true if the block is to be compacted now. Minor compactions are done once a second. */
static bool compaction_is_due(struct file_store *fs, const struct block *b, int64_t now)
{
    if (!block_is_worth_compacting(b) || awaits_purge(b))
        return false;
    if (b->msgs == 0 || !block_compaction_is_minor(b))
        return true;
    /* The copy must not take the headroom from the acks that are emptying the block. */
    if (is_being_evicted(b, now) || is_expiring(b, now) ||
        !storage_has_room(storage_of(fs->host.port), b->bytes))
        return false;
    if (fs->minor_at != 0 && now > fs->minor_at && now - fs->minor_at < MINOR_APART)
        return false;
    fs->minor_at = now;
    return true;
}

/* Deletes a block without messages. Its needed tombstones are copied if they are the smaller part of it. */
static enum store_rc care_for_empty(struct file_store *fs, struct block *b, bool *worked)
{
    size_t blocks = fs->block_count;
    bool must_read = !b->tombs_known; /* to learn its tombstones, or to copy the needed ones */
    enum store_rc rc = must_read ? STORE_OK : fs_tombstones_needed(b, &must_read);
    *worked = block_is_worth_compacting(b);
    if (rc == STORE_OK && *worked)
        return must_read && compaction_needs_job(b) ? compaction_start(b) : block_compact_empty(b);
    if (rc == STORE_OK)
        rc = fs_drop_if_useless(fs, b);
    *worked |= fs->block_count < blocks;
    return rc;
}

/* Does what one block needs. Sets *worked if that took reading or writing the block. */
static enum store_rc care_for(struct file_store *fs, struct block *b, int64_t now, bool *worked)
{
    bool foreign = b->plain_file || b->rekey;
    if (fs->compress) /* The summary says that the block is compressed, which index.db does not. */
        (void)block_open_summary(b);
    if (!is_last(b) && b->durable < b->raw && block_jobs_cover_small_blocks(fs))
        return fs_commit(&fs->base); /* Its completion asks for another round. */
    enum store_rc rc = b->msgs == 0 && !is_last(b) ? care_for_empty(fs, b, worked) : STORE_OK;
    if (rc != STORE_OK || *worked || is_last(b))
        return rc;
    bool compact = !foreign && compaction_is_due(fs, b, now);
    *worked = foreign || compact || block_is_worth_compressing(b);
    if (!*worked)
        return STORE_OK;
    if (compact && compaction_needs_job(b))
        return compaction_start(b);
    if (foreign || compact || b->durable < b->raw || !compression_needs_job(fs, b->raw))
        rc = fs_prepare_rewrite(fs);
    if (rc == STORE_OK && (foreign || compact))
        rc = foreign ? block_convert(b) : block_compact(b);
    if (rc != STORE_OK || !block_is_worth_compressing(b))
        return rc;
    if (!compression_needs_job(fs, b->raw))
        return foreign || compact ? STORE_OK : block_compress(b);
    if (fs->jobs[BLOCK_JOB_COMPRESS] == NULL)
        return compression_start(b);
    fs->maintain_left = fs->block_count; /* The round comes back to the block after the present job. */
    return STORE_OK;
}

/* A compression may wait long behind those of other stores. The major compactions have a round of their own
 * for that time, because garbage keeps coming. */
static enum store_rc compact_meanwhile(struct file_store *fs, int64_t now)
{
    bool worked = false;
    enum store_rc rc = STORE_OK;
    for (size_t n = 0; rc == STORE_OK && !worked && n < BLOCKS_A_CALL && fs->compact_left > 0; n++) {
        size_t blocks = fs->block_count;
        if (fs->compact_at >= blocks)
            fs->compact_at = 0;
        size_t left = fs->compact_left;
        if (block_needs_major_compaction(fs->blocks[fs->compact_at]))
            rc = care_for(fs, fs->blocks[fs->compact_at], now, &worked);
        fs->compact_at += fs->block_count >= blocks;
        fs->compact_left = left - 1;
    }
    return rc;
}

/* Goes round the blocks from the oldest, whose compaction makes the tombstones in newer ones unneeded. */
static enum store_rc care_for_some(struct file_store *fs, int64_t now)
{
    bool worked = false;
    enum store_rc rc = block_job_continue(fs, BLOCK_JOB_COMPRESS);
    bool compacting = fs->jobs[BLOCK_JOB_COMPACT] != NULL;
    if (rc == STORE_OK)
        rc = block_job_continue(fs, BLOCK_JOB_COMPACT);
    if (rc != STORE_OK || compacting) /* the job is pending, or applying it has filled this step */
        return rc;
    if (fs->jobs[BLOCK_JOB_COMPRESS] != NULL) /* the round continues after the job */
        return compact_meanwhile(fs, now);
    for (size_t n = 0; rc == STORE_OK && !worked && n < BLOCKS_A_CALL && n < fs->block_count; n++) {
        size_t blocks = fs->block_count, left = fs->maintain_left;
        if (fs->maintain_at >= blocks)
            fs->maintain_at = 0;
        rc = care_for(fs, fs->blocks[fs->maintain_at], now, &worked);
        fs->maintain_at += fs->block_count >= blocks;
        /* After a failure the next second is soon enough. */
        fs->maintain_left = rc != STORE_OK || left == 0 ? 0 : left - 1;
    }
    return rc;
}

/* Tombstones that were needed may have become garbage since. */
static void reconsider_tombstones(struct file_store *fs)
{
    for (size_t i = 0; fs->reclaimed && i < fs->block_count; i++) {
        fs->blocks[i]->tomb_bytes = 0;
        block_schedule_maintenance(fs->blocks[i]);
    }
    fs->reclaimed = false;
}

/* The last block's file is closed when nothing was written for a while; an append opens it again. The storage
 * syncs what only the journal has of it. */
static void close_idle(struct file_store *fs, int64_t now)
{
    struct block *b = last_block(fs);
    if (fs->written != fs->idle_mark) {
        fs->idle_mark = fs->written;
        fs->idle_since = now;
        return;
    }
    if (now - fs->idle_since >= IDLE_CLOSE)
        draft_drop(b);
    if (b->file == NULL || fs->commit.out || b->durable < b->raw ||
        (b->needs_sync && fs->sync != STORE_SYNC_ALWAYS) || now - fs->idle_since < IDLE_CLOSE)
        return;
    storage_file_truncate(b->file, b->raw);
    storage_file_release(b->file);
    b->file = NULL;
    b->reserved = 0;
    b->disk = b->raw;
}

static enum store_rc sync_by_timer(struct file_store *fs, int64_t now)
{
    if (fs->sync != STORE_SYNC_INTERVAL || now < fs->sync_due)
        return STORE_OK;
    int64_t interval = fs->sync_interval > 0 ? fs->sync_interval : STORE_SYNC_INTERVAL_NS;
    /* Delay the first sync by a random 50 to 100% of the interval, so streams do not all sync at once. */
    if (fs->sync_due == 0) {
        uint32_t chance;
        fs->host.random(fs->host.random_ctx, &chance, sizeof chance);
        fs->sync_due = now + interval / 2 + (int64_t)((double)interval / 2 * chance / UINT32_MAX);
        return STORE_OK;
    }
    fs->sync_due = now + interval;
    fs->upkeep.sync_wanted = true;
    notes_sync_later(fs);
    return fs_commit(&fs->base);
}

static enum store_rc index_by_timer(struct file_store *fs, int64_t now)
{
    if (now < fs->index_due || fs->upkeep.out || fs->unlink_count + fs->commit.unlink_count > 0)
        return STORE_OK;
    bool first = fs->index_due == 0;
    uint32_t chance;
    fs->host.random(fs->host.random_ctx, &chance, sizeof chance);
    fs->index_due = now + INDEX_INTERVAL + (int64_t)(30e9 * chance / UINT32_MAX);
    reconsider_tombstones(fs);
    for (size_t i = 0; i < fs->block_count; i++)
        fs->blocks[i]->summary_failed = false;
    if (first || !fs->index_stale)
        return STORE_OK;
    if (fs_index_is_large(fs)) {
        fs_log(fs, 0, "store state too big for optional write");
        /* Otherwise nothing would show a start after a crash that the last block has lost its end. */
        if (fs->sync == STORE_SYNC_ALWAYS || (!last_block(fs)->needs_sync && !last_block(fs)->new_name))
            inventory_claim_last(fs);
        return STORE_OK;
    }
    enum store_rc rc = upkeep_plan_index(fs);
    return rc == STORE_OK ? fs_commit(&fs->base) : rc;
}

/* Again what an append could not do. */
static enum store_rc enforce_again(struct file_store *fs)
{
    TURN_EXEMPT(); /* LIMITS_A_CALL bounds it, but after a failure any subject may exceed its limit. */
    if (fs_apply_limits(fs, LIMITS_A_CALL) || !fs->over_limits)
        return STORE_OK;
    return fs_enforce_all(fs);
}

/* An open file still takes writes after another program has deleted its directory. */
static void check_directory(struct file_store *fs)
{
    if (last_block(fs)->file == NULL || !fs_lacks_directory(fs))
        return;
    fs_log(fs, 3, "Its directory was deleted or moved while the server ran");
    fs_undo(fs, files_rc(-ESTALE));
}

enum store_rc fs_maintain(struct store *s, int64_t now)
{
    struct file_store *fs = fs_of(s);
    if (fs->closed)
        return STORE_CLOSED;
    if (fs->failed != STORE_OK)
        return fs_reload(fs);
    check_directory(fs);
    if (fs->failed != STORE_OK)
        return fs->failed;
    uint64_t written = fs->written;
    fs_age_searches(fs, now);
    fs_copy_blocks_with_failed_fsync(fs);
    fs_probe_disk(fs);
    inherited_maintain(fs);
    enum store_rc rc = fs_renew_suspects(fs);
    if (rc == STORE_OK)
        rc = enforce_again(fs);
    /* On a full disk this fails, and the rest must go on: it frees space. */
    enum store_rc recorded = rc == STORE_OK ? fs_record_removals(fs) : STORE_OK;
    if (rc == STORE_OK && recorded == STORE_OK)
        recorded = fs_settle_meta(fs);
    notes_flush_deferred(fs, now);
    if (rc == STORE_OK)
        rc = sync_by_timer(fs, now);
    if (rc == STORE_OK && fs->written == fs->idle_mark && now - fs->idle_since >= IDLE_CLOSE)
        rc = fs_drop_empty_last(fs);
    if (rc == STORE_OK)
        rc = care_for_some(fs, now);
    if (fs->failed == STORE_OK)
        fs_maintain_summaries(fs);
    if (rc == STORE_OK)
        rc = index_by_timer(fs, now);
    /* Files that were dropped are deleted by a commit. */
    if (rc == STORE_OK && (inventory_maintain(fs) || fs->written != written))
        rc = fs_commit(s);
    if (rc != STORE_OK)
        fs->maintain_left = fs->compact_left = 0;
    close_idle(fs, now);
    return rc != STORE_OK ? rc : recorded;
}

/* Returns true if fs_maintain may have work that has no deadline. Any store with several blocks counts. */
static bool may_have_unscheduled_work(struct file_store *fs)
{
    struct store_status status;
    fs_status(&fs->base, &status);
    return status.failure != STORE_OK || status.backlog || fs->block_count > 1 || fs_is_busy(fs) ||
           fs->durable != fs->written || fs->idle_mark != fs->written || fs->unlink_count > 0 ||
           fs->upkeep.sync_wanted || fs->upkeep.index.len > 0 || fs->gaps != NULL ||
           fs->unrenewed.count > 0 || fs->inherited.unsaved || fs->over_limits || fs->limit_work.totals ||
           fs->limit_work.excess > 0 || fs_has_unrecorded(fs) || fs->meta_in_doubt ||
           store_notes_status(&fs->base).lags || inventory_has_unwritten_changes(fs);
}

int64_t store_maintenance_due(struct store *s, int64_t now)
{
    if (s->kind != STORE_FILE)
        return STORE_TIME_NONE;
    struct file_store *fs = fs_of(store_local(s));
    if (fs->closed || may_have_unscheduled_work(fs))
        return now;
    const struct block *b = last_block(fs);
    int64_t due = fs->index_stale ? fs->index_due : INT64_MAX;
    if (fs->sync == STORE_SYNC_INTERVAL && fs->sync_due < due &&
        (fs->upkeep.synced != fs->written || b->needs_sync || b->new_name || fs->notes != NULL))
        due = fs->sync_due;
    if (now - fs->idle_since < IDLE_CLOSE && fs->idle_since + IDLE_CLOSE < due)
        due = fs->idle_since + IDLE_CLOSE;
    return due == INT64_MAX ? STORE_TIME_NONE : due;
}
