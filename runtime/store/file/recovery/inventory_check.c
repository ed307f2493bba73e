/* Compares blocks.db with the files during a recovery (inventory.h). It costs one stat for each block. */
#include "store/file/recovery/recovery.h"

#include <inttypes.h>
#include <stdio.h>

#define FILE_MAX (UINT64_C(1) << 30)

/* Sets *all if the list has blocks and the directory has none. No server leaves a stream that had messages
 * without any block, so the witness was then lost with them. A replica needs no such rule, because its Raft
 * log makes it fetch everything. */
static enum store_rc has_lost_all(struct file_store *fs, bool *all)
{
    const struct block_list *l = &fs->inventory.listed;
    struct block_numbers present;
    enum store_rc rc = fs_list_blocks(fs, &present);
    *all = !fs->repair.has_peers && present.count == 0 && l->count > 0 && l->items[0].size > 0;
    free(present.numbers);
    return rc;
}

static int stat_witness(const struct file_store *fs)
{
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    files_path(path, fs->msgs, INVENTORY_WITNESS);
    return disk_stat(fs->host.disk, path, &st);
}

static enum store_rc check_list_is_valid(struct file_store *fs, bool *counts)
{
    *counts = false;
    if (storage_lost_claims(fs->host.port)) /* The damaged journal may have had later changes of the file. */
        return STORE_OK;
    /* The list may be older or newer than the blocks. */
    if (storage_origin(storage_of(fs->host.port)) == STORAGE_COPIED)
        return has_lost_all(fs, counts);
    int rc = stat_witness(fs);
    *counts = rc == 0;
    if (rc == 0)
        fs->inventory.state = INVENTORY_CURRENT;
    return rc == -ENOENT ? has_lost_all(fs, counts) : files_rc(rc);
}

enum store_rc inventory_load(struct file_store *fs, struct listed_losses *losses)
{
    char path[DISK_PATH_MAX];
    struct inventory *v = &fs->inventory;
    SCOPED_BUF file = {0};
    *losses = (struct listed_losses){0};
    files_path(path, fs->dir, INVENTORY_FILE);
    enum store_rc rc = files_read(fs->host.disk, path, FILE_MAX, &file);
    if (rc == STORE_OK)
        rc = blocks_db_read(buf_view(&file), &fs->hash, &v->listed, losses);
    v->state = rc == STORE_NOT_FOUND ? INVENTORY_NONE : INVENTORY_OUTDATED;
    if (rc == STORE_OK) {
        v->size = file.len;
        v->first_frame = get_u32(file.ptr);
        rc = check_list_is_valid(fs, &v->complete);
    } else if (rc == STORE_CORRUPT || rc == files_rc(-EIO) ||
               (rc == STORE_NOT_FOUND && stat_witness(fs) == 0)) {
        fs_log(fs, 2, INVENTORY_FILE " cannot be read (%s), so this start cannot notice a missing block",
               files_rc_text(rc));
        rc = STORE_OK;
    }
    if (v->complete)
        v->applied = v->listed.applied;
    if (!v->complete && v->listed.count > 0) {
        v->former_last = v->listed.items[v->listed.count - 1];
        v->listed.count = 0;
    }
    return rc == STORE_NOT_FOUND ? STORE_OK : rc;
}

static int stat_block(const struct file_store *fs, uint32_t number, struct disk_stat *st)
{
    char path[DISK_PATH_MAX];
    snprintf(path, sizeof path, "%s/%u.blk", fs->msgs, number);
    return disk_stat(fs->host.disk, path, st);
}

/* Returns true if a recovery has cut damaged records out, such as a torn erase, and ended before it could
 * record that. */
static bool was_corrected(const struct file_store *fs, const struct listed_block *e)
{
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    snprintf(path, sizeof path, "%s/%u.blk.damaged", fs->msgs, e->number);
    return disk_stat(fs->host.disk, path, &st) == 0 && st.size == e->size;
}

