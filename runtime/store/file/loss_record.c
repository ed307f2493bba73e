/* The lost messages that blocks.db remembers, and when it forgets them (store/loss.h). */
#include "store/loss.h"

#include "store/file/fs_private.h"

static void widen(struct store_range *r, uint64_t first, uint64_t last)
{
    r->first = r->first == 0 || first < r->first ? first : r->first;
    r->last = last > r->last ? last : r->last;
}

/* ---- during a recovery ---- */

void fs_note_lost_file(struct file_store *fs, uint64_t first, uint64_t last)
{
    widen(&fs->repair.files, first, last > first ? last : first);
    fs_repair_note_lost(fs, first);
}

void fs_note_lost_from(struct file_store *fs, uint64_t seq)
{
    if (!seqset_insert(&fs->repair.unbounded, seq))
        fs->inventory.complete = false; /* A replica then compares all its gaps. */
}

void fs_doubt_losses(struct file_store *fs)
{
    for (size_t i = 0; !fs->repair.has_peers && i < fs->lost.count; i++) {
        if (fs->lost.ranges[i].first != 0)
            widen(&fs->repair.doubted, fs->lost.ranges[i].first, fs->lost.ranges[i].last);
    }
}

/* Takes the messages that the store has off the list. A damaged block still counts those that it lacks. */
static void forget_found(struct file_store *fs, struct store_range r)
{
    struct store_range run;
    for (const struct block *b; (b = fs_live_run(fs, r.first, &run)) != NULL && run.first <= r.last;
         r.first = run.last + 1) {
        if (!b->damaged)
            fs_not_lost(fs, run.first, run.last);
    }
}

void fs_bound_losses(struct file_store *fs)
{
    struct store_range run;
    uint64_t first, last;
    for (uint64_t from = 0; seqset_next_run(&fs->repair.unbounded, from, &first, &last); from = first + 1) {
        last = fs_live_run(fs, first, &run) != NULL ? run.first - 1 : fs->last;
        if (first <= last)
            fs_add_lost(fs, first, last, 0);
    }
    seqset_free(&fs->repair.unbounded);
    if (fs->repair.files.first != 0)
        forget_found(fs, fs->repair.files);
}

bool fs_awaits_files(const struct file_store *fs)
{
    return fs->repair.files.first != 0 && !fs->repair.has_peers;
}

/* Moves the start of a lost range past the next block that has returned, and lists the part before it. What
 * an intact block lacks between its ends was removed. Returns false if there is no such block. */
static bool pass_returned_block(struct file_store *fs, struct store_range *lost)
{
    struct store_range run;
    struct image *m;
    struct block *b = fs_live_run(fs, lost->first, &run);
    if (b == NULL || run.first > lost->last || block_load(b, &m) != STORE_OK || b->damaged)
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
        struct store_range run;
        struct image *m;
        while (fs_awaits_files(fs) && pass_returned_block(fs, &r))
            returned = true;
        if (r.first > r.last)
            continue;
        /* index.db may be older than the damage, or the record older than the repair. The block decides. */
        struct block *b = fs_live_run(fs, r.first, &run);
        bool decided = b == NULL || run.first > r.last || block_load(b, &m) == STORE_OK;
        fs_relist_lost(fs, r.first, r.last);
        if (decided)
            forget_found(fs, r);
    }
    if (returned && !store_repair_overlaps(&fs->base, &fs->repair.files, 1))
        fs->repair.files = (struct store_range){0, 0};
    fs->repair.damaged |= l->state.damaged;
    fs->repair.unverified |= l->state.unverified && fs->repair.has_peers;
    /* The recovery may have written the file without them. */
    fs->inventory.losses_due |=
        l->count > 0 || l->files.first != 0 || l->state.damaged || l->state.unverified;
}

/* ---- the record ---- */

static bool is_recorded(const struct file_store *fs, const struct store_lost *r)
{
    return r->first != 0 && (r->first < fs->repair.doubted.first || r->last > fs->repair.doubted.last);
}

bool fs_list_losses(const struct file_store *fs, struct listed_losses *out)
{
    const struct repair_state *r = &fs->repair;
    *out = (struct listed_losses){.files = r->files};
    if (fs->lost.count > 0 && (out->ranges = malloc(fs->lost.count * sizeof *out->ranges)) == NULL)
        return false;
    for (size_t i = 0; i < fs->lost.count; i++) {
        if (is_recorded(fs, &fs->lost.ranges[i]))
            out->ranges[out->count++] =
                (struct store_range){fs->lost.ranges[i].first, fs->lost.ranges[i].last};
    }
    out->state.damaged = r->damaged && r->has_peers;
    out->state.unverified = r->unverified && r->has_peers;
    return true;
}

void fs_forget_losses(struct file_store *fs)
{
    fs->inventory.losses_due |= fs->lost.count > 0 || fs->repair.files.first != 0;
    fs->lost.bytes = fs->lost.count = 0;
    fs->repair.files = fs->repair.doubted = (struct store_range){0, 0};
}

/* The first sequence also moves when the oldest messages are lost, so only a move between two calls without a
 * reload counts. */
void fs_expire_losses(struct file_store *fs)
{
    struct repair_state *r = &fs->repair;
    if (r->first_seen != 0 && r->first_seen < fs->first && r->files.first == 0 && !fs_repair_is_pending(fs))
        fs_not_lost(fs, 1, r->first_seen);
    r->first_seen = fs->first;
}

struct store_loss store_loss_of(struct store *s)
{
    if (s->kind != STORE_FILE)
        return (struct store_loss){0};
    const struct file_store *fs = fs_of(store_local(s));
    struct store_loss loss = {.span = fs->repair.files, .of_files = fs->repair.files.first != 0};
    for (size_t i = 0; i < fs->lost.count; i++) {
        if (is_recorded(fs, &fs->lost.ranges[i]))
            widen(&loss.span, fs->lost.ranges[i].first, fs->lost.ranges[i].last);
    }
    return loss;
}

void store_drop_lost(struct store *s)
{
    struct file_store *fs = fs_of(store_local(s));
    if (s->kind != STORE_FILE || fs->closed || fs->failed != STORE_OK || fs->repair.has_peers ||
        fs_repair_unreadable_below(fs, UINT64_MAX) == 0)
        return;
    if (storage_has_room(storage_of(fs->host.port), 2 * fs->block_size)) /* for the block's two copies */
        (void)fs_drop_unreadable(fs); /* A failure shows in the next write. */
}

bool store_forget_loss(struct store *s)
{
    struct file_store *fs = fs_of(store_local(s));
    if (s->kind != STORE_FILE || (fs->repair.has_peers && fs->repair.damaged))
        return false;
    fs_forget_losses(fs);
    return true;
}
