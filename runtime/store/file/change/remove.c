/* One message goes. */
#include "store/file/change/change.h"

#include "base/must.h"
#include "base/turn_work.h"
#include "store/file/write/notes.h"
#include "store/repeat.h"

#include <assert.h>
#include <stdio.h>

#define KEPT_EMPTY_MAX (UINT64_C(1) << 20) /* bytes of a last block that stays without messages */
#define SHORT_SUBJECT  256

void fs_report(struct file_store *fs, int64_t msgs, int64_t bytes, uint64_t seq, slice subject)
{
    if (msgs < 0) {
        fs_note_removal(fs, seq, subject);
        notes_precede_removal(fs, seq);
    }
    if (fs->hooks.changed != NULL && !fs->quiet)
        fs->hooks.changed(fs->hooks.ctx, msgs, bytes, seq, subject);
}

void fs_update_first(struct file_store *fs)
{
    for (size_t i = 0; i < fs->block_count; i++) {
        const struct block *b = fs->blocks[i];
        if (b->msgs == 0)
            continue;
        fs->first = b->first;
        fs->first_ts = b->first_ts;
        return;
    }
    fs->first = fs->last + 1;
    fs->first_ts = 0;
}

/* The key goes behind its block: without it the block could not be read. */
void fs_unlink_later(struct file_store *fs, const struct block *b, bool last)
{
    char path[DISK_PATH_MAX];
    if (last && fs->unlink_count > 0)
        fs_unlink_path_later(fs, NULL);
    block_unlink_summary_later(b);
    block_path(b, ".blk", path);
    fs_unlink_path_later(fs, path);
    if (fs->encrypted) {
        fs_unlink_path_later(fs, NULL);
        block_path(b, ".key", path);
        fs_unlink_path_later(fs, path);
    }
    fs_changed(fs);
}

/* Before a block goes all its bytes are on disk, and what waits to go behind them has gone. They may tell of
 * removals: without them, younger records could be there and these not. */
static enum store_rc write_out(struct file_store *fs, const struct block *b)
{
    BLOCKING_EXEMPT(SYNC_FOR_BACKLOG);
    if (block_awaits_erase(b))
        return fs_commit_and_wait(fs);
    if (b->handed == b->raw || fs_may_retire_unwritten(fs))
        return STORE_OK;
    return fs_defers_unlinks(fs) && !fs->commit.out ? fs_commit(&fs->base) : fs_commit_and_wait(fs);
}

/* Out of the list and the memory; the file goes behind the next commit, index.db, which names it, before it,
 * and tombstones only behind what they are for. Counts are the caller's. */
static enum store_rc discard_block(struct file_store *fs, struct block *b)
{
    BLOCKING_EXEMPT(SYNC_FOR_BACKLOG);
    enum store_rc rc = write_out(fs, b);
    if (rc == STORE_OK && fs->commit.out && fs->commit.block == b && !fs_may_retire_unwritten(fs))
        rc = fs_wait_idle(fs);
    if (rc != STORE_OK)
        return rc;
    /* The upkeep unlinks late, so records have to tell of the removals meanwhile. */
    if (fs_defers_unlinks(fs) && (b->unrecorded || fs_record_removals(fs) != STORE_OK))
        fs->unlinks_lead = true;
    fs_drop_index(fs);
    fs_unlink_later(fs, b, !b->tombs_known || b->tomb_max > 0);
    fs->reclaimed = true;
    block_unlist(fs, b);
    fs_retire_block(b);
    return STORE_OK;
}

/* A record outside the block, which has no messages, tells of the stream's last sequence. */
static bool last_is_told_elsewhere(const struct file_store *fs, const struct block *b)
{
    const struct block *holder = block_of(fs, fs->last);
    if (holder != NULL && block_is_live(holder, fs->last))
        return true;
    for (size_t i = fs->block_count; i-- > 0;) {
        const struct block *other = fs->blocks[i];
        if (other != b && other->tombs_known && other->top == fs->last)
            return true;
    }
    return false;
}

/* Returns true if maintenance drops the block after it is written. An unlink among the records that wait
 * would split their job in two. */
static bool is_dropped_later(const struct block *b)
{
    const struct file_store *fs = b->fs;
    return !b->unrecorded && fs_is_async(fs) &&
           ((b->durable < b->raw && fs->sync == STORE_SYNC_ALWAYS) || block_awaits_erase(b));
}