static struct block *loaded_block(const struct file_store *fs, uint32_t number, size_t *at)
{
    while (*at < fs->block_count && fs->blocks[*at]->index < number)
        ++*at;
    return *at < fs->block_count && fs->blocks[*at]->index == number ? fs->blocks[*at] : NULL;
}

/* Reports the block's messages from `first` on as lost. The recovery withdraws the report for those that it
 * finds. */
static void report_lost_from(struct file_store *fs, const struct listed_block *e, uint64_t first)
{
    if (first <= e->last)
        fs_add_lost(fs, first, e->last, 0);
    if (!e->sealed)
        fs_note_lost_from(fs, first);
}

/* With a sync interval a crash may leave no journal. */
static bool may_follow_crash(const struct file_store *fs)
{
    return fs->sync == STORE_SYNC_INTERVAL || storage_follows_crash(fs->host.port);
}

bool inventory_may_be_unsynced(const struct file_store *fs, uint32_t number, uint64_t offset, uint64_t before)
{
    const struct inventory *v = &fs->inventory;
    const struct listed_block *e = block_list_find(&v->listed, number);
    return fs->generation == 0 && !storage_lost_claims(fs->host.port) && v->indexed <= before &&
           (e == NULL || (!e->sealed && e->size <= offset)) &&
           (v->replayed.number != number || v->replayed.size <= offset);
}

/* Returns the highest sequence that the last block can have had. */
static uint64_t end_of_last(const struct file_store *fs, const struct listed_block *e)
{
    const uint64_t most = STORE_BLOCK_MAX / RECORD_MIN, indexed = fs->inventory.indexed;
    if (fs->generation > 0)
        return fs->durable_seq;
    if (indexed + 1 >= e->first && indexed > 0 && !may_follow_crash(fs))
        return indexed;
    uint64_t known = indexed > e->first ? indexed : e->first;
    return known < STORE_SEQUENCE_MAX - most ? known + most : known;
}

/* Records the loss of a listed block. blocks.db keeps listing the block until it is rewritten with the
 * loss. */
static void note_damage(struct file_store *fs, const struct listed_block *e)
{
    struct inventory *v = &fs->inventory;
    const struct listed_block *last =
        v->listed.count > 0 ? &v->listed.items[v->listed.count - 1] : &v->former_last;
    bool is_end = e->number == last->number && !fs->from_index && !fs->repair.has_peers;
    fs_note_lost_file(fs, e->first, is_end && !e->sealed ? end_of_last(fs, e) : e->last);
    v->state = INVENTORY_OUTDATED;
    v->lost_last = is_end && e->number > v->lost_last ? e->number : v->lost_last;
}

static void drop_damaged(struct block_list *l)
{
    size_t kept = 0;
    for (size_t i = 0; i < l->count; i++) {
        if (l->items[i].number != 0)
            l->items[kept++] = l->items[i];
    }
    l->count = kept;
}

/* Sets *older if a file that is larger than listed ends before the block's last sequence. That is so for a
 * copy from before the block was full and compressed. */
static enum store_rc check_larger(struct file_store *fs, const struct listed_block *e, bool *older)
{
    SCOPED_BUF plain = {0};
    struct record r;
    size_t at = 0;
    struct block *b = block_new(fs, e->number);
    enum store_rc rc = block_read_plain(b, &plain);
    while (rc == STORE_OK && record_peek(plain.ptr + at, plain.len - at, &r) == RECORD_GOOD &&
           r.seq < e->last)
        at += r.size;
    *older = rc == STORE_OK && at == plain.len;
    block_free(b);
    return files_trouble(rc) ? rc : STORE_OK;
}

