/* Opening: what lies on disk becomes the state in memory. */
#include "store/file/recovery/recovery.h"

#include "base/array.h"
#include "base/must.h"
#include "store/file/load/doubt.h"
#include "store/file/write/notes.h"
#include "store/file/load/salvage.h"
#include "store/file/load/unreadable.h"

#include <assert.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>

#define RECOVER_MAX 8 /* times that a recovery begins again, should each read find other damage */

/* Collects the numbers of the block files in a listing, in block_number_compare order. */
static void blocks_of(const struct files_list *l, struct block_numbers *out)
{
    *out = (struct block_numbers){.numbers = must_malloc((l->count + 1) * sizeof out->numbers[0])};
    for (size_t i = 0; i < l->count; i++) {
        uint32_t n = l->is_dir[i] ? 0 : fs_block_number(l->names[i], ".blk");
        if (n != 0)
            out->numbers[out->count++] = n;
    }
    qsort(out->numbers, out->count, sizeof out->numbers[0], block_number_compare);
}

/* The numbers of the block files, block_number_compare. */
enum store_rc fs_list_blocks(struct file_store *fs, struct block_numbers *out)
{
    SCOPED_FILES l = {};
    *out = (struct block_numbers){0};
    enum store_rc rc = files_list_dir(fs->host.disk, fs->msgs, &l);
    if (rc == STORE_OK)
        blocks_of(&l, out);
    return rc;
}

/* ---- keys that a crash left beside their blocks ---- */

static bool has_intact_record(const struct block *b, struct byte_buf *plain)
{
    struct salvage s = salvage_of(plain->ptr, plain->len, &b->hash);
    struct record r;
    struct damage d;
    size_t at;
    enum salvage_rc rc;
    while ((rc = salvage_next(&s, &r, &at, &d)) == SALVAGE_DAMAGE) {
    }
    return rc == SALVAGE_RECORD;
}

/* The block's file has a record (or a compressed form) under the key that is loaded now. */
static enum store_rc key_fits(struct block *b, bool *fits)
{
    SCOPED_BUF plain = {0};
    enum store_rc rc = block_load_key(b);
    if (rc == STORE_OK)
        rc = block_read_plain(b, &plain);
    *fits = rc == STORE_OK && (b->compressed || has_intact_record(b, &plain));
    return files_trouble(rc) ? rc : STORE_OK;
}

/* N.key.new: the block may be the rewritten one already. */
static enum store_rc settle_key(struct file_store *fs, uint32_t number)
{
    struct block *b = block_new(fs, number);
    char from[DISK_PATH_MAX], to[DISK_PATH_MAX];
    block_path(b, ".key.new", from);
    block_path(b, ".key", to);
    bool old_fits;
    enum store_rc known = key_fits(b, &old_fits);
    block_free(b);
    if (known == STORE_OK && !old_fits) /* The journal has the key only under its present name. */
        known = files_renew_or_sync(fs->host.disk, from, fs->msgs);
    if (known != STORE_OK)
        return known;
    int rc = old_fits ? disk_unlink(fs->host.disk, from) : disk_rename(fs->host.disk, from, to);
    if (rc == 0)
        rc = disk_sync_dir(fs->host.disk, fs->msgs);
    return files_rc(rc);
}

/* N.key.old: a replay has replaced the key, and the block may be older than the journal. */
static enum store_rc settle_old_key(struct file_store *fs, uint32_t number)
{
    struct block *b = block_new(fs, number);
    char old[DISK_PATH_MAX], key[DISK_PATH_MAX];
    bool new_fits, old_fits = false;
    block_path(b, ".key.old", old);
    block_path(b, ".key", key);
    enum store_rc rc = key_fits(b, &new_fits);
    if (rc == STORE_OK && !new_fits) {
        rc = block_load_key_file(b, old);
        rc = rc == STORE_OK ? key_fits(b, &old_fits) : files_trouble(rc) ? rc : STORE_OK;
    }
    block_free(b);
    if (rc == STORE_OK)
        rc = files_rc(old_fits ? disk_rename(fs->host.disk, old, key) : disk_unlink(fs->host.disk, old));
    return rc == STORE_OK ? files_rc(disk_sync_dir(fs->host.disk, fs->msgs)) : rc;
}