enum store_rc fs_drop_if_useless(struct file_store *fs, struct block *b)
{
    bool needed;
    if (b->msgs > 0 || is_last(b) || is_dropped_later(b))
        return STORE_OK;
    enum store_rc rc = fs_tombstones_needed(b, &needed);
    if (rc == STORE_OK && needed)
        block_schedule_maintenance(b);
    /* Without this file, recovery could not repeat the removals in older ones. Maintenance tries again. */
    if (rc == STORE_OK && !needed && b != fs->blocks[0] && fs_has_unrecorded(fs))
        needed = fs->quiet || fs_record_removals(fs) != STORE_OK;
    if (rc == STORE_OK && !needed && b->top == fs->last && !last_is_told_elsewhere(fs, b))
        rc = fs_tombstone(fs, fs->last, fs->last_ts_set ? fs->last_ts : RECORD_TIME_NONE);
    return rc == STORE_OK && !needed ? discard_block(fs, b) : rc;
}

/* A work queue often becomes empty, so a small last block is kept, instead of being recreated each time. */
static bool should_keep_emptied_block(const struct block *b)
{
    return is_last(b) && b->raw <= KEPT_EMPTY_MAX && b->fs->failure == STORE_OK;
}

/* If the block holds the stream's last sequence and is about to lose its last message, records that sequence
 * in a new block. */
static enum store_rc preserve_last_seq(struct file_store *fs, struct block *b, bool *wrote)
{
    *wrote = is_last(b) || b->last == fs->last;
    if (!*wrote)
        return STORE_OK;
    uint64_t last = b->last;
    int64_t ts = last == fs->last ? fs->last_ts : b->last_ts; /* an erased record has lost its own */
    if (is_last(b)) {
        enum store_rc rc = fs_new_block(fs);
        if (rc != STORE_OK)
            return rc;
    }
    return fs_tombstone(fs, last, ts);
}

enum store_rc fs_drop_empty_last(struct file_store *fs)
{
    struct block *b = last_block(fs);
    const struct block *holder = block_of(fs, fs->last);
    bool wrote;
    if (b->msgs > 0 || b->base == UINT64_MAX || b->raw <= RECORD_MIN || b->last != fs->last ||
        (holder != NULL && block_is_live(holder, fs->last)))
        return STORE_OK;
    enum store_rc rc = preserve_last_seq(fs, b, &wrote);
    return rc == STORE_OK ? fs_drop_if_useless(fs, b) : rc;
}

/* The time of the block's first message when `seq` is gone; a damaged one has that of the one before. */
static enum store_rc first_ts_without(struct block *b, uint64_t seq, int64_t *ts)
{
    struct store_msg m;
    *ts = b->first_ts;
    if (seq != b->first || b->msgs == 1)
        return STORE_OK;
    enum store_rc rc = block_message(b, seqset_next_gap(&b->deleted, seq + 1), &m);
    if (rc == STORE_OK)
        *ts = m.ts;
    return rc == STORE_NOT_FOUND ? STORE_OK : rc;
}

/* The first live message of the block is gone: the next one is the first. */
static void advance_first(struct block *b, uint64_t gone, int64_t ts)
{
    uint64_t next = seqset_next_gap(&b->deleted, gone + 1);
    seqset_remove_below(&b->deleted, next);
    b->first = next;
    b->first_ts = ts;
}

/* Books of the block and the stream without the message. */
static void uncount(struct file_store *fs, struct block *b, uint64_t seq, uint64_t size, int64_t first_ts)
{
    if (seq != b->first && b->msgs > 1)
        seqset_insert(&b->deleted, seq);
    b->msgs--;
    b->bytes -= size;
    fs->msg_count--;
    fs->byte_count -= size;
    if (b->msgs == 0) {
        b->first = b->last + 1;
        b->first_ts = 0;
        seqset_clear(&b->deleted);
    } else if (seq == b->first) {
        advance_first(b, seq, first_ts);
    }
    seqmap_remove(&fs->handed_up, seq);
    if (seq == fs->first)
        fs_update_first(fs);
}

/* Writes the tombstone, or notes that it is due. */
static void record_superseded(struct file_store *fs, uint64_t seq, int64_t ts)
{
    if (fs->quiet || fs_tombstone(fs, seq, ts) != STORE_OK)
        seqset_insert(&fs->unrecorded, seq);
}

