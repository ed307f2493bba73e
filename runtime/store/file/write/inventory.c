/* Keeps blocks.db in step with the blocks (inventory.h). */
#include "store/file/write/write.h"

#include "base/container_of.h"

#include <assert.h>

/* The bytes of appended frames that any blocks.db may have before it is replaced. */
#define APPENDED_MIN 4000u
/* The size that blocks.db lists for a sealed block while a job replaces its file. The old and the new file
 * are both larger, so a start reads the block, and verifies that it reaches the listed last sequence. */
#define SIZE_DURING_SWAP 1u

/* ---- what blocks.db may state about a block ---- */

/* Returns true if the entry was written for a block whose file a job is about to replace. */
static bool is_for_swap(const struct listed_block *e)
{
    return e->sealed && e->size == SIZE_DURING_SWAP;
}

/* Returns true if the entry is valid for any file of the block that reaches the sequence `last`. */
static bool survives_swap(const struct listed_block *e, uint64_t last)
{
    return e == NULL || e->size == 0 || (is_for_swap(e) && e->last <= last);
}

/* Returns true if the block's name and bytes have been synced. With a sync interval the upkeep clears
 * needs_sync when it submits the fsync, so the result holds only while no upkeep job is in flight. */
static bool bytes_are_durable(const struct block *b)
{
    return !b->new_name && (b->fs->sync == STORE_SYNC_ALWAYS || !b->needs_sync);
}

static struct listed_block describe_block(const struct block *b, const struct listed_block *old)
{
    const struct inventory *v = &b->fs->inventory;
    struct listed_block e = {.number = b->index, .first = b->first > 0 ? b->first : 1};
    if (!is_last(b) && b->durable == b->raw && bytes_are_durable(b)) {
        e.sealed = true;
        e.size = b->reserved > 0 ? b->raw : b->disk; /* Appends do not update `disk`. */
        e.last = b->msgs > 0 ? b->last : 0;
    } else if (old != NULL) {
        e = *old;
        e.sealed &= !is_last(b);
    }
    if (is_last(b) && v->direct_block == b->index && e.size <= v->direct_at)
        e.size = v->direct_at + 1;
    if (old != NULL && old->sealed && e.size == old->size)
        e.first = old->first; /* A change of the first sequence alone is not worth a write to blocks.db. */
    if (b->shrinks) {
        e.size = e.sealed && e.size > 0 ? SIZE_DURING_SWAP : 0;
        e.last = b->staged_last < e.last ? b->staged_last : e.last;
    }
    return e;
}

static void find_awaiting_unlink(const struct file_store *fs, struct seqset *numbers)
{
    for (size_t i = 0; i < fs->unlink_count; i++) {
        const char *name = fs->unlinks[i].path == NULL ? NULL : strrchr(fs->unlinks[i].path, '/');
        uint64_t number = name == NULL ? 0 : fs_block_number(name + 1, ".blk");
        if (number != 0)
            seqset_insert(numbers, number);
    }
}

/* Builds the new list of blocks. Unless `releases` is set, a block that awaits its unlink keeps its entry,
 * because a crash can still bring its messages back. */
static bool list_blocks(const struct file_store *fs, const struct block *named, bool releases,
                        struct block_list *out)
{
    const struct block_list *listed = &fs->inventory.listed;
    struct seqset kept = {0};
    *out = (struct block_list){.applied = fs->inventory.applied};
    if (!releases && fs->inventory.state == INVENTORY_CURRENT)
        find_awaiting_unlink(fs, &kept);
    out->items = malloc((fs->block_count + (size_t)kept.count + 1) * sizeof *out->items);
    for (size_t i = 0, at = 0; out->items != NULL && i < fs->block_count; i++) {
        const struct block *b = fs->blocks[i];
        const struct listed_block *old = block_list_find(listed, b->index);
        for (; kept.count > 0 && at < listed->count && listed->items[at].number <= b->index; at++) {
            if (&listed->items[at] != old && seqset_has(&kept, listed->items[at].number))
                out->items[out->count++] = listed->items[at];
        }
        if (old != NULL || b == named || (!b->new_name && b->durable > 0))
            out->items[out->count++] = describe_block(b, old);
    }
    seqset_free(&kept);
    return out->items != NULL;
}

