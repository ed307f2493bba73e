/* Keeps the list of the messages that damage has taken, and the state of their repair. */
#include "store/file/state/state.h"

#include "base/array.h"
#include "store/loss.h"

static bool covers(const struct store_lost *l, uint64_t first, uint64_t last)
{
    return first != 0 && l->first <= first && last <= l->last;
}

static void push_range(struct lost_list *l, struct store_lost what)
{
    ARRAY_MUST_RESERVE(l->ranges, l->cap, l->count + 1, 8);
    l->ranges[l->count++] = what;
}

bool lost_list_covers(const struct lost_list *l, uint64_t first, uint64_t last)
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
        fs_unlist_lost_range(fs, what.first, what.last);
    push_range(&fs->lost, what);
}

void fs_relist_lost(struct file_store *fs, uint64_t first, uint64_t last)
{
    if (!lost_list_covers(&fs->lost, first, last))
        list_range(fs, (struct store_lost){first, last, 0});
}

void fs_add_lost(struct file_store *fs, uint64_t first, uint64_t last, uint64_t bytes)
{
    struct lost_list *l = &fs->lost;
    if (lost_list_covers(l, first, last))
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

void fs_unlist_lost_range(struct file_store *fs, uint64_t first, uint64_t last)
{
    struct lost_list *l = &fs->lost;
    for (size_t i = 0; i < l->count;) {
        struct store_lost *r = &l->ranges[i]; /* The pointer is valid until push_range. */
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

void fs_repair_wake_owner(struct file_store *fs)
{
    if (fs->repair.guard != STORE_GUARD_OFF && fs->hooks.ready != NULL)
        fs->hooks.ready(fs->hooks.ctx);
}

void fs_repair_note_lost(struct file_store *fs, uint64_t first)
{
    fs->repair.damaged |= first != 0;
    fs->repair.unverified |= first == 0;
    fs->inventory.losses_due |= fs->repair.damaged;
    fs_repair_wake_owner(fs);
}

enum store_rc fs_repair_guard_read(const struct file_store *fs, enum store_rc rc)
{
    const struct repair_state *r = &fs->repair;
    bool held =
        (r->guard >= STORE_GUARD_DAMAGED && r->damaged) || (r->guard == STORE_GUARD_ALL && r->unverified);
    return held ? STORE_AGAIN : rc;
}

bool fs_repair_is_pending(const struct file_store *fs)
{
    return fs->repair.guard != STORE_GUARD_OFF && (fs->repair.damaged || fs->repair.unverified);
}

static void widen(struct store_range *r, uint64_t first, uint64_t last)
{
    r->first = r->first == 0 || first < r->first ? first : r->first;
    r->last = last > r->last ? last : r->last;
}

void fs_note_lost_file(struct file_store *fs, uint64_t first, uint64_t last)
{
    widen(&fs->repair.files, first, last > first ? last : first);
    fs_repair_note_lost(fs, first);
}

void fs_note_lost_from(struct file_store *fs, uint64_t seq)
{
    seqset_insert(&fs->repair.unbounded, seq); /* A replica then compares all its gaps. */
}

void fs_mark_losses_unconfirmed(struct file_store *fs)
{
    for (size_t i = 0; !fs->repair.has_peers && i < fs->lost.count; i++) {
        if (fs->lost.ranges[i].first != 0)
            widen(&fs->repair.doubted, fs->lost.ranges[i].first, fs->lost.ranges[i].last);
    }
}

bool fs_awaits_files(const struct file_store *fs)
{
    return fs->repair.files.first != 0 && !fs->repair.has_peers;
}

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

/* Forgets the losses that the store's first sequence has passed. The first sequence also moves when the
 * oldest messages are lost, so only a move between two calls without a reload counts. */
void fs_expire_losses(struct file_store *fs)
{
    struct repair_state *r = &fs->repair;
    if (r->first_seen != 0 && r->first_seen < fs->first && r->files.first == 0 && !fs_repair_is_pending(fs))
        fs_unlist_lost_range(fs, 1, r->first_seen);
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