/* The last message of a block needs no tombstone if the block's file is deleted at once. */
static enum store_rc record_requested(struct file_store *fs, struct block *b, uint64_t seq, int64_t ts)
{
    bool needed = true;
    enum store_rc rc = b->msgs == 1 && !fs_defers_unlinks(fs) && !is_dropped_later(b)
                           ? fs_tombstones_needed(b, &needed)
                           : STORE_OK;
    b->unrecorded |= !needed;
    if (rc == STORE_OK && needed)
        return fs_tombstone(fs, seq, ts);
    return rc == STORE_OK && b != fs->blocks[0] ? fs_record_removals(fs) : rc;
}

/* Records the removal before the counts change. If only a part of the records could be written, the store is
 * rolled back: otherwise a restart would remove a message that is still counted. */
static enum store_rc record_removal(struct file_store *fs, struct block *b, uint64_t seq, int64_t ts,
                                    enum removal how)
{
    uint64_t before = fs->written;
    bool wrote = false;
    const bool stays = b->msgs == 1 && how == REMOVAL_TOMBSTONE && should_keep_emptied_block(b);
    enum store_rc rc = b->msgs == 1 && !stays ? preserve_last_seq(fs, b, &wrote) : STORE_OK;
    if (rc == STORE_OK && !(wrote && b->last == seq)) {
        if (how == REMOVAL_TOMBSTONE && !stays)
            rc = record_requested(fs, b, seq, ts);
        else if (how == REMOVAL_ERASE || stays)
            rc = fs_tombstone(fs, seq, ts);
        else if (how == REMOVAL_SUBJECT)
            record_superseded(fs, seq, ts);
    }
    if (rc != STORE_OK && fs->written != before)
        fs_undo(fs, rc);
    if (rc == STORE_OK && how == REMOVAL_FRONT)
        fs->floor_due = seq;
    if (rc == STORE_OK && how == REMOVAL_UNRECORDED)
        b->unrecorded = true;
    return rc;
}

/* Takes a message whose removal is recorded out of the counts and indexes, and reports it. */
static void forget_message(struct file_store *fs, struct block *b, uint64_t seq, slice subject, uint64_t size,
                           int64_t first_ts)
{
    turn_spend(TURN_REMOVAL_COST);
    bool interior = seq != fs->first;
    uncount(fs, b, seq, size, first_ts);
    const struct subject_entry *left =
        fs->subjects != NULL && subject.len > 0 ? subject_index_remove(fs->subjects, subject, seq) : NULL;
    if (left == NULL || left->last < seq || left->last_bound)
        draft_note_lost_subject(b);
    if (interior)
        block_schedule_maintenance(b);
    work_on_removed(fs->works, subject, seq);
    fs_changed(fs);
    fs_report(fs, -1, -(int64_t)size, seq, subject);
}

enum store_rc fs_remove_loaded(struct file_store *fs, struct block *b, const struct store_msg *m,
                               enum removal how)
{
    uint64_t seq = m->seq;
    uint64_t size = record_size(m->subject.len, m->hdr.len, m->data.len);
    uint8_t room[SHORT_SUBJECT]; /* The subject is copied, because a new block can evict the image. */
    uint8_t *subject = m->subject.len <= sizeof room ? room : must_malloc(m->subject.len);
    memcpy(subject, m->subject.ptr, m->subject.len);
    int64_t first_ts;
    enum store_rc rc = first_ts_without(b, seq, &first_ts);
    if (rc == STORE_OK)
        rc = record_removal(fs, b, seq, m->ts, how);
    if (rc == STORE_OK)
        forget_message(fs, b, seq, slice_make(subject, m->subject.len), size, first_ts);
    if (subject != room)
        free(subject);
    if (rc == STORE_OK && how == REMOVAL_ERASE && !fs->encrypted)
        rc = block_erase(b, seq);
    return rc == STORE_OK ? fs_drop_if_useless(fs, b) : rc;
}

enum store_rc fs_remove_message(struct file_store *fs, struct block *b, uint64_t seq, enum removal how)
{
    struct store_msg m;
    enum store_rc rc = block_message(b, seq, &m);
    if (rc == STORE_NOT_FOUND)
        return fs_remove_lost(fs, seq);
    return rc == STORE_OK ? fs_remove_loaded(fs, b, &m, how) : rc;
}