static bool lists_removed_or_shrinking_block(const struct file_store *fs)
{
    const struct inventory *v = &fs->inventory;
    if (v->state != INVENTORY_CURRENT)
        return v->state != INVENTORY_NONE;
    for (size_t i = 0, at = 0; i < v->listed.count; i++) {
        const struct listed_block *e = &v->listed.items[i];
        while (at < fs->block_count && fs->blocks[at]->index < e->number)
            at++;
        if (at == fs->block_count || fs->blocks[at]->index != e->number ||
            (fs->blocks[at]->shrinks && !survives_swap(e, fs->blocks[at]->staged_last)))
            return true;
    }
    return false;
}

/* ---- writing ---- */

static void replace_list(struct inventory *v, struct block_list list)
{
    free(v->listed.items);
    v->listed = list;
}

/* Returns true if blocks.db may be written now. On a full disk, a write could keep a purge from freeing
 * space. */
static bool may_write(const struct file_store *fs)
{
    return fs->sync != STORE_SYNC_NEVER && fs->inventory.state != INVENTORY_FAILED &&
           fs->failure == STORE_OK && storage_has_room(storage_of(fs->host.port), 0);
}

static void add_frame(struct file_store *fs, struct storage_job *job, slice frame, bool is_first)
{
    struct inventory *v = &fs->inventory;
    v->size = is_first ? 0 : v->size;
    storage_edits_add(&job->edits, is_first ? JOURNAL_PUT : JOURNAL_WRITE, fs->dir, INVENTORY_FILE, v->size,
                      frame);
    v->size += frame.len;
    v->first_frame = is_first ? frame.len : v->first_frame;
    v->state = INVENTORY_CURRENT;
    v->complete = true;
    v->job = job;
}

/* Adds an edit to the job if anything has changed. Returns false on allocation failure. */
static bool add_changes(struct file_store *fs, struct storage_job *job, const struct block *named,
                        bool releases)
{
    struct inventory *v = &fs->inventory;
    struct block_list list;
    struct listed_losses losses = {0};
    SCOPED_BUF frame = {0};
    assert(v->job == NULL);
    bool is_first = v->state != INVENTORY_CURRENT || v->size > 2 * v->first_frame + APPENDED_MIN;
    bool ok = list_blocks(fs, named, releases, &list) && fs_list_losses(fs, &losses);
    bool is_unused = v->state == INVENTORY_NONE && list.count == 0 && fs->last == 0;
    if (ok && !is_unused)
        blocks_db_put(&frame, &fs->hash, is_first ? NULL : &v->listed, &list,
                      is_first || v->losses_due ? &losses : NULL);
    ok = ok && !frame.failed;
    if (ok && frame.len > 0)
        add_frame(fs, job, buf_view(&frame), is_first);
    if (ok) {
        replace_list(v, list);
        v->due = v->losses_due = false;
    } else {
        free(list.items);
    }
    free(losses.ranges);
    return ok;
}

void inventory_job_ended(struct file_store *fs, const struct storage_job *job, int rc)
{
    char path[DISK_PATH_MAX];
    struct inventory *v = &fs->inventory;
    if (v->job != job)
        return;
    v->job = NULL;
    files_path(path, fs->msgs, INVENTORY_WITNESS);
    /* The witness is an empty file without which a start does not trust blocks.db. The next fsync of the
     * directory makes it durable. */
    if (rc == 0 && v->size == v->first_frame)
        rc = storage_write_at(fs->host.disk, path, DISK_CREATE, 0, SLICE_EMPTY);
    if (rc < 0)
        v->state = INVENTORY_FAILED;
}

