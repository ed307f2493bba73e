/* All messages go. */
#include "store/file/fs_private.h"

#include <errno.h>
#include <stdio.h>

/* ---- everything ---- */

/* Move the last block (which alone is left) into a fresh msgs folder. The block's arrival in __new_msgs__ is
 * the moment from which the purge has happened; fs_finish_purge completes it after a crash. Each step is
 * synced before the next. */
static int swap_folders(struct file_store *fs, struct block *b, bool keep_old)
{
    struct disk *d = fs->host.disk;
    char fresh[DISK_PATH_MAX], old[DISK_PATH_MAX], from[DISK_PATH_MAX], to[DISK_PATH_MAX], name[32];
    files_path(fresh, fs->dir, "__new_msgs__");
    files_path(old, fs->dir, "__msgs__");
    int rc = files_errno(files_remove_tree(d, fresh));
    if (rc == 0)
        rc = files_errno(files_remove_tree(d, old));
    if (rc == 0)
        rc = disk_mkdir(d, fresh);
    if (rc == 0)
        rc = disk_sync_dir(d, fs->dir);
    for (int step = 0; rc == 0 && step < 2; step++) {
        const char *suffix = step == 0 ? ".key" : ".blk";
        if (step == 0 && !fs->encrypted)
            continue;
        block_path(b, suffix, from);
        snprintf(name, sizeof name, "%u%s", b->index, suffix);
        files_path(to, fresh, name);
        rc = disk_rename(d, from, to);
        if (rc == 0)
            rc = disk_sync_dir(d, fresh);
    }
    if (rc == 0)
        rc = disk_rename(d, fs->msgs, old);
    if (rc == 0)
        rc = disk_rename(d, fresh, fs->msgs);
    if (rc == 0)
        rc = disk_sync_dir(d, fs->dir);
    if (rc == 0 && !keep_old && files_remove_tree(d, old) != STORE_OK)
        fs_log(fs, 2, "Purged messages in %s could not be removed", old); /* the next start tries again */
    return rc;
}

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
    struct files_list l;
    enum store_rc rc = files_list_dir(d, fresh, &l);
    if (rc == STORE_NOT_FOUND) {
        rc = STORE_OK;
    } else if (rc == STORE_OK) {
        rc = has_block(&l) ? redo_purge(fs, fresh) : undo_purge(fs, fresh, &l);
        files_free_list(&l);
    }
    return rc == STORE_OK ? files_remove_tree(d, old) : rc;
}

/* Nothing is left but the last block: forget the others without touching their files. */
static void forget_blocks_but_last(struct file_store *fs)
{
    struct block *keep = last_block(fs);
    for (size_t i = 0; i + 1 < fs->block_count; i++)
        block_free(fs->blocks[i]);
    fs->blocks[0] = keep;
    fs->block_count = 1;
}

/* Queues the removal of every file but those of the last block. One job does them all, so the journal makes
 * the purge atomic. */
static enum store_rc unlink_all_but_last(struct file_store *fs)
{
    char path[DISK_PATH_MAX];
    struct files_list l;
    enum store_rc rc = files_list_dir(fs->host.disk, fs->msgs, &l);
    if (rc != STORE_OK)
        return rc;
    fs_drop_index(fs);
    for (size_t i = 0; i < l.count; i++) {
        bool of_block = fs_block_number(l.names[i], ".blk") != 0 || fs_block_number(l.names[i], ".key") != 0;
        if (!of_block && !l.is_dir[i] && files_path(path, fs->msgs, l.names[i]))
            fs_unlink_path_later(fs, path);
    }
    files_free_list(&l);
    for (size_t i = 0; i + 1 < fs->block_count; i++)
        fs_unlink_later(fs, fs->blocks[i], false);
    for (size_t i = 0; i < fs->unlink_count;
         i++) { /* Earlier unlinks rely on records that are never synced now. */
        fs->unlinks[i].block = last_block(fs)->index;
        fs->unlinks[i].end = last_block(fs)->raw;
    }
    fs->unlinks_lead = fs->unlinks_purge = true;
    return STORE_OK;
}

/* A large store moves its directory instead, which leaves the deleting to later steps. */
static enum store_rc drop_all_but_last(struct file_store *fs, bool by_journal, bool keep_old)
{
    if (by_journal)
        return unlink_all_but_last(fs);
    enum store_rc rc = fs_settle(fs);
    if (rc == STORE_OK)
        rc = files_rc(swap_folders(fs, last_block(fs), keep_old));
    if (rc == STORE_OK)
        fs_forget_unlinks(fs);
    return rc;
}