/* The tombstone has no timestamp. Only that of the stream's last sequence is ever needed. */
enum store_rc fs_remove_superseded(struct file_store *fs, struct block *b, uint64_t seq, slice subject,
                                   uint64_t size)
{
    assert(seq != b->first);
    enum store_rc rc = record_removal(fs, b, seq, RECORD_TIME_NONE, REMOVAL_SUBJECT);
    if (rc == STORE_OK)
        forget_message(fs, b, seq, subject, size, b->first_ts);
    return rc;
}

/* Takes the block's live messages, which all have this subject, out of the subject index unread. */
static void forget_one_subject(struct file_store *fs, struct block *b, slice subject)
{
    for (uint64_t seq = b->first; seq <= b->last; seq = seqset_next_gap(&b->deleted, seq + 1)) {
        subject_index_remove(fs->subjects, subject, seq);
        work_on_removed(fs->works, subject, seq);
    }
}

enum store_rc fs_drop_block(struct file_store *fs, struct block *b)
{
    return fs_drop_block_of(fs, b, SLICE_EMPTY);
}

enum store_rc fs_drop_block_of(struct file_store *fs, struct block *b, slice subject)
{
    enum store_rc rc = write_out(fs, b);
    if (rc != STORE_OK)
        return rc;
    uint64_t msgs = b->msgs, bytes = b->bytes, before = fs->written;
    bool wrote;
    if (b != fs->blocks[0])
        rc = fs_record_removals(fs);
    if (rc == STORE_OK)
        rc = preserve_last_seq(fs, b, &wrote);
    if (rc == STORE_OK)
        rc = fs_copy_needed_tombstones(b, UINT64_MAX);
    if (rc == STORE_OK && subject.len > 0)
        forget_one_subject(fs, b, subject);
    else if (rc == STORE_OK && fs->subjects != NULL)
        rc = fs_forget_subjects(fs, b);
    if (rc != STORE_OK) {
        if (fs->written != before)
            fs_undo(fs, rc); /* the last message is remembered as removed */
        return rc;
    }
    if (fs->handed_up.count > 0)
        seqmap_remove_between(&fs->handed_up, b->first, b->last);
    if (fs_defers_unlinks(fs) && msgs > 0 && b->first == fs->first)
        fs->floor_due = b->last;
    else
        b->unrecorded |= msgs > 0;
    fs->msg_count -= msgs;
    fs->byte_count -= bytes;
    b->msgs = 0;
    b->bytes = 0;
    b->first = b->last + 1;
    b->first_ts = 0;
    seqset_clear(&b->deleted);
    fs_changed(fs);
    fs_update_first(fs);
    if (msgs > 0)
        fs_report(fs, -(int64_t)msgs, -(int64_t)bytes, 0, SLICE_EMPTY);
    return fs_drop_if_useless(fs, b);
}

/* Counts the live records of the cursor's pages, and with `forget` takes them out of the subject index. */
static uint64_t visit_summarized(struct block *b, struct summary_cursor *c, bool forget)
{
    uint64_t live = 0;
    for (summary_rewind(c); summary_next_entry(c);) {
        while (summary_next_record(c)) {
            bool is_live = block_is_live(b, c->seq);
            live += is_live;
            if (!is_live || !forget || c->subject.len == 0)
                continue;
            subject_index_remove(b->fs->subjects, buf_view(&c->subject), c->seq);
            work_on_removed(b->fs->works, buf_view(&c->subject), c->seq);
        }
    }
    return live;
}

/* Returns false, and has changed nothing, if the records have to be read. */
static bool forget_by_summary(struct block *b)
{
    struct summary_cursor c = {0};
    bool worked =
        block_open_summary(b) && block_summary_pages(b, (struct summary_pages){0, b->summary->pages}, &c);
    if (worked) {
        uint64_t live = visit_summarized(b, &c, false);
        worked = block_check_summary_read(b, c.rc == STORE_OK && live != b->msgs ? STORE_CORRUPT : c.rc);
    }
    if (worked)
        (void)visit_summarized(b, &c, true);
    summary_cursor_free(&c);
    return worked;
}

