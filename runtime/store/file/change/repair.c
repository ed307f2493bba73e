/* Finds the messages that a replica's store lacks, and reads messages for a peer that lacks some
 * (store/repair.h). */
#include "store/file/change/change.h"

#include <assert.h>

#define TAIL_BLOCKS_MAX 65536u /* The most block numbers that are left free for a lost tail. */

static struct file_store *file_of(struct store *s)
{
    assert(s->kind == STORE_FILE);
    return fs_of(s);
}

/* ---- hooks ---- */

enum store_rc fs_repair_note_lost_tail(struct file_store *fs, uint64_t last)
{
    uint64_t room = last - fs->last < TAIL_BLOCKS_MAX ? last - fs->last : TAIL_BLOCKS_MAX;
    uint64_t number = last_block(fs)->index + 1 + room;
    fs->repair.lost_tail = (struct store_range){fs->last + 1, last};
    fs->repair.damaged = true;
    /* The blocks that will hold the restored messages must come before the block that records `last`. */
    if (number < UINT32_MAX / 2 && number > fs->next_number)
        fs->next_number = (uint32_t)number;
    return fs_new_block(fs);
}

/* ---- status ---- */

static int by_first(const void *a, const void *b)
{
    uint64_t x = ((const struct store_lost *)a)->first, y = ((const struct store_lost *)b)->first;
    return (x > y) - (x < y);
}

/* Sorts the lost ranges and joins those that overlap, so that they can be searched. Reports without a range
 * come first. */
static void sort_lost(struct lost_list *l)
{
    size_t kept = 0;
    if (l->count > 1)
        qsort(l->ranges, l->count, sizeof *l->ranges, by_first);
    for (size_t i = 0; i < l->count; i++) {
        const struct store_lost r = l->ranges[i];
        struct store_lost *before = kept > 0 ? &l->ranges[kept - 1] : NULL;
        if (before != NULL && r.first != 0 && r.first <= before->last)
            before->last = r.last > before->last ? r.last : before->last;
        else
            l->ranges[kept++] = r;
    }
    l->count = kept;
}

/* Returns the first range of a sorted list that ends at or after `seq`, or NULL. `seq` must not be 0. */
static const struct store_lost *lost_from(const struct lost_list *l, uint64_t seq)
{
    size_t lo = 0, hi = l->count;
    while (lo < hi) {
        size_t mid = lo + (hi - lo) / 2;
        if (l->ranges[mid].last < seq)
            lo = mid + 1;
        else
            hi = mid;
    }
    return lo < l->count ? &l->ranges[lo] : NULL;
}

struct block *fs_find_next_live_range(const struct file_store *fs, uint64_t from, struct store_range *live)
{
    for (size_t i = block_position(fs, from); i < fs->block_count; i++) {
        if (block_find_live_range(fs->blocks[i], from, &live->first, &live->last))
            return fs->blocks[i];
    }
    return NULL;
}

uint64_t fs_repair_unreadable_below(const struct file_store *fs, uint64_t below)
{
    struct store_range live;
    for (size_t i = 0; fs->repair.damaged && i < fs->lost.count; i++) {
        const struct store_lost *r = &fs->lost.ranges[i];
        const struct block *b =
            r->first == 0 || r->first >= below ? NULL : fs_find_next_live_range(fs, r->first, &live);
        if (b != NULL && b->damaged && live.first <= r->last && live.first < below)
            return live.first;
    }
    return 0;
}

/* Moves the lost tail to the list of losses. A store without peers has done so at the start, if its inventory
 * was complete. */
static void list_lost_tail(struct file_store *fs)
{
    const struct store_range tail = fs->repair.lost_tail;
    fs->repair.lost_tail = (struct store_range){0, 0};
    if (tail.first != 0)
        fs_add_lost(fs, tail.first, tail.last, 0);
}

void store_repair_status(struct store *s, struct store_damage *out)
{
    const struct file_store *fs = file_of(s);
    *out = (struct store_damage){
        .damaged = fs->repair.damaged, .unverified = fs->repair.unverified, .unlisted = fs->repair.unlisted};
}

