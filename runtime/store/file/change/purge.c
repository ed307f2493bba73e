/* All messages go. */
#include "store/file/change/change.h"

#include <errno.h>
#include <stdio.h>

/* ---- a purge that a crash has interrupted ---- */

/* The Go server and earlier releases purge by moving a new last block into __new_msgs__, and then exchanging
 * the directories. The purge has happened once that block has arrived. */

static bool has_block(const struct files_list *l)
{
    for (size_t i = 0; i < l->count; i++) {
        size_t len = strlen(l->names[i]);
        if (len > 4 && strcmp(l->names[i] + len - 4, ".blk") == 0)
            return true;
    }
    return false;
}

/* The purge had not happened: what it had prepared goes, a block whose key it had moved away included. */
static enum store_rc undo_purge(struct file_store *fs, const char *fresh, const struct files_list *l)
{
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < l->count; i++) {
        size_t len = strlen(l->names[i]);
        char name[64], path[DISK_PATH_MAX];
        if (len <= 4 || len > 40 || strcmp(l->names[i] + len - 4, ".key") != 0)
            continue;
        snprintf(name, sizeof name, "%.*s.blk", (int)len - 4, l->names[i]);
        files_path(path, fs->msgs, name);
        rc = disk_unlink(fs->host.disk, path);
        rc = rc == -ENOENT ? 0 : rc;
    }
    if (rc == 0)
        rc = disk_sync_dir(fs->host.disk, fs->msgs);
    if (rc < 0 && rc != -ENOENT)
        return files_rc(rc);
    /* For good: were it found again, it would take a later block of that number with it. */
    enum store_rc removed = files_remove_tree(fs->host.disk, fresh);
    return removed == STORE_OK ? files_rc(disk_sync_dir(fs->host.disk, fs->dir)) : removed;
}

/* The block's arrival is made durable first: whoever moved it may have been killed before, or have failed. */
static enum store_rc redo_purge(struct file_store *fs, const char *fresh)
{
    enum store_rc rc = files_rc(disk_sync_dir(fs->host.disk, fresh));
    if (rc == STORE_OK)
        rc = files_remove_tree(fs->host.disk, fs->msgs);
    if (rc != STORE_OK)
        return rc;
    int disk_rc = disk_rename(fs->host.disk, fresh, fs->msgs);
    return files_rc(disk_rc < 0 ? disk_rc : disk_sync_dir(fs->host.disk, fs->dir));
}

enum store_rc fs_finish_purge(struct file_store *fs)
{
    struct disk *d = fs->host.disk;
    char fresh[DISK_PATH_MAX], old[DISK_PATH_MAX];
    files_path(fresh, fs->dir, "__new_msgs__");
    files_path(old, fs->dir, "__msgs__");
    SCOPED_FILES l = {};
    enum store_rc rc = files_list_dir(d, fresh, &l);
    if (rc == STORE_NOT_FOUND)
        rc = STORE_OK;
    else if (rc == STORE_OK)
        rc = has_block(&l) ? redo_purge(fs, fresh) : undo_purge(fs, fresh, &l);
    return rc == STORE_OK ? files_remove_tree(d, old) : rc;
}

/* ---- purging ---- */

static void empty_block(struct block *b)
{
    fetch_forget(b);
    b->msgs = b->bytes = b->tomb_max = b->tomb_bytes = b->top = 0;
    b->first = b->last + 1;
    b->first_ts = 0;
    b->tombs_known = true;
    seqset_clear(&b->deleted);
}

/* Takes the oldest blocks off the list, and empties the others but the last. Touches no file. */
static void forget_blocks(struct file_store *fs, size_t count)
{
    for (size_t i = 0; i + 1 < fs->block_count; i++)
        (i < count ? fs_retire_block : empty_block)(fs->blocks[i]);
    fs->block_count -= count;
    memmove(fs->blocks, fs->blocks + count, fs->block_count * sizeof(struct block *));
}

/* Queues the removal of the oldest blocks, and of all files that belong to no block. One job does them all,
 * so the journal makes that atomic. */