enum store_rc inventory_check(struct file_store *fs, bool fits, bool starting, struct store_state *prior)
{
    struct block_list *l = &fs->inventory.listed;
    uint64_t indexed = fs->inventory.indexed = prior->last;
    enum store_rc rc = STORE_OK;
    if (!fs->inventory.complete && starting)
        fs_mark_losses_unconfirmed(fs); /* Only index.db has reported the losses so far. */
    for (size_t i = 0, at = 0; rc == STORE_OK && i < l->count; i++) {
        struct listed_block *e = &l->items[i];
        struct disk_stat st;
        struct image *m;
        int found = stat_block(fs, e->number, &st);
        rc = found == -ENOENT ? STORE_OK : files_rc(found);
        bool older = false;
        if (found == 0 && starting && e->sealed && e->size > 0 && st.size > e->size)
            rc = check_larger(fs, e, &older);
        if (rc != STORE_OK || (found == 0 && st.size >= e->size && !older))
            continue;
        fs_log(fs, 3, "Block file %u.blk is %s; its messages begin at sequence %" PRIu64, e->number,
               older        ? "outdated"
               : found == 0 ? "truncated"
                            : "missing",
               e->first);
        /* index.db knows more exactly which messages the block still had. Reading it has already reported
         * those of a missing file. */
        const struct store_range range = {e->first, e->sealed ? e->last : indexed};
        struct block *b = fits ? loaded_block(fs, e->number, &at) : NULL;
        if (b != NULL)
            rc = block_load(b, &m);
        else if (!fits)
            report_lost_from(fs, e,
                             indexed >= e->first && store_repair_overlaps(&fs->base, &range, 1) ? indexed + 1
                                                                                                : e->first);
        prior->last = e->last > prior->last ? e->last : prior->last;
        if (found != 0 || st.size == 0 || !was_corrected(fs, e))
            note_damage(fs, e);
        fs->inventory.state = INVENTORY_OUTDATED;
        e->number = 0;
    }
    drop_damaged(l);
    return rc;
}

void inventory_note_unreadable(struct file_store *fs, struct listed_block e, bool torn)
{
    bool had_messages =
        e.sealed ? e.first <= e.last : !torn || e.size > 0 || fs->inventory.indexed >= e.first;
    if (!had_messages)
        return;
    fs_log(fs, 3, "Block file %u.blk has no intact record; its messages begin at sequence %" PRIu64, e.number,
           e.first);
    report_lost_from(fs, &e, e.first);
    if (!torn || !e.sealed ||
        e.first < e.last) /* A lone record may be a torn erase, which its tombstone explains. */
        note_damage(fs, &e);
    fs->inventory.state = INVENTORY_OUTDATED;
    uint64_t last = e.last < e.first && !fs->repair.has_peers ? e.first - 1 : e.last;
    fs->inventory.unread = last > fs->inventory.unread ? last : fs->inventory.unread;
}

/* Only a crash leaves a block unlisted. Otherwise older copies have replaced the list and its last block. */
void inventory_note_gap(struct file_store *fs, uint64_t first, uint64_t last)
{
    if (fs->generation > 0 ||
        ((fs->sync != STORE_SYNC_ALWAYS || may_follow_crash(fs)) && !fs->repair.has_peers))
        return;
    fs_log(fs, 3, "A block file is outdated; sequences %" PRIu64 " to %" PRIu64 " are missing", first, last);
    fs_add_lost(fs, first, last, 0);
    fs_note_lost_file(fs, first, last);
    fs->inventory.state = INVENTORY_OUTDATED;
}

void inventory_check_loaded(struct file_store *fs, struct store_state *prior)
{
    prior->last = fs->inventory.unread > prior->last ? fs->inventory.unread : prior->last;
    fs->inventory.unread = 0;
    fs_bound_losses(fs);
    /* The number of messages in a lost last block is unknown, so only its first sequence is listed. */
    if (fs->inventory.lost_last != 0 && fs->repair.files.last > fs->last)
        fs_add_lost(fs, fs->last + 1, fs->last + 1, 0);
    fs->inventory.due = true;
}