enum store_rc inventory_join(struct file_store *fs, struct storage_job *job, const struct block *named)
{
    fs->inventory.due = true;
    if (fs->inventory.job == NULL && may_write(fs) &&
        add_changes(fs, job, named->raw > 0 ? named : NULL, false))
        return STORE_OK;
    return job->unlink_count > 0 && lists_removed_or_shrinking_block(fs) ? inventory_withdraw(fs) : STORE_OK;
}

void inventory_note_direct(const struct block *b, uint64_t at)
{
    struct inventory *v = &b->fs->inventory;
    if (v->direct_block == b->index || !(b->in_journal || b->new_name))
        return;
    v->direct_block = b->index;
    v->direct_at = at;
    v->due = true;
}

void inventory_claim_last(struct file_store *fs)
{
    const struct block *b = last_block(fs);
    if (b->durable == 0 || b->compressed)
        return;
    fs->inventory.direct_block = b->index;
    fs->inventory.direct_at = b->durable - 1;
    fs->inventory.due = true;
}

/* No record depends on this job, so its failure rolls nothing back. */
static void on_written(struct storage_job *job, int rc)
{
    struct file_store *fs = CONTAINER_OF(job, struct file_store, upkeep.job);
    storage_edits_free(&job->edits);
    fs->upkeep.out = false;
    if (rc < 0)
        fs_log(fs, 2, INVENTORY_FILE " could not be written: %s", files_rc_text(files_rc(rc)));
    inventory_job_ended(fs, job, rc);
    fs_resume(fs);
}

static void submit_inventory_write(struct file_store *fs, bool releases)
{
    struct inventory *v = &fs->inventory;
    struct upkeep *u = &fs->upkeep;
    if (v->next_mark != 0 && fs->durable >= v->next_mark) {
        v->applied = v->next;
        v->next_mark = 0;
        v->due = true;
    }
    if (!(v->due || v->losses_due) || u->out || v->job != NULL || !may_write(fs))
        return;
    u->job = (struct storage_job){.dir = fs->dir, .sync = true, .done = on_written};
    u->out = add_changes(fs, &u->job, NULL, releases) && v->job != NULL;
    if (u->out)
        storage_submit(fs->host.port, &u->job);
}

void inventory_submit(struct file_store *fs)
{
    submit_inventory_write(fs, false);
}

static bool has_unsaved_applied_position(const struct inventory *v)
{
    return v->next_mark == 0 && v->noted.index != 0 && memcmp(&v->noted, &v->applied, sizeof v->noted) != 0;
}

bool inventory_has_unwritten_changes(const struct file_store *fs)
{
    const struct inventory *v = &fs->inventory;
    return fs->sync != STORE_SYNC_NEVER && (v->state == INVENTORY_FAILED || v->due || v->losses_due ||
                                            v->next_mark != 0 || has_unsaved_applied_position(v));
}

bool inventory_maintain(struct file_store *fs)
{
    struct inventory *v = &fs->inventory;
    if (v->state == INVENTORY_FAILED) {
        v->state = INVENTORY_OUTDATED;
        v->due = true;
    }
    v->due |= v->state == INVENTORY_NONE && fs->last > 0;
    fs_expire_losses(fs);
    const bool has_moved = has_unsaved_applied_position(v);
    if (has_moved) {
        v->next = v->noted;
        v->next_mark = fs->written;
    }
    return (v->due || v->losses_due || has_moved) && may_write(fs);
}

void store_note_applied(struct store *s, struct store_applied position)
{
    if (s->kind == STORE_FILE)
        fs_of(store_local(s))->inventory.noted = position;
}

struct store_applied store_applied(struct store *s)
{
    return s->kind == STORE_FILE ? fs_of(store_local(s))->inventory.applied : (struct store_applied){0};
}

/* ---- retracting entries of blocks.db before a file shrinks or is unlinked ---- */