static enum store_rc unlink_oldest(struct file_store *fs, size_t count)
{
    char path[DISK_PATH_MAX];
    SCOPED_FILES l = {};
    enum store_rc rc = files_list_dir(fs->host.disk, fs->msgs, &l);
    if (rc != STORE_OK)
        return rc;
    fs_drop_index(fs);
    for (size_t i = 0; i < l.count; i++) {
        bool of_block = fs_block_number(l.names[i], ".blk") != 0 ||
                        fs_block_number(l.names[i], ".key") != 0 ||
                        fs_block_number(l.names[i], SUMMARY_SUFFIX) != 0;
        if (!of_block && !l.is_dir[i] && strcmp(l.names[i], INVENTORY_WITNESS) != 0 &&
            files_path(path, fs->msgs, l.names[i]))
            fs_unlink_path_later(fs, path);
    }
    for (size_t i = 0; i < count; i++)
        fs_unlink_later(fs, fs->blocks[i], false);
    /* With a sync interval, earlier unlinks rely on records that are never synced now. */
    for (size_t i = 0; fs->sync != STORE_SYNC_ALWAYS && i < fs->unlink_count; i++) {
        fs->unlinks[i].block = last_block(fs)->index;
        fs->unlinks[i].end = last_block(fs)->raw;
    }
    fs->unlinks_lead = true;
    fs->unlinks_purge = fs->sync != STORE_SYNC_NEVER;
    return STORE_OK;
}

/* Starts the block that remains. A floor is needed unless one entry of the journal removes all the others. */
static enum store_rc record_purge(struct file_store *fs, uint64_t last, bool needs_floor)
{
    enum store_rc rc = fs_new_block(fs);
    if (rc == STORE_OK && needs_floor) {
        fs->floor_due = 0;
        seqset_clear(&fs->unrecorded);
        rc = fs_put_tombstone(fs, last, FLOOR_TIME);
    }
    return rc == STORE_OK ? fs_tombstone(fs, last, fs->last_ts_set ? fs->last_ts : RECORD_TIME_NONE) : rc;
}

/* The subjects are forgotten, or left to the work. */
static void forget_subjects(struct file_store *fs, struct store_work *rest)
{
    uint8_t seed[16];
    if (fs->subjects == NULL)
        return;
    fs->host.random(fs->host.random_ctx, seed, sizeof seed);
    if (rest == NULL) {
        subject_index_clear(fs->subjects);
        return;
    }
    rest->subjects = fs->subjects;
    fs->subjects = subject_index_new(seed);
}

/* With a sync interval the shard writes by itself, so there is usually no job to wait for. */
static enum store_rc write_pending(struct file_store *fs)
{
    BLOCKING_EXEMPT(SYNC_FOR_BACKLOG);
    if (fs_may_retire_unwritten(fs) && fs->erases == NULL)
        return STORE_OK;
    if (fs->sync != STORE_SYNC_INTERVAL)
        return fs_commit_and_wait(fs);
    enum store_rc rc = fs_commit(&fs->base);
    return rc == STORE_OK && (fs->commit.out || fs->durable != fs->written) ? fs_commit_and_wait(fs) : rc;
}