enum store_rc fs_settle_old_keys(struct file_store *fs)
{
    SCOPED_FILES l = {0};
    enum store_rc rc = fs->encrypted ? files_list_dir(fs->host.disk, fs->msgs, &l) : STORE_OK;
    for (size_t i = 0; rc == STORE_OK && i < l.count; i++) {
        uint32_t n = l.is_dir[i] ? 0 : fs_block_number(l.names[i], ".key.old");
        if (n != 0)
            rc = settle_old_key(fs, n);
    }
    return rc;
}

/* Names of former versions and of interrupted rewrites, and keys without a block. */
static enum store_rc tidy_folder(struct file_store *fs, const struct files_list *l)
{
    enum store_rc rc = STORE_OK;
    for (size_t i = 0; rc == STORE_OK && i < l->count; i++) {
        uint32_t n = l->is_dir[i] ? 0 : fs_block_number(l->names[i], ".key.new");
        if (n != 0 && fs->encrypted)
            rc = settle_key(fs, n);
    }
    for (size_t i = 0; rc == STORE_OK && i < l->count; i++) {
        static const char *const stale[] = {".idx", ".blk.tmp", ".new", ".key.tmp", ".key.new.tmp"};
        char path[DISK_PATH_MAX];
        bool gone = false;
        for (size_t k = 0; k < countof(stale); k++)
            gone |= fs_block_number(l->names[i], stale[k]) != 0;
        bool is_list = !l->is_dir[i] && strcmp(l->names[i], INHERITED_FILE) == 0;
        if (is_list && fs->generation == 0)
            rc = inherited_load(fs);
        gone &= !is_list && strcmp(l->names[i], INVENTORY_WITNESS) != 0;
        if (gone && !l->is_dir[i] && files_path(path, fs->msgs, l->names[i]))
            (void)disk_unlink(fs->host.disk, path); /* if it stays it is in nobody's way */
    }
    return rc;
}

/* Cleans up after a crash and finds the blocks. One listing serves all three steps, because the first two
 * neither add nor remove the name of a block, and the first leaves the markers alone. */
static enum store_rc survey_folder(struct file_store *fs, bool starting, struct block_numbers *out)
{
    SCOPED_FILES l = {};
    enum store_rc rc = files_list_dir(fs->host.disk, fs->msgs, &l);
    if (rc == STORE_OK)
        rc = tidy_folder(fs, &l);
    if (rc == STORE_OK && starting)
        rc = doubt_renew_marked(fs, &l);
    if (rc == STORE_OK) {
        blocks_of(&l, out);
        fs_survey_summaries(fs, &l, out);
    }
    return rc;
}

/* Removes the keys of blocks that were removed or never made, unless a lost block may return. */
static void drop_orphan_keys(struct file_store *fs, const struct block_numbers *blocks)
{
    SCOPED_FILES l = {};
    if (fs->repair.files.first != 0 || files_list_dir(fs->host.disk, fs->msgs, &l) != STORE_OK)
        return; /* the next rebuild finds them again */
    for (size_t i = 0; i < l.count; i++) {
        uint32_t n = l.is_dir[i] ? 0 : fs_block_number(l.names[i], ".key");
        char path[DISK_PATH_MAX];
        if (n != 0 && !block_numbers_have(blocks, n) && files_path(path, fs->msgs, l.names[i]))
            (void)disk_unlink(fs->host.disk, path); /* if it stays it is in nobody's way */
    }
}

/* ---- after the state is known ---- */

/* A sequence that an index.db knew of is never used again, though its record is gone. */
static enum store_rc restore_last(struct file_store *fs, const struct store_state *prior)
{
    if (prior->last <= fs->last)
        return STORE_OK;
    bool was_empty = fs->msg_count == 0;
    enum store_rc rc = fs_repair_note_lost_tail(fs, prior->last);
    if (fs->inventory.complete && !fs->repair.has_peers)
        fs_add_lost(fs, fs->last + 1, prior->last, 0);
    if (rc == STORE_OK &&
        fs_awaits_files(fs)) /* A tombstone would remove the message if its file returned. */
        return fs_skip(&fs->base, 0, prior->last - fs->last, prior->last_ts != 0, prior->last_ts);
    fs->last = prior->last;
    fs->last_ts = prior->last_ts;
    fs->last_ts_set = true;
    if (rc == STORE_OK)
        rc = fs_tombstone(fs, prior->last, prior->last_ts);
    struct block *b = last_block(fs);
    b->last = prior->last;
    b->first = b->msgs == 0 ? prior->last + 1 : b->first;
    if (was_empty)
        fs->first = fs->last + 1;
    return rc;
}