void store_repair_inherit(struct store *copy, struct store *original, uint64_t unread)
{
    struct file_store *fs = file_of(copy), *old = file_of(original);
    list_lost_tail(old);
    for (size_t i = 0; i < old->lost.count; i++)
        fs_add_lost(fs, old->lost.ranges[i].first, old->lost.ranges[i].last, 0);
    if (unread != 0 && unread <= fs->last)
        fs_add_lost(fs, unread, fs->last, 0);
    fs->repair.damaged |= old->repair.damaged;
    fs->repair.unverified = fs->inventory.losses_due = true;
}

uint64_t store_repair_missing(struct store *s)
{
    struct file_store *fs = file_of(s);
    uint64_t count = 0;
    sort_lost(&fs->lost);
    for (size_t i = 0; i < fs->lost.count; i++) {
        const struct store_lost *r = &fs->lost.ranges[i];
        count += r->first == 0 ? 0 : r->last - r->first + 1;
    }
    return count;
}

void store_repair_each_missing(struct store *s, store_range_fn fn, void *ctx)
{
    struct lost_list *l = &file_of(s)->lost;
    sort_lost(l);
    for (size_t i = 0; i < l->count; i++) {
        if (l->ranges[i].first != 0 && !fn(ctx, l->ranges[i].first, l->ranges[i].last))
            return;
    }
}

void store_repair_confirm_deleted(struct store *s, struct store_range range)
{
    fs_unlist_lost_range(file_of(s), range.first, range.last);
}

/* A replay of the journal may have created an empty file in place of a lost one. The scrub skips such a
 * block, and loading it reports its messages as lost. */
static void check_empty_files(struct file_store *fs)
{
    for (size_t i = 0; i < fs->block_count; i++) {
        struct image *m;
        struct block *b = fs->blocks[i];
        if (b->raw == 0 && b->msgs > 0 && block_load(b, &m) != STORE_OK)
            fs_repair_note_lost(fs, 0);
    }
}

void store_repair_guard(struct store *s, enum store_guard guard)
{
    struct file_store *fs = file_of(s);
    bool was_held = fs_repair_guard_read(fs, STORE_OK) != STORE_OK;
    if (guard != STORE_GUARD_OFF && !fs->repair.has_peers)
        check_empty_files(fs);
    fs->repair.guard = guard;
    fs->repair.has_peers = guard != STORE_GUARD_OFF;
    if (guard != STORE_GUARD_OFF)
        list_lost_tail(fs);
    if (was_held && fs_repair_guard_read(fs, STORE_OK) == STORE_OK && fs->hooks.ready != NULL)
        fs->hooks.ready(fs->hooks.ctx);
}

uint64_t store_trusted_first(struct store *s)
{
    struct store_state st;
    if (s->ops->trusted_first != NULL)
        return s->ops->trusted_first(s);
    store_state(s, &st);
    return st.first > 1 && s->kind == STORE_FILE && fs_repair_is_pending(fs_of(s)) ? 1 : st.first;
}

void store_repair_mark_damaged(struct store *s)
{
    fs_repair_note_lost(file_of(s), 1);
}

enum store_rc store_repair_mark_lost_tail(struct store *s, uint64_t last)
{
    struct file_store *fs = file_of(s);
    assert(last > fs->last);
    enum store_rc rc = fs_repair_note_lost_tail(fs, last);
    list_lost_tail(fs);
    return rc;
}

/* ---- the wanted ranges ---- */

/* Returns the first gap at or above `from`. If there is none, the result begins above the store's last
 * sequence. */
static struct store_range next_gap(const struct file_store *fs, uint64_t from, bool whole_blocks)
{
    struct store_range live;
    const struct block *b;
    while ((b = fs_find_next_live_range(fs, from, &live)) != NULL) {
        if (live.first > from && !(whole_blocks && from > b->first))
            return (struct store_range){from, live.first - 1};
        from = (whole_blocks ? b->last : live.last) + 1;
    }
    return (struct store_range){from, fs->last};
}