enum store_rc inventory_withdraw(struct file_store *fs)
{
    BLOCKING_EXEMPT(SYNC_FOR_REPAIR);
    char path[DISK_PATH_MAX];
    struct inventory *v = &fs->inventory;
    assert(v->job == NULL);
    if (v->state == INVENTORY_NONE)
        return STORE_OK;
    files_path(path, fs->msgs, INVENTORY_WITNESS);
    int rc = disk_unlink(fs->host.disk, path);
    if (rc == 0 || rc == -ENOENT)
        rc = disk_sync_dir(fs->host.disk, fs->msgs);
    v->due = v->state != INVENTORY_FAILED;
    v->state = rc == 0 ? INVENTORY_NONE : INVENTORY_FAILED;
    v->complete = false;
    v->direct_block = 0;
    replace_list(v, (struct block_list){0});
    return files_rc(rc);
}

enum store_rc inventory_delete(struct file_store *fs)
{
    struct storage_edits edits = {0};
    enum store_rc rc = inventory_withdraw(fs);
    if (rc != STORE_OK)
        return rc;
    fs_forget_losses(fs);
    storage_edits_add(&edits, JOURNAL_REMOVE, fs->dir, INVENTORY_FILE, 0, SLICE_EMPTY);
    return fs_edit(fs, &edits);
}

enum store_rc inventory_release(struct file_store *fs)
{
    assert(!fs->upkeep.out);
    if (fs->inventory.job != NULL || !lists_removed_or_shrinking_block(fs))
        return STORE_OK;
    fs->inventory.due = true;
    submit_inventory_write(fs, true);
    return fs->upkeep.out ? STORE_OK : inventory_withdraw(fs);
}

/* Returns true if blocks.db would contradict a new file of this size. A full block must not grow either:
 * after a crash, a start would take the larger file for a copy from before a compaction, and skip the
 * journal's later messages (store/journal_fit_blocks.c). */
static bool contradicts_size(const struct block *b, uint64_t size)
{
    const struct inventory *v = &b->fs->inventory;
    const struct listed_block *e = block_list_find(&v->listed, b->index);
    if (v->state != INVENTORY_CURRENT)
        return v->state != INVENTORY_NONE;
    return e != NULL && (e->size > size || is_for_swap(e) || (e->sealed && e->size > 0 && e->size < size));
}

/* Returns true if blocks.db stays valid when the block's file is replaced by one that reaches the sequence
 * `last`. */
static bool allows_swap(const struct block *b, uint64_t last)
{
    const struct inventory *v = &b->fs->inventory;
    return v->state == INVENTORY_CURRENT ? survives_swap(block_list_find(&v->listed, b->index), last)
                                         : v->state == INVENTORY_NONE;
}

bool inventory_has_released(const struct block *b, uint64_t last)
{
    return b->fs->inventory.job == NULL && allows_swap(b, last);
}

enum store_rc inventory_release_for_swap(const struct block *b, uint64_t last)
{
    struct inventory *v = &b->fs->inventory;
    v->direct_block = v->direct_block == b->index ? 0 : v->direct_block;
    return allows_swap(b, last) ? STORE_OK : inventory_withdraw(b->fs);
}

/* A recovery shortens a block that it has not loaded yet only to cut out damage. blocks.db then keeps the old
 * entry until it is rewritten with the loss. */
enum store_rc inventory_release_now(const struct block *b, uint64_t size)
{
    struct file_store *fs = b->fs;
    struct inventory *v = &fs->inventory;
    struct listed_block *e = block_list_find(&v->listed, b->index);
    v->direct_block = v->direct_block == b->index ? 0 : v->direct_block;
    if (fs->block_count > 0 && last_block(fs)->index >= b->index)
        return contradicts_size(b, size) ? inventory_withdraw(fs) : STORE_OK;
    if (e != NULL && (e->size > size || is_for_swap(e))) {
        e->size = 0;
        v->state = INVENTORY_OUTDATED;
    }
    return STORE_OK;
}