/* Returns the time for a recovery's expiry. After a crash the last message may lack its deferrable notes
 * (store/notes.h), so it stays until the owner has read it and sets the limits. The store commands open a
 * stream at INT64_MIN, when nothing has expired. */
static int64_t expiry_time(struct file_store *fs, int64_t now)
{
    bool spares_last = fs->generation == 0 && !fs->from_index && fs->msg_count > 0 &&
                       now >= INT64_MIN + fs->limits.max_age_ns &&
                       fs->last_ts <= now - fs->limits.max_age_ns && notes_may_exist(fs);
    return spares_last ? fs->last_ts + fs->limits.max_age_ns - 1 : now;
}

/* Repeats the removals by limits that are not recorded (tombstones.c). Age and the limit per subject come
 * first: messages that exceed them may lie anywhere, and must not evict older ones. */
static enum store_rc enforce_limits(struct file_store *fs, int64_t now)
{
    enum store_rc rc = STORE_OK;
    if (fs->limits.max_age_ns > 0 && fs->limits.marker_ttl_ns <= 0)
        rc = fs_expire_old(fs, expiry_time(fs, now));
    if (rc == STORE_OK)
        rc = fs_enforce_all(fs);
    fs_suspect_front(fs);
    return rc;
}

/* The last block takes appends, so it may not be compressed (it was not the last when it was), and it must
 * have its key. */
static enum store_rc check_last_block(struct file_store *fs)
{
    if (fs->block_count == 0)
        return fs_new_block(fs);
    struct block *b = last_block(fs);
    uint8_t head[5];
    char path[DISK_PATH_MAX];
    struct disk_file *f;
    if (b->index <= fs->inventory.lost_last) /* If that file returns, it must precede all new records. */
        return fs_new_block(fs);
    if (b->msgs > 0 && fs->last > b->last + BLOCK_GAPS_MAX) /* A tombstone is far ahead of the messages. */
        return fs_new_block(fs);
    if (block_remove_summary(b) != STORE_OK) /* It was sealed, and its successors are gone. */
        return fs_new_block(fs);
    block_path(b, ".blk", path);
    int rc = disk_open(fs->host.disk, path, DISK_READ, &f);
    if (rc < 0)
        return rc == -ENOENT ? STORE_OK : files_rc(rc);
    ssize_t n = disk_pread(f, head, sizeof head, 0);
    disk_close(f);
    if (n < 0)
        return unreadable_is_damage(fs, files_rc((int)n)) ? fs_new_block(fs) : files_rc((int)n);
    enum store_rc key = block_load_key(b);
    if (files_trouble(key))
        return key;
    if (key != STORE_OK)
        return fs_new_block(fs);
    if (n < (ssize_t)sizeof head)
        return STORE_OK;
    if (fs->encrypted && !b->plain_file && !crypt_block(&b->key, 0, head, head, sizeof head))
        return STORE_NO_MEMORY;
    b->compressed = memcmp(head, "cmp", 3) == 0;
    return b->compressed || b->plain_file || b->rekey ? fs_new_block(fs) : STORE_OK;
}

