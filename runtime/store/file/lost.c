/* What damage took, and what comes back from a replica. */
#include "store/file/fs_private.h"

static bool covers(const struct store_lost *l, uint64_t first, uint64_t last)
{
    return first != 0 && l->first <= first && last <= l->last;
}

static bool has_room(struct lost_list *l)
{
    if (l->count < l->cap)
        return true;
    size_t cap = l->cap == 0 ? 8 : l->cap * 2;
    struct store_lost *grown = realloc(l->ranges, cap * sizeof *grown);
    if (grown == NULL)
        return false;
    l->ranges = grown;
    l->cap = cap;
    return true;
}

static void push_range(struct lost_list *l, struct store_lost what)
{
    if (has_room(l)) /* else it is forgotten: the ranges are for people and repair */
        l->ranges[l->count++] = what;
}

static bool is_listed(const struct lost_list *l, uint64_t first, uint64_t last)
{
    for (size_t i = 0; i < l->count; i++) {
        if (covers(&l->ranges[i], first, last))
            return true;
    }
    return false;
}

/* Sequences that are listed already become a part of the new range. */
static void list_range(struct file_store *fs, struct store_lost what)
{
    if (what.first != 0)
        fs_not_lost(fs, what.first, what.last);
    push_range(&fs->lost, what);
}

void fs_relist_lost(struct file_store *fs, uint64_t first, uint64_t last)
{
    if (!is_listed(&fs->lost, first, last))
        list_range(fs, (struct store_lost){first, last, 0});
}

void fs_add_lost(struct file_store *fs, uint64_t first, uint64_t last, uint64_t bytes)
{
    struct lost_list *l = &fs->lost;
    if (is_listed(l, first, last))
        return;
    l->bytes += bytes;
    struct store_lost what = {first, last, bytes};
    list_range(fs, what);
    fs_repair_note_lost(fs, first);
    if (fs->hooks.lost != NULL)
        fs->hooks.lost(fs->hooks.ctx, what);
    if (first != 0 && fs->hooks.can_repair != NULL && fs->hooks.can_repair(fs->hooks.ctx, first, last))
        fs_log(fs, 1, "Sequences %llu to %llu will be repaired", (unsigned long long)first,
               (unsigned long long)last);
}

void fs_not_lost(struct file_store *fs, uint64_t first, uint64_t last)
{
    struct lost_list *l = &fs->lost;
    for (size_t i = 0; i < l->count;) {
        struct store_lost *r = &l->ranges[i]; /* until one more is pushed */
        if (r->first == 0 || r->last < first || r->first > last) {
            i++;
            continue;
        }
        fs->inventory.losses_due = true;
        if (r->first < first) {
            struct store_lost rest = {last + 1, r->last, 0};
            bool split = r->last > last;
            r->last = first - 1;
            if (split)
                push_range(l, rest);
            i++;
        } else if (r->last > last) {
            r->first = last + 1;
            i++;
        } else {
            memmove(r, r + 1, (l->count - i - 1) * sizeof *r);
            l->count--;
        }
    }
}

enum store_rc fs_lost_data(struct store *s, struct store_lost *out, size_t max, size_t *count,
                           uint64_t *bytes)
{
    const struct file_store *fs = fs_of(s);
    for (size_t i = 0; i < fs->lost.count && i < max; i++)
        out[i] = fs->lost.ranges[i];
    *count = fs->lost.count;
    *bytes = fs->lost.bytes;
    return fs->closed ? STORE_CLOSED : STORE_OK;
}

/* The last sequence is told by a sound record, on disk: a tombstone, unless it is a message that lives. */
static enum store_rc remember_last(struct file_store *fs)
{
    struct store_msg m;
    struct block *holder = block_of(fs, fs->last);
    enum store_rc rc = STORE_NOT_FOUND;
    if (holder != NULL && block_is_live(holder, fs->last))
        rc = block_message(holder, fs->last, &m);
    if (rc == STORE_NOT_FOUND && fs->last > 0)
        rc = fs_tombstone(fs, fs->last, fs->last_ts_set ? fs->last_ts : RECORD_TIME_NONE);
    return rc == STORE_OK ? fs_settle(fs) : rc;
}

/* The books still count a message that can not be read: from the blocks alone it is not there. */
enum store_rc fs_remove_lost(struct file_store *fs, uint64_t seq)
{
    fs_log(fs, 2, "Sequence %llu is to be removed, but was lost to damage: recounting the messages",
           (unsigned long long)seq);
    if (fs->quiet) {
        fs->recount = true;
        return STORE_CORRUPT;
    }
    return fs_recount(fs);
}

enum store_rc fs_recount(struct file_store *fs)
{
    BLOCKING_EXEMPT(SYNC_FOR_REPAIR);
    enum store_rc rc = remember_last(fs);
    if (rc == STORE_OK)
        rc = fs_drop_index_now(fs);
    return rc == STORE_OK ? fs_reload(fs) : rc;
}

enum store_rc fs_drop_unreadable(struct file_store *fs)
{
    fs_log(fs, 2, "Recounting the messages without those that were lost to damage");
    fs->repair.is_located = !fs->repair.has_peers;
    enum store_rc rc = fs_recount(fs);
    fs->repair.is_located = false;
    return rc;
}

/* ---- repair ---- */

enum store_rc fs_repair(struct store *s, const struct store_msg *m)
{
    uint64_t restored = 0;
    if (fs_of(s)->closed)
        return STORE_CLOSED;
    return is_listed(&fs_of(s)->lost, m->seq, m->seq) ? store_repair_insert(s, m, 1, &restored)
                                                      : STORE_INVALID;
}