/* The subjects are forgotten, or left to the work. */
static void forget_subjects(struct file_store *fs, struct store_work *rest)
{
    uint8_t seed[16];
    struct subject_index *fresh = NULL;
    if (fs->subjects == NULL)
        return;
    fs->host.random(fs->host.random_ctx, seed, sizeof seed);
    if (rest != NULL)
        fresh = subject_index_new(seed);
    if (fresh == NULL) {
        subject_index_clear(fs->subjects);
        return;
    }
    rest->subjects = fs->subjects;
    fs->subjects = fresh;
}

/* With a sync interval the shard writes by itself, so there is usually no job to wait for. */
static enum store_rc write_pending(struct file_store *fs)
{
    enum store_rc rc = fs_commit(&fs->base);
    return rc == STORE_OK && (fs->commit.out || fs->durable != fs->written) ? fs_commit_and_wait(fs) : rc;
}

/* `rest`: takes what is left to do; NULL: all is done at once. */
static enum store_rc purge_all(struct file_store *fs, uint64_t first_seq, uint64_t *purged,
                               struct store_work *rest)
{
    BLOCKING_EXEMPT(SYNC_FOR_REQUEST);
    uint64_t msgs = fs->msg_count, bytes = fs->byte_count;
    if (first_seq > STORE_SEQUENCE_MAX + 1)
        return STORE_INVALID;
    *purged = msgs;
    if (msgs == 0 && first_seq <= fs->last + 1)
        return STORE_OK;
    uint64_t last = first_seq > fs->last + 1 ? first_seq - 1 : fs->last;
    bool moved = last > fs->last;
    bool by_journal = fs->sync != STORE_SYNC_NEVER && fs_is_small(fs);
    enum store_rc rc = fs_names_by_journal(fs) ? fs_commit_and_wait(fs)
                       : by_journal            ? write_pending(fs)
                                               : fs_sync_now(&fs->base);
    if (rc == STORE_OK)
        rc = fs_new_block(fs);
    if (rc == STORE_OK)
        rc = fs_tombstone(fs, last, fs->last_ts_set ? fs->last_ts : RECORD_TIME_NONE);
    if (rc == STORE_OK)
        rc = drop_all_but_last(fs, by_journal, rest != NULL);
    if (rc != STORE_OK) {
        fs_reload(fs); /* whichever folder there is now says what the store holds */
        return rc;
    }
    forget_blocks_but_last(fs);
    struct block *b = last_block(fs);
    b->first = last + 1;
    b->last = last;
    b->tomb_max = 0;
    forget_subjects(fs, rest);
    due_heap_free(&fs->ttl);
    seqmap_free(&fs->handed_up);
    fs->msg_count = fs->byte_count = 0;
    fs->last = last;
    fs->first = last + 1;
    fs->first_ts = 0;
    fs->index_on_disk = false;
    work_reset(fs->works, fs->last);
    fs_changed(fs);
    if (msgs > 0 || moved)
        fs_report(fs, -(int64_t)msgs, -(int64_t)bytes, 0, SLICE_EMPTY);
    return rest == NULL ? fs_commit_and_wait(fs) : fs_commit(&fs->base);
}

enum store_rc fs_purge_all(struct file_store *fs, uint64_t first_seq, uint64_t *purged)
{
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
    if (rc == STORE_OK)
        return STORE_MORE;
    work_end(&fs->works, c);
    return rc;
}

/* One of the files, then some of the subjects. What stays because of a failure, the next start removes. */
enum store_rc fs_purge_all_next(struct file_store *fs, size_t budget, struct store_cursor *c)
{
    struct files_list l;
    char old[DISK_PATH_MAX], path[DISK_PATH_MAX];
    files_path(old, fs->dir, "__msgs__");
    if (files_list_dir(fs->host.disk, old, &l) == STORE_OK) {
        bool gone = l.count > 0 && files_path(path, old, l.names[0]) && disk_unlink(fs->host.disk, path) == 0;
        files_free_list(&l);
        if (gone)
            return STORE_MORE;
        (void)files_remove_tree(fs->host.disk, old);
    }
    if (c->work->subjects != NULL && !subject_index_free_some(c->work->subjects, &budget))
        return STORE_MORE;
    c->work->subjects = NULL;
    work_end(&fs->works, c);
    return STORE_OK;
}