/* *prior: what is known of the last sequence. */
static enum store_rc recover_once(struct file_store *fs, int64_t now, struct store_state *prior,
                                  bool blocks_alone, bool use_summaries)
{
    struct store_state told = {0};
    struct block_numbers n;
    bool fits;
    bool starting = fs->generation == 0 && !blocks_alone;
    enum store_rc rc = survey_folder(fs, starting, &n);
    if (rc != STORE_OK)
        return rc;
    rc = fs_read_index(fs, n.count > 0 ? n.numbers[n.count - 1] : 0, &told, &fits);
    if (told.last > prior->last)
        *prior = told;
    fs->from_index = fits = fits && !blocks_alone && !fs_awaits_files(fs);
    if (rc == STORE_OK)
        rc = inventory_check(fs, fits, starting, prior);
    if (rc == STORE_OK && starting && !fits)
        rc = doubt_renew_last(fs, &n);
    if (rc == STORE_OK && !fits) {
        drop_orphan_keys(fs, &n);
        fs->repair.unverified = true;
        rc = fs_rebuild(fs, &n, use_summaries);
    } else if (rc == STORE_OK) {
        inherited_accept(fs);
        fs_add_unlisted(fs, &n);
    }
    free(n.numbers);
    fs->partial = rc != STORE_OK;
    if (rc == STORE_OK)
        inventory_check_loaded(fs, prior);
    if (rc == STORE_OK)
        rc = check_last_block(fs);
    if (rc == STORE_OK)
        rc = restore_last(fs, prior);
    if (rc == STORE_OK)
        rc = inherited_settle(fs);
    if (rc == STORE_OK)
        rc = fs_recover_ttl(fs, fits);
    if (rc == STORE_OK)
        rc = enforce_limits(fs, now);
    /* Before any file goes that these blocks make useless: what a killed process had written may be in memory
     * only. */
    return rc == STORE_OK ? fs_sync_blocks(fs) : rc;
}

enum store_rc fs_recover(struct file_store *fs, int64_t now)
{
    struct store_state prior = {0};
    struct listed_losses losses = {0};
    enum store_rc rc = fs->generation == 0 ? inventory_load(fs, &losses) : STORE_OK;
    bool gaps_are_known = fs->inventory.complete && fs->repair.has_peers && !fs->repair.unverified;
    int tries = 0;
    if (rc != STORE_OK) {
        free(losses.ranges);
        return rc;
    }
    fs->repair.first_seen = 0;
    if (fs->generation == 0) {
        fs->repair.files = losses.files;
        fs->repair.unlisted = !fs->inventory.complete;
    }
    do { /* again when a summary has failed, or a message that had to go was found to be lost */
        /* A summary would hide known damage, and the hole that a damaged journal has left in a block. */
        bool use_summaries = tries < 2 && (!fs->repair.damaged || (fs->repair.is_located && tries == 0)) &&
                             !storage_lost_claims(fs->host.port);
        fs->recount = false;
        rc = recover_once(fs, now, &prior, tries > 0, use_summaries);
        if (fs->recount)
            fs_forget_all(fs);
    } while (fs->recount && ++tries < RECOVER_MAX);
    fs->inventory.lost_last = fs->inventory.former_last.number = 0;
    fs->repair.unverified &= !(gaps_are_known && fs->inventory.complete);
    if (rc == STORE_OK)
        fs_restore_losses(fs, &losses);
    free(losses.ranges);
    return rc;
}

void fs_forget_all(struct file_store *fs)
{
    for (size_t i = 0; i < fs->block_count; i++)
        block_free(fs->blocks[i]);
    fs->block_count = fs->dropped_count = 0;
    fs->partial = true;
    for (struct block *b; (b = fs->dropped) != NULL; block_free(b))
        fs->dropped = b->next_dropped;
    fs_forget_erases(fs);
    if (fs->subjects != NULL)
        subject_index_clear(fs->subjects);
    due_heap_free(&fs->ttl);
    fs_forget_unlinks(fs);
    upkeep_cancel_index(fs);
    fs->msg_count = fs->byte_count = fs->first = fs->last = 0;
    fs->first_ts = fs->last_ts = 0;
    fs->last_ts_set = fs->ttl_counts_known = false;
    fs->maintain_at = fs->maintain_left = fs->compact_at = fs->compact_left = 0;
    fs_forget_searches(fs);
    fs->limit_work = (struct limit_work){0}; /* a reload enforces all limits */
    fs->floor_due = 0;
    fs->inventory.noted.index = fs->inventory.next_mark = 0;
    fs->age_from = 0;
    seqset_free(&fs->unrecorded);
}

