/* Compares the losses that blocks.db remembers with the blocks that a recovery has found. */
#include "store/file/recovery/recovery.h"

/* Takes the messages that the store has off the list of losses. Damaged blocks are skipped, because they
 * still count the messages that they lack. */
static void forget_found(struct file_store *fs, struct store_range r)
{
    struct store_range live;
    for (const struct block *b;
         (b = fs_find_next_live_range(fs, r.first, &live)) != NULL && live.first <= r.last;
         r.first = live.last + 1) {
        if (!b->damaged)
            fs_unlist_lost_range(fs, live.first, live.last);
    }
}

void fs_bound_losses(struct file_store *fs)
{
    struct store_range live;
    uint64_t first, last;
    for (uint64_t from = 0; seqset_next_run(&fs->repair.unbounded, from, &first, &last); from = first + 1) {
        last = fs_find_next_live_range(fs, first, &live) != NULL ? live.first - 1 : fs->last;
        if (first <= last)
            fs_add_lost(fs, first, last, 0);
    }
    seqset_free(&fs->repair.unbounded);
    if (fs->repair.files.first != 0)
        forget_found(fs, fs->repair.files);
}

/* Moves the start of a lost range past the next block whose file was restored, and lists the part before that
 * block as lost. Messages that an intact block lacks between its ends were removed, not lost. Returns false
 * if there is no such block. */
static bool skip_restored_block(struct file_store *fs, struct store_range *lost)
{
    struct store_range live;
    struct image *m;
    struct block *b = fs_find_next_live_range(fs, lost->first, &live);
    if (b == NULL || live.first > lost->last || block_load(b, &m) != STORE_OK || b->damaged)
        return false;
    if (lost->first < b->base)
        fs_relist_lost(fs, lost->first, b->base - 1);
    lost->first = b->last + 1;
    fs_log(fs, 1, "Block file %u.blk has messages again that were lost", b->index);
    return true;
}

void fs_restore_losses(struct file_store *fs, const struct listed_losses *l)
{
    bool returned = false;
    for (size_t i = 0; i < l->count; i++) {
        struct store_range r = {l->ranges[i].first,
                                l->ranges[i].last < fs->last ? l->ranges[i].last : fs->last};
        struct store_range live;
        struct image *m;
        while (fs_awaits_files(fs) && skip_restored_block(fs, &r))
            returned = true;
        if (r.first > r.last)
            continue;
        /* index.db may be older than the damage, or the record of the loss older than the repair. Loading the
         * block decides. */
        struct block *b = fs_find_next_live_range(fs, r.first, &live);
        bool decided = b == NULL || live.first > r.last || block_load(b, &m) == STORE_OK;
        fs_relist_lost(fs, r.first, r.last);
        if (decided)
            forget_found(fs, r);
    }
    if (returned && !store_repair_overlaps(&fs->base, &fs->repair.files, 1))
        fs->repair.files = (struct store_range){0, 0};
    fs->repair.damaged |= l->state.damaged;
    fs->repair.unverified |= l->state.unverified && fs->repair.has_peers;
    /* The recovery may have rewritten blocks.db without these losses. */
    fs->inventory.losses_due |=
        l->count > 0 || l->files.first != 0 || l->state.damaged || l->state.unverified;
}