/* Takes the block's live messages out of the subject index. */
enum store_rc fs_forget_subjects(struct file_store *fs, struct block *b)
{
    struct image *m;
    struct record r;
    if (forget_by_summary(b))
        return STORE_OK;
    for (uint64_t from = b->first; from <= b->last; from = image_until(m) + 1) {
        enum store_rc rc = block_part(b, from, &m);
        if (rc != STORE_OK)
            return rc;
        for (size_t i = image_lower_bound(m, from); i < m->count; i++) {
            if (record_peek(image_record(m, i), m->len - m->offsets[i], &r) != RECORD_GOOD ||
                r.subject.len == 0 || !block_is_live(b, r.seq))
                continue;
            subject_index_remove(fs->subjects, r.subject, r.seq);
            work_on_removed(fs->works, r.subject, r.seq);
        }
        fs_changed(fs); /* a failure from here on has to undo this */
        if (image_until(m) >= b->last)
            break;
    }
    return STORE_OK;
}

static enum store_rc drop_damaged_copy(struct file_store *fs, const struct block *b)
{
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    block_path(b, ".blk.damaged", path);
    int rc = disk_stat(fs->host.disk, path, &st);
    if (rc < 0)
        return rc == -ENOENT ? STORE_OK : files_rc(rc);
    BLOCKING_EXEMPT(SYNC_FOR_REWRITE);
    fs_log(fs, 2, "%u.blk.damaged is deleted, because it has a message that is being erased", b->index);
    rc = disk_unlink(fs->host.disk, path);
    return files_rc(rc < 0 ? rc : disk_sync_dir(fs->host.disk, fs->msgs));
}

/* The erase is going to rewrite the block. A failure of this step leaves the message. */
static enum store_rc prepare_erase(struct file_store *fs, const struct block *b)
{
    enum store_rc rc = drop_damaged_copy(fs, b);
    return rc == STORE_OK && !fs->encrypted && (b->compressed || b->damaged) ? fs_prepare_rewrite(fs) : rc;
}

enum store_rc fs_remove(struct store *s, uint64_t seq, enum store_remove_how how, bool *removed)
{
    struct file_store *fs = fs_of(s);
    *removed = false;
    if (fs->closed)
        return STORE_CLOSED;
    if (fs->failed != STORE_OK && fs_reload(fs) != STORE_OK)
        return fs->failed;
    fs_finish_limits(fs);
    if (seq == 0)
        return STORE_NOT_FOUND;
    if (seq > fs->last)
        return STORE_EOF;
    struct block *b = block_of(fs, seq);
    if (b == NULL || !block_is_live(b, seq))
        return how == STORE_REMOVE_ERASE && fs->repair.has_peers ? fs_erase_again(fs, seq) : STORE_OK;
    enum store_rc settled = how == STORE_REMOVE_ERASE ? prepare_erase(fs, b) : STORE_OK;
    if (settled != STORE_OK)
        return settled;
    bool front = how == STORE_REMOVE_LIMIT && seq == fs->first;
    enum store_rc rc = fs_remove_message(fs, b, seq,
                                         how == STORE_REMOVE_ERASE ? REMOVAL_ERASE
                                         : front                   ? REMOVAL_FRONT
                                                                   : REMOVAL_TOMBSTONE);
    if (rc == STORE_OK && front) /* no limit would repeat it */
        rc = fs_record_removals(fs);
    *removed = rc == STORE_OK;
    return rc;
}

enum store_rc store_reload_if_failed(struct store *s)
{
    if (s->kind != STORE_FILE || fs_of(s)->closed || fs_of(s)->failed == STORE_OK)
        return STORE_OK;
    return fs_reload(fs_of(s));
}

enum store_rc store_overwrite_removed_message(struct store *s, uint64_t seq)
{
    BLOCKING_EXEMPT(SYNC_FOR_REPAIR);
    if (s->kind != STORE_FILE || fs_of(s)->encrypted)
        return STORE_OK;
    struct file_store *fs = fs_of(s);
    /* An earlier call may have replaced the block or unlinked its summary, and not synced the directory. */
    enum store_rc rc = files_rc(disk_sync_dir(fs->host.disk, fs->msgs));
    const size_t i = block_position(fs, seq);
    fs_drop_index(fs);
    fs_changed(fs); /* Raise the write mark, so that it covers files that fs_reload has unlinked. */
    if (rc != STORE_OK || i == fs->block_count || fs->blocks[i]->base > seq)
        return rc;
    struct block *b = fs->blocks[i];
    rc = prepare_erase(fs, b);
    if (rc == STORE_OK)
        rc = fs_record_removals(fs);
    return rc == STORE_OK ? block_erase(b, seq) : rc;
}