size_t store_repair_wanted(struct store *s, uint64_t from, bool whole_blocks, struct store_range *out,
                           size_t max)
{
    struct file_store *fs = file_of(s);
    size_t count = 0;
    sort_lost(&fs->lost);
    from = from > 0 ? from : 1;
    struct store_range gap = next_gap(fs, from, whole_blocks);
    while (count < max && from <= fs->last) {
        if (gap.first < from)
            gap = next_gap(fs, from, whole_blocks);
        const struct store_lost *lost = lost_from(&fs->lost, from);
        struct store_range r = gap;
        if (lost != NULL && lost->first < gap.first)
            r = (struct store_range){lost->first > from ? lost->first : from, lost->last};
        if (r.first > fs->last)
            break;
        r.last = r.last < fs->last ? r.last : fs->last;
        out[count++] = r;
        from = r.last + 1;
    }
    return count;
}

bool store_repair_lacks(struct store *s, uint64_t seq)
{
    struct file_store *fs = file_of(s);
    struct store_msg m;
    if (seq == 0 || seq > fs->last)
        return false;
    struct block *b = block_of(fs, seq);
    return b == NULL || !block_is_live(b, seq) ||
           (b->damaged && block_message(b, seq, &m) == STORE_NOT_FOUND);
}

/* ---- for a peer ---- */

enum store_rc store_repair_read(struct store *s, struct store_range range, struct store_msg *m)
{
    struct file_store *fs = file_of(s);
    struct store_range live;
    struct block *b;
    enum store_rc rc = STORE_NOT_FOUND;
    fs_allow_async_reads(fs, true);
    while (rc == STORE_NOT_FOUND && (b = fs_find_next_live_range(fs, range.first, &live)) != NULL &&
           live.first <= range.last) {
        rc = block_message(b, live.first, m);
        range.first = live.first + 1;
    }
    fs_allow_async_reads(fs, false);
    return rc == STORE_NOT_FOUND ? STORE_EOF : rc;
}

bool store_repair_overlaps(struct store *s, const struct store_range *ranges, size_t count)
{
    struct file_store *fs = file_of(s);
    sort_lost(&fs->lost);
    for (size_t i = 0; i < count; i++) {
        const struct store_lost *lost = lost_from(&fs->lost, ranges[i].first);
        if (lost != NULL && lost->first <= ranges[i].last)
            return true;
    }
    return false;
}

/* ---- finishing a repair ---- */

enum store_rc fs_repair_check_subjects(struct file_store *fs)
{
    uint64_t msgs = 0, subjects;
    if (fs->subjects != NULL && fs->repair.damaged)
        subject_index_totals(fs->subjects, NULL, 0, &msgs, &subjects);
    return msgs > fs->msg_count ? fs_recount(fs) : STORE_OK;
}

/* Rewrites the damaged blocks. If one of them still counts a message that no peer had, the store is
 * recounted. */
static enum store_rc clean_blocks(struct file_store *fs)
{
    bool all_whole = true;
    for (size_t i = 0; i < fs->block_count; i++) {
        struct block *b = fs->blocks[i];
        bool whole = true;
        enum store_rc rc = b->damaged ? fs_repair_clean_block(b, &whole) : STORE_OK;
        if (rc != STORE_OK)
            return rc;
        all_whole = all_whole && whole;
    }
    return all_whole ? STORE_OK : fs_recount(fs);
}

enum store_rc store_repair_finish(struct store *s, bool deleted)
{
    BLOCKING_EXEMPT(SYNC_FOR_REPAIR);
    struct file_store *fs = file_of(s);
    bool any = false;
    if (deleted) /* The known losses were deletions. Any loss that clean_blocks finds below is a new one. */
        fs_forget_losses(fs);
    for (size_t i = 0; i < fs->block_count; i++)
        any |= fs->blocks[i]->damaged;
    enum store_rc rc = any ? fs_settle(fs) : STORE_OK;
    if (rc == STORE_OK && any)
        rc = clean_blocks(fs);
    if (rc == STORE_OK)
        rc = fs_repair_check_subjects(fs);
    if (rc == STORE_OK && fs->repair.damaged && (rc = fs_settle(fs)) == STORE_OK)
        inventory_claim_last(fs);
    if (rc != STORE_OK)
        return rc;
    fs->inventory.losses_due |= fs->repair.damaged || fs->repair.unverified;
    fs->repair.files = (struct store_range){0, 0};
    fs->repair.damaged = fs->repair.unverified = false;
    if (fs->hooks.ready != NULL)
        fs->hooks.ready(fs->hooks.ctx);
    return STORE_OK;
}