/* `rest`: takes what is left to do; NULL: all is done at once. */
static enum store_rc purge_all(struct file_store *fs, uint64_t first_seq, uint64_t *purged,
                               struct store_work *rest)
{
    uint64_t msgs = fs->msg_count, bytes = fs->byte_count;
    if (first_seq > STORE_SEQUENCE_MAX + 1)
        return STORE_INVALID;
    *purged = msgs;
    if (msgs == 0 && first_seq <= fs->last + 1) /* The next steps wait for earlier removals. */
        return rest != NULL ? fs_commit(&fs->base) : STORE_OK;
    uint64_t last = first_seq > fs->last + 1 ? first_seq - 1 : fs->last;
    bool moved = last > fs->last;
    enum store_rc rc = write_pending(fs);
    if (rc != STORE_OK)
        return rc;
    size_t batch = fs_unlink_batch(fs);
    bool in_batches = rest != NULL && batch < fs->block_count;
    rc = record_purge(fs, last, in_batches || (fs->sync == STORE_SYNC_NEVER && fs->last > 0));
    size_t count = in_batches ? batch : fs->block_count - 1;
    if (rc == STORE_OK)
        rc = unlink_oldest(fs, count);
    if (rc != STORE_OK) {
        fs_undo(fs, rc);
        return rc;
    }
    forget_blocks(fs, count);
    fs_forget_losses(fs);
    struct block *b = last_block(fs);
    b->first = last + 1;
    b->last = last;
    b->tomb_max = in_batches ? last : 0;
    forget_subjects(fs, rest);
    due_heap_free(&fs->ttl);
    seqmap_free(&fs->handed_up);
    fs->msg_count = fs->byte_count = 0;
    fs->last = last;
    fs->first = last + 1;
    fs->first_ts = 0;
    fs->index_on_disk = false;
    fs->opened_index = 0;
    work_reset(fs->works, fs->last);
    fs_changed(fs);
    if (msgs > 0 || moved)
        fs_report(fs, -(int64_t)msgs, -(int64_t)bytes, 0, SLICE_EMPTY);
    return rest == NULL ? fs_commit_and_wait(fs) : fs_commit(&fs->base);
}

enum store_rc fs_purge_all(struct file_store *fs, uint64_t first_seq, uint64_t *purged)
{
    BLOCKING_EXEMPT(SYNC_FOR_SNAPSHOT);
    return purge_all(fs, first_seq, purged, NULL);
}

enum store_rc fs_purge_all_first(struct file_store *fs, uint64_t first_seq, struct store_cursor *c)
{
    c->work = work_begin(&fs->works, STORE_ALL);
    if (c->work == NULL)
        return STORE_NO_MEMORY;
    c->work->tidies = true;
    c->work->failures = fs->failures;
    enum store_rc rc = purge_all(fs, first_seq, &c->count, c->work);
    c->work->mark = fs->written;
    if (rc == STORE_OK)
        return STORE_MORE;
    work_end(&fs->works, c);
    return rc;
}

static bool has_emptied_block(const struct file_store *fs)
{
    return fs->block_count > 1 && fs->blocks[0]->msgs == 0 && fs->blocks[0]->durable == fs->blocks[0]->raw &&
           !block_awaits_erase(fs->blocks[0]);
}

/* Drops the next batch of blocks after the previous one has gone, so that each has a group commit of its own.
 */
static enum store_rc drop_batch(struct file_store *fs, struct store_work *w)
{
    enum store_rc rc = STORE_OK;
    if (fs_is_async(fs) && fs->durable < w->mark)
        return STORE_AGAIN;
    for (size_t n = fs_unlink_batch(fs); rc == STORE_OK && n > 0 && has_emptied_block(fs); n--)
        rc = fs_drop_if_useless(fs, fs->blocks[0]);
    w->mark = fs->written;
    if (rc == STORE_OK)
        rc = fs_commit(&fs->base);
    return rc == STORE_OK ? STORE_MORE : rc;
}

enum store_rc fs_purge_all_next(struct file_store *fs, size_t budget, struct store_cursor *c)
{
    if (has_emptied_block(fs)) {
        enum store_rc rc = drop_batch(fs, c->work);
        if (rc != STORE_MORE && rc != STORE_AGAIN)
            work_end(&fs->works, c);
        return rc;
    }
    if (c->work->subjects != NULL && !subject_index_free_some(c->work->subjects, &budget))
        return STORE_MORE;
    c->work->subjects = NULL;
    /* Consumers skip the messages when the purge ends, so no rollback may bring them back. A log repeats it.
     */
    if (fs_is_async(fs) && !fs->repair.has_peers && fs->durable < c->work->mark)
        return STORE_AGAIN;
    work_end(&fs->works, c);
    return STORE_OK;
}