/* The file ends at `size`, if its sync can be believed. */
static enum store_rc cut_in_place(struct file_store *fs, const char *path, const struct cut_file *c)
{
    struct disk_file *f;
    struct disk_stat st;
    int rc = disk_open(fs->host.disk, path, DISK_WRITE, &f);
    if (rc < 0)
        return files_rc(rc);
    rc = disk_file_stat(f, &st);
    if (rc == 0 && st.size > c->size)
        rc = disk_truncate(f, c->size);
    if (rc == 0)
        rc = doubt_sync_file(fs, c->block, f);
    disk_close(f);
    return files_rc(rc);
}

/* Cut the tails that a failed write has left, for good: what was reported as failed must not come back after
 * a crash. Where that fails, or a sync has failed before, only a copy of the file will do. */
static enum store_rc cut_tails(struct file_store *fs)
{
    while (fs->cut_count > 0) {
        struct cut_file *c = &fs->cuts[fs->cut_count - 1];
        char path[DISK_PATH_MAX];
        snprintf(path, sizeof path, "%s/%u.blk", fs->msgs, c->block);
        enum store_rc rc = c->again ? fs_renew_block(fs, c->block, c->size) : cut_in_place(fs, path, c);
        c->again = true;
        if (rc != STORE_OK && rc != STORE_NOT_FOUND)
            return rc;
        fs->cut_count--;
    }
    return fs_renew_suspects(fs);
}

static enum store_rc load_from_files(struct file_store *fs)
{
    fs_forget_all(fs);
    fs->generation++;
    fs->failed = STORE_OK;
    enum store_rc rc = fs_finish_purge(fs);
    if (rc == STORE_OK && fs_lacks_directory(fs))
        rc = files_rc(-ESTALE);
    enum store_rc cut = rc == STORE_OK ? cut_tails(fs) : rc;
    if (rc == STORE_OK)
        rc = fs_recover(fs, fs->opened_at);
    fs->loaded = rc == STORE_OK;
    if (rc != STORE_OK) {
        fs_log(fs, 3, "Could not be reloaded: %s", files_rc_text(rc));
        if (fs->block_count == 0)
            block_list_placeholder(fs);
    }
    return rc == STORE_OK ? cut : rc;
}

/* Reloads everything from the files. What was not durable is gone; the difference is reported. While the disk
 * lets nothing be written there are only reads; then what is loaded stays, and only the rest is tried again.
 */
enum store_rc fs_recover_again(struct file_store *fs)
{
    BLOCKING_EXEMPT(SYNC_FOR_REPAIR);
    if (fs->quiet)
        return fs->failed != STORE_OK ? fs->failed : STORE_IO; /* a failure during a reload is its own */
    uint64_t msgs = fs->msg_count, bytes = fs->byte_count;
    bool was_failed = fs->failed != STORE_OK;
    fs->quiet = true;
    if (fs_is_busy(fs))
        (void)fs_wait_idle(fs); /* The jobs must have ended, but their errors do not matter. */
    enum store_rc rc = was_failed && fs->loaded ? cut_tails(fs) : load_from_files(fs);
    fs->failed = STORE_OK;
    fs->listed_through = 0;
    fs->durable = ++fs->written;
    fs->durable_seq = fs->last;
    fs->kept_seq = 0;
    fs->index_stale = true;
    /* The journal may hold what failed, or bytes of a block whose number is going to be used again: they must
     * not come back. */
    fs->journaled |= was_failed;
    if (rc == STORE_OK && fs->journaled)
        rc = fs_settle(fs);
    if (rc == STORE_OK)
        rc = fs_settle_meta(fs);
    /* An index.db that did not fit must not begin to, now that the blocks are in order. */
    if (rc == STORE_OK && fs->index_on_disk)
        rc = fs_drop_index_now(fs);
    fs->quiet = false;
    fs->failed = rc;
    work_reset(fs->works, fs->last);
    if (rc != STORE_OK)
        fs_log(fs, 3, "Cannot store messages: %s", files_rc_text(rc));
    if (fs->msg_count != msgs || fs->byte_count != bytes)
        fs_report(fs, (int64_t)(fs->msg_count - msgs), (int64_t)(fs->byte_count - bytes), 0, SLICE_EMPTY);
    return rc;
}
