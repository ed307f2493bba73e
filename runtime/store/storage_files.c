#include "base/fence.h"
#include "store/storage_private.h"
#include "base/descriptors.h"

#include "base/array.h"
#include "base/must.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#define SEGMENT_FILES 16384 /* A segment is also full once it names this many dirty files. */

#define SYNCS_PER_STEP 64 /* The files of an old segment, or released ones, that one step syncs. */
#define STATS_PER_FSYNC \
    128 /* A file that a shared sync has covered needs only a stat. This many stats count as one fsync. */
#define FILES_PER_STEP 1024 /* The most files of a journal segment that sync_next_files examines at once. */
/* The least time in ns between two retirements that erases cause. */
#define ERASE_RETIRE_INTERVAL_NS INT64_C(5000000000)
/* With this many segments, group commits wait for the oldest to retire. */
#define SEGMENTS_MAX 16

/* The journal may keep an eighth of a segment, and what the present load writes in a minute. */
#define SIZE_REVIEW_INTERVAL_NS INT64_C(5000000000) /* ns */
#define KEPT_REVIEWS            12
#define KEPT_PART               8

#define RETIRE_DELAY_DIVISOR \
    4 /* An old segment is not retired until the next one has reached 1/RIPE of its full size. */
#define GROW_AHEAD_FREE_SEGMENTS \
    16 /* Segment space is written ahead only if the disk has room for this many segments. */

/* ---- files ---- */

const char *storage_relative(const struct storage *st, const char *dir)
{
    size_t n = strlen(st->dir);
    /* An account's name can begin with a slash, which must not make the path absolute. */
    return strncmp(dir, st->dir, n) == 0 && dir[n] == '/' ? dir + n + strspn(dir + n, "/") : dir;
}

bool storage_full_path(const struct storage *st, slice path, char out[DISK_PATH_MAX])
{
    bool absolute = path.ptr[0] == '/';
    int n = snprintf(out, DISK_PATH_MAX, "%s%s%.*s", absolute ? "" : st->dir, absolute ? "" : "/",
                     (int)path.len, (const char *)path.ptr);
    return n > 0 && n < DISK_PATH_MAX;
}

/* The kernel reports a failed fsync only once, so its record is allocated before the call. */
static struct suspect *new_suspect(const char *dir, uint32_t block)
{
    size_t len = strlen(dir) + 1;
    struct suspect *s = must_malloc(sizeof *s + len);
    s->block = block;
    memcpy(s->dir, dir, len);
    return s;
}

static void reserve_suspect(struct storage_file *f)
{
    if (f->spare == NULL)
        f->spare = new_suspect(f->dir, f->block);
}

static void free_file(struct storage_file *f)
{
    free(f->spare);
    pthread_mutex_destroy(&f->syncing);
    buf_free(&f->edited.bytes);
    free(f->dir);
    free(f->path);
    free(f);
}

int storage_file_open(struct storage_port *p, const char *dir, uint32_t block, bool create,
                      struct storage_file **out)
{
    struct storage_file *f = must_calloc(1, sizeof *f);
    char path[DISK_PATH_MAX];
    int n = block > 0 ? snprintf(path, sizeof path, "%s/msgs/%u.blk", dir, block)
                      : snprintf(path, sizeof path, "%s/promise.idx", dir);
    f->storage = p->storage;
    f->block = block;
    f->owners = f->refs = 1;
    pthread_mutex_init(&f->syncing, NULL);
    f->dir = must_strdup(storage_relative(p->storage, dir));
    f->path = must_strdup(path);
    reserve_suspect(f);
    int rc = n < 0 || n >= DISK_PATH_MAX ? -ENAMETOOLONG : 0;
    if (rc == 0)
        rc = disk_open_lasting(p->storage->opt.disk, path, DISK_WRITE | (create ? DISK_CREATE : 0), &f->file);
    if (rc < 0) {
        free_file(f);
        return rc;
    }
    *out = f;
    return 0;
}

struct storage_file *storage_edited_file(struct storage *st, slice path, bool create)
{
    pthread_mutex_lock(&st->lock);
    struct storage_file *f = table_get(&st->edited, path);
    if (f == NULL && create) {
        f = must_calloc(1, sizeof *f);
        f->storage = st;
        f->path = must_copy_as_string(path.ptr, path.len);
        pthread_mutex_init(&f->syncing, NULL);
        table_put(&st->edited, &f->edited.item, slice_str(f->path));
    }
    if (f != NULL)
        f->refs++;
    pthread_mutex_unlock(&st->lock);
    return f;
}

void storage_file_unref(struct storage_file *f)
{
    struct storage *st = f->storage;
    pthread_mutex_lock(&st->lock);
    bool last = --f->refs == 0;
    if (last && f->dir == NULL)
        table_drop(&st->edited, &f->edited.item);
    pthread_mutex_unlock(&st->lock);
    if (!last)
        return;
    if (f->file != NULL)
        disk_close(f->file);
    free_file(f);
}

void storage_mark_file_unsynced(struct storage_file *f)
{
    const uint64_t ticket = shared_sync_take_ticket(f->storage->opt.disk);
    uint64_t old = 0;
    while (old < ticket && !atomic_compare_exchange_weak(&f->unsynced, &old, ticket)) {
    }
}

static bool awaits_fsync(const struct storage_file *f)
{
    const uint64_t ticket = f->unsynced;
    return ticket != 0 && !shared_sync_has_succeeded_since(f->storage->opt.disk, ticket);
}

void storage_file_add_vote(struct storage_file *f)
{
    f->vote_unsynced = true;
    storage_mark_file_unsynced(f);
}

void storage_file_hold(struct storage_file *f)
{
    pthread_mutex_lock(&f->storage->lock);
    f->owners++;
    pthread_mutex_unlock(&f->storage->lock);
}

static void release(struct storage_file *f, bool removed)
{
    struct storage *st = f->storage;
    void (*wake)(void *) = st->opt.wake_bulk != NULL ? st->opt.wake_bulk : st->opt.wake;
    pthread_mutex_lock(&st->lock);
    f->removed |= removed;
    bool last = --f->owners == 0, listed = f->refs > 1;
    if (last && listed) {
        f->next_released = st->released;
        st->released = f;
        st->released_count++;
    }
    pthread_mutex_unlock(&st->lock);
    if (last && !listed)
        storage_file_unref(f);
    if (!last || !listed || st->is_stopping)
        return;
    if (wake != NULL)
        wake(st->opt.wake_ctx);
    else
        storage_close_released(st);
}

void storage_file_release(struct storage_file *f)
{
    release(f, false);
}

void storage_file_removed(struct storage_file *f)
{
    release(f, true);
}

int storage_file_reserve(struct storage_file *f, uint64_t size)
{
    storage_check_space(f->storage);
    return disk_reserve(f->file, size);
}

int storage_file_truncate(struct storage_file *f, uint64_t size)
{
    return disk_truncate(f->file, size);
}

/* ---- files whose sync has failed ---- */

#define ANY_BLOCK UINT32_MAX

/* Returns the link that points to the record of that store and block, or the list's final NULL link. The
 * caller holds st->lock. */
static struct suspect **find_suspect(struct storage *st, const char *dir, uint32_t block)
{
    struct suspect **at = &st->suspects;
    while (*at != NULL && ((block != ANY_BLOCK && (*at)->block != block) || strcmp((*at)->dir, dir) != 0))
        at = &(*at)->next;
    return at;
}

/* Returns the error of the file's failed fsync, or 0 if none is recorded. */
static int suspect_rc(struct storage *st, const struct storage_file *f)
{
    pthread_mutex_lock(&st->lock);
    const struct suspect *s = *find_suspect(st, f->dir, f->block);
    int rc = s == NULL ? 0 : s->rc;
    pthread_mutex_unlock(&st->lock);
    return rc;
}

/* Records a failed fsync in the preallocated *spare, takes ownership of it, and clears *spare. */
static void note_suspect(struct storage *st, struct suspect **spare, int rc)
{
    struct suspect *s = *spare;
    *spare = NULL;
    s->rc = rc;
    pthread_mutex_lock(&st->lock);
    s->next = st->suspects;
    st->suspects = s;
    pthread_mutex_unlock(&st->lock);
}

static void forget_suspect(struct storage *st, const char *dir, uint32_t block)
{
    pthread_mutex_lock(&st->lock);
    for (struct suspect **at; *(at = find_suspect(st, dir, block)) != NULL;) {
        struct suspect *s = *at;
        *at = s->next;
        free(s);
    }
    pthread_mutex_unlock(&st->lock);
}

bool storage_suspect(const struct storage_port *p, const char *dir, uint32_t *block)
{
    struct storage *st = p->storage;
    pthread_mutex_lock(&st->lock);
    const struct suspect *s = *find_suspect(st, storage_relative(st, dir), ANY_BLOCK);
    if (s != NULL)
        *block = s->block;
    pthread_mutex_unlock(&st->lock);
    return s != NULL;
}

void storage_renewed(struct storage_port *p, const char *dir, uint32_t block)
{
    forget_suspect(p->storage, storage_relative(p->storage, dir), block);
}

int storage_sync_own(const struct storage_port *p, const char *dir, uint32_t block, struct disk_file *f)
{
    struct suspect *spare = new_suspect(storage_relative(p->storage, dir), block);
    int rc = disk_sync(f);
    if (rc < 0)
        note_suspect(p->storage, &spare, rc);
    free(spare);
    return rc;
}

/* ---- the journal's dirty files ---- */

static int sync_vote(const struct storage_file *promise)
{
    char path[DISK_PATH_MAX];
    struct disk_file *tav;
    snprintf(path, sizeof path, "%.*s/tav.idx", (int)(strrchr(promise->path, '/') - promise->path),
             promise->path);
    int rc = disk_open_lasting(promise->storage->opt.disk, path, DISK_READ, &tav);
    if (rc < 0)
        return rc == -ENOENT ? 0 : rc; /* the group was removed */
    rc = disk_sync(tav);
    disk_close(tav);
    return rc;
}

static int sync_file(struct storage_file *f, uint64_t ticket)
{
    struct storage *st = f->storage;
    struct disk_stat there;
    int rc = suspect_rc(st, f);
    if (rc < 0) {
        if (disk_stat(st->opt.disk, f->path, &there) != -ENOENT)
            return rc;
        forget_suspect(st, f->dir, f->block); /* The file was deleted, so its bytes no longer matter. */
    }
    if (shared_sync_has_made_path_durable(st->opt.disk, ticket, f->path))
        return 0;
    reserve_suspect(f);
    rc = storage_sync_parent_dirs(f);
    if (rc < 0)
        return rc;
    rc = disk_sync(f->file);
    if (rc == 0 && atomic_exchange(&f->vote_unsynced, false) && storage_lacks_descriptors(rc = sync_vote(f)))
        f->vote_unsynced = true;
    if (rc < 0 &&
        !storage_lacks_descriptors(rc)) /* Without a descriptor no fsync has run, so none has failed. */
        note_suspect(st, &f->spare, rc);
    return rc;
}

/* Ticket 0 means that the caller has no write to sync, so only a file with `unsynced` set is synced. That
 * field is cleared before the fsync, because a group commit may write to the file meanwhile. */
int storage_sync_file_up_to_ticket(struct storage_file *f, uint64_t ticket)
{
    int rc = 0;
    pthread_mutex_lock(&f->syncing);
    const uint64_t dirty = atomic_exchange(&f->unsynced, 0);
    ticket = dirty > ticket ? dirty : ticket;
    if (ticket != 0)
        rc = f->dir == NULL ? storage_sync_edited(f, ticket) : f->file != NULL ? sync_file(f, ticket) : 0;
    if (rc < 0)
        storage_mark_file_unsynced(f);
    pthread_mutex_unlock(&f->syncing);
    return rc;
}

int storage_sync_file(struct storage_file *f)
{
    return storage_sync_file_up_to_ticket(f, UINT64_MAX);
}

int storage_sync_if_dirty(struct storage_file *f)
{
    return storage_sync_file_up_to_ticket(f, 0);
}

/* Fsyncs the directory of a removed file. Until that has succeeded, a power cut may bring the file back, and
 * its bytes are then needed. */
static bool sync_removal(const struct storage_file *f)
{
    char folder[DISK_PATH_MAX];
    snprintf(folder, sizeof folder, "%.*s", (int)(strrchr(f->path, '/') - f->path), f->path);
    return disk_sync_dir(f->storage->opt.disk, folder) == 0;
}

/* Returns true if the journal has the removal of the file, or of its store. */
static bool is_discarded(const struct storage_file *f)
{
    char store[DISK_PATH_MAX];
    struct disk_stat there;
    slice parent = storage_parent(slice_str(f->path));
    snprintf(store, sizeof store, "%.*s", (int)(f->block > 0 ? storage_parent(parent) : parent).len, f->path);
    return (storage_has_removal(f->storage, f->path) || storage_has_removal(f->storage, store)) &&
           disk_stat(f->storage->opt.disk, f->path, &there) == -ENOENT;
}

static void *next_released(void *list)
{
    struct storage_file **first = list, *f = *first;
    if (f != NULL)
        *first = f->next_released;
    return f;
}

/* A file whose fsync fails stays open. The fsync is repeated when the file's segment is to be retired. */
static void close_released(void *, void *file)
{
    struct storage_file *f = file;
    if ((awaits_fsync(f) && (is_discarded(f) || (f->removed && sync_removal(f)))) ||
        storage_sync_if_dirty(f) == 0) {
        pthread_mutex_lock(&f->syncing);
        struct disk_file *open = f->file;
        f->file = NULL;
        f->unsynced = 0;
        pthread_mutex_unlock(&f->syncing);
        disk_close(open);
    }
    storage_file_unref(f);
}

static size_t count_files_awaiting_fsync(const struct storage_file *f)
{
    size_t count = 0;
    for (; f != NULL; f = f->next_released)
        count += awaits_fsync(f);
    return count;
}

/* Closes files in batches, because thousands of streams may fall idle together and each file needs fsyncs. */
bool storage_close_released(struct storage *st)
{
    size_t count = 0, most = st->opt.parallel ? SYNCS_PER_STEP : 1;
    if (st->is_stopping)
        return false;
    pthread_mutex_lock(&st->lock);
    struct storage_file *first = st->released, **end = &first;
    for (; *end != NULL && count < most; end = &(*end)->next_released, count++)
        continue;
    const size_t waiting = st->released_count;
    st->released_count -= count;
    st->released = *end;
    *end = NULL;
    pthread_mutex_unlock(&st->lock);
    if (count_files_awaiting_fsync(first) > 0)
        shared_sync_perform_if_faster(st->opt.disk, waiting);
    if (count > 0)
        storage_in_parallel(st, &(struct storage_calls){next_released, close_released, &first},
                            count_files_awaiting_fsync(first));
    return count > 0;
}

static struct dirty_list *present_list(struct storage *st)
{
    struct dirty_list *l = st->dirty;
    while (l != NULL && l->next != NULL)
        l = l->next;
    return l;
}

/* Records in the journal that its last group is durable. That is skipped while disk space is scarce, because
 * the acks need the space more. */
static void confirm_last_group(struct storage *st)
{
    if (!st->journal_broken && st->scarce_segment == 0 && fence_check(disk_fence(st->opt.disk)) == 0)
        st->journal_broken = journal_confirm(st->journal) < 0; /* The next group reports a lasting error. */
}

void storage_confirm_journal(struct storage *st)
{
    unsigned due = QUIET_DUE;
    if (atomic_load(&st->quiet) == due && atomic_compare_exchange_strong(&st->quiet, &due, QUIET_DONE)) {
        confirm_last_group(st);
        journal_shrink_write_buffer(st->journal);
    }
}

/* Starts a new journal segment, with an empty list of dirty files. */
static int begin_segment(struct storage *st)
{
    struct dirty_list *l = must_calloc(1, sizeof *l), *last = present_list(st);
    confirm_last_group(st);
    int rc = journal_roll(st->journal);
    if (rc < 0) {
        free(l);
        return rc;
    }
    l->generation = journal_generation(st->journal);
    if (last == NULL)
        st->dirty = l;
    else
        last->next = l;
    st->journal_broken = false;
    st->may_repeat = false;
    return 0;
}

int storage_ready_segment(struct storage *st)
{
    const struct dirty_list *l = present_list(st);
    bool good = l != NULL && !st->journal_broken && !journal_is_full(st->journal) && l->count < SEGMENT_FILES;
    /* Segments are small while space is scarce, so that journalled acks do not fill the headroom. */
    uint64_t most = st->scarce_segment;
    return good && (most == 0 || journal_size(st->journal) < most) ? 0 : begin_segment(st);
}

void storage_note_erase(struct storage *st)
{
    atomic_store(&st->erased, true);
}

/* Returns true if the journal's files are much larger than the present load needs. They hold at most the
 * bytes that were written since all segments were last dropped, and at most two full segments. */
static bool is_oversized(struct storage *st, int64_t now)
{
    if (now < st->tick.review_after)
        return false;
    uint64_t total = st->journaled, recent = total - st->tick.at_review, held = total - st->tick.at_shed;
    st->tick.review_after = now + SIZE_REVIEW_INTERVAL_NS;
    st->tick.at_review = total;
    if (held > 2 * st->opt.journal_bytes)
        held = 2 * st->opt.journal_bytes;
    return held > st->opt.journal_bytes / KEPT_PART + KEPT_REVIEWS * recent;
}

void storage_tick(struct storage *st, int64_t now)
{
    unsigned quiet = atomic_load(&st->quiet);
    if (quiet < QUIET_DUE && atomic_compare_exchange_strong(&st->quiet, &quiet, quiet + 1) &&
        quiet + 1 == QUIET_DUE && st->opt.wake != NULL)
        st->opt.wake(st->opt.wake_ctx);
    /* Retry if a deletion of the journal segments, requested before the last tick, is still unfinished. */
    const bool is_overdue = !storage_is_journal_drop_done(st, st->tick.shed_requested);
    st->tick.shed_requested = atomic_load(&st->shed_requested);
    if (now >= st->tick.shed_after && atomic_exchange(&st->erased, false))
        st->tick.shed_after = now + ERASE_RETIRE_INTERVAL_NS;
    else if (!is_overdue && !is_oversized(st, now))
        return;
    st->tick.at_shed = st->journaled;
    atomic_store(&st->shed_due, true);
    if (st->opt.wake != NULL)
        st->opt.wake(st->opt.wake_ctx);
}

uint64_t storage_drop_journal_segments(struct storage *st)
{
    const uint64_t ticket = atomic_fetch_add(&st->shed_requested, 1) + 1;
    atomic_store(&st->shed_due, true);
    if (st->opt.wake != NULL)
        st->opt.wake(st->opt.wake_ctx);
    return ticket;
}

bool storage_is_journal_drop_done(struct storage *st, uint64_t ticket)
{
    return atomic_load(&st->shed_done) >= ticket;
}

static bool is_dropping_journal_segments(const struct storage *st)
{
    return st->dirty != NULL && st->dirty->next != NULL && st->dirty->generation <= st->shed_through;
}

static void complete_journal_drop_if_done(struct storage *st)
{
    if (!is_dropping_journal_segments(st))
        atomic_store(&st->shed_done, st->shed_ticket);
}

void storage_shed_segments(struct storage *st)
{
    if (!atomic_load(&st->shed_due) || is_dropping_journal_segments(st))
        return;
    atomic_store(&st->shed_due, false);
    const uint64_t ticket = atomic_load(&st->shed_requested);
    st->shed_through = journal_generation(st->journal);
    if (journal_end_reuse(st->journal) == 0 && begin_segment(st) == 0) {
        st->shed_ticket = ticket;
        complete_journal_drop_if_done(st);
        return;
    }
    st->journal_broken = true; /* The next group tries a new segment, and reports the error. */
    storage_note_erase(st);
}

void storage_stop_growing(struct storage *st)
{
    atomic_store(&st->stopped_growing, true);
}

/* Nothing is written ahead while space is scarce. After a failure the feature is turned off, and the segment
 * is no longer used. */
bool storage_grow_ahead(struct storage *st)
{
    uint64_t space, total;
    if (!st->opt.ahead || atomic_load(&st->stopped_growing) || st->journal_broken ||
        !journal_can_grow(st->journal) || disk_space(st->opt.disk, st->dir, &space, &total) < 0 ||
        space < GROW_AHEAD_FREE_SEGMENTS * st->opt.journal_bytes)
        return false;
    int rc = journal_grow(st->journal);
    if (rc < 0) {
        st->journal_broken = true;
        st->opt.ahead = false;
    }
    return rc > 0;
}

void storage_list_dirty(struct storage *st, struct storage_file *f)
{
    storage_mark_file_unsynced(f);
    storage_list_file(st, f);
}

void storage_list_file(struct storage *st, struct storage_file *f)
{
    struct dirty_list *l = present_list(st);
    if (l == NULL || f->listed == l->generation)
        return;
    ARRAY_MUST_RESERVE(l->files, l->cap, l->count + 1, 64);
    pthread_mutex_lock(&st->lock);
    f->refs++;
    pthread_mutex_unlock(&st->lock);
    f->listed = l->generation;
    l->files[l->count++] = f;
}

/* Returns true if the oldest segment takes no more entries and should be retired now. Usually that waits
 * until the next segment is partly full: by then busy Raft logs have removed their blocks, which never have
 * to be written to the disk. */
static bool oldest_may_retire(const struct storage *st)
{
    const struct dirty_list *next = st->dirty->next;
    return next != NULL && (next->next != NULL || st->dirty->generation <= st->shed_through ||
                            storage_is_scarce(st) || next->count >= SEGMENT_FILES / RETIRE_DELAY_DIVISOR ||
                            journal_size(st->journal) >= st->opt.journal_bytes / RETIRE_DELAY_DIVISOR);
}

/* The files that one step of a segment's retirement syncs. */
struct sync_step {
    struct storage_file **files;
    size_t left;
    atomic_int rc;
};

static void *next_file_of_step(void *ctx)
{
    struct sync_step *s = ctx;
    return s->left == 0 ? NULL : s->files[--s->left];
}

static void sync_file_of_step(void *ctx, void *file)
{
    int rc = storage_sync_if_dirty(file);
    if (rc < 0)
        atomic_store(&((struct sync_step *)ctx)->rc, rc);
}

/* Returns the number of fsyncs that the journal segment still needs. A removed file needs none. */
static size_t count_pending_fsyncs(const struct dirty_list *l)
{
    size_t count = 0;
    for (size_t i = l->synced; i < l->count; i++)
        count += awaits_fsync(l->files[i]) && !l->files[i]->edited.removed;
    return count;
}

void storage_try_shared_sync(struct storage *st)
{
    size_t count = 0;
    for (const struct dirty_list *l = st->dirty; l != NULL; l = l->next)
        count += count_pending_fsyncs(l);
    shared_sync_perform_if_faster(st->opt.disk, count);
}

/* Syncs the next files of a segment that takes no more entries. After a failure the next call tries the same
 * files again. */
static int sync_next_files(struct storage *st, struct dirty_list *l)
{
    size_t count = 0, unsynced = 0, most = st->opt.parallel ? SYNCS_PER_STEP : SYNCS_PER_STEP / 4;
    if (l->synced == 0)
        shared_sync_perform_if_faster(st->opt.disk, count_pending_fsyncs(l));
    for (; l->synced + count < l->count && unsynced < most && count < FILES_PER_STEP; count++)
        unsynced += awaits_fsync(l->files[l->synced + count]);
    struct sync_step s = {.files = l->files + l->synced, .left = count};
    storage_in_parallel(st, &(struct storage_calls){next_file_of_step, sync_file_of_step, &s},
                        unsynced + count / STATS_PER_FSYNC);
    if (s.rc == 0)
        l->synced += count;
    return s.rc;
}

static void drop_oldest_list(struct storage *st)
{
    struct dirty_list *l = st->dirty;
    st->dirty = l->next;
    for (size_t i = 0; i < l->count; i++)
        storage_file_unref(l->files[i]);
    free(l->files);
    free(l);
}

/* Retires the oldest segment. If that fails its dirty list stays, because the list records which edits the
 * journal still has. */
static int retire_oldest(struct storage *st)
{
    pthread_mutex_lock(&st->claim_lock);
    /* The present segment is removed with the journal. */
    int rc = st->dirty->next != NULL
                 ? journal_retire(st->journal, st->dirty->generation, !storage_is_scarce(st))
                 : 0;
    pthread_mutex_unlock(&st->claim_lock);
    if (rc == 0) {
        drop_oldest_list(st);
        complete_journal_drop_if_done(st);
    }
    return rc;
}

bool storage_sync_retiring(struct storage *st)
{
    pthread_mutex_lock(&st->lock);
    struct dirty_list *l = st->retiring;
    pthread_mutex_unlock(&st->lock);
    if (l == NULL)
        return false;
    int rc = sync_next_files(st, l);
    if (rc == 0 && l->synced < l->count)
        return true;
    pthread_mutex_lock(&st->lock);
    st->retiring = NULL;
    pthread_cond_broadcast(&st->changed);
    pthread_mutex_unlock(&st->lock);
    if (rc == 0)
        st->opt.wake(st->opt.wake_ctx);
    return true;
}

bool storage_retire_step(struct storage *st)
{
    struct dirty_list *l = st->dirty;
    if (l == NULL || !oldest_may_retire(st))
        return false;
    pthread_mutex_lock(&st->lock);
    bool busy = st->retiring != NULL;
    bool hands_over = !busy && l->synced < l->count && st->opt.wake_bulk != NULL;
    if (hands_over)
        st->retiring = l;
    pthread_mutex_unlock(&st->lock);
    if (hands_over)
        st->opt.wake_bulk(st->opt.wake_ctx);
    if (busy || hands_over)
        return false;
    return (l->synced < l->count ? sync_next_files(st, l) : retire_oldest(st)) == 0;
}

int storage_retire_all(struct storage *st)
{
    int rc = 0;
    while (rc == 0 && st->dirty != NULL)
        rc = st->dirty->synced < st->dirty->count ? sync_next_files(st, st->dirty) : retire_oldest(st);
    return rc;
}

void storage_retire_after_group(struct storage *st)
{
    size_t segments = 0;
    for (const struct dirty_list *l = st->dirty; l != NULL && segments < SEGMENTS_MAX; l = l->next)
        segments++;
    pthread_mutex_lock(&st->lock);
    while (segments == SEGMENTS_MAX && st->retiring != NULL)
        pthread_cond_wait(&st->changed, &st->lock);
    pthread_mutex_unlock(&st->lock);
    while (storage_retire_step(st) && segments > 2) {
    }
}

static bool is_settled_by(const struct storage_file *f, const struct storage_job *j, const char *store)
{
    if (f->dir != NULL)
        return j->settle && strcmp(f->dir, store) == 0;
    /* The parents hold the names by which the path is reached. */
    return j->forget != NULL && (storage_is_within(f->edited.item.key, slice_str(j->forget)) ||
                                 storage_is_within(slice_str(j->forget), f->edited.item.key));
}

int storage_settle(struct storage *st, const struct storage_job *j)
{
    const char *store = j->settle ? storage_relative(st, j->dir) : NULL;
    bool forgets = j->forget != NULL && storage_has_edits(st, j->forget);
    int rc = 0;
    for (struct dirty_list *l = st->dirty; l != NULL; l = l->next) {
        for (size_t i = 0; rc == 0 && i < l->count; i++) {
            if ((forgets || l->files[i]->dir != NULL) && is_settled_by(l->files[i], j, store))
                rc = storage_sync_if_dirty(l->files[i]);
        }
    }
    if (rc < 0 || (!j->settle && !forgets))
        return rc;
    rc = storage_ready_segment(st);
    if (rc == 0 && j->settle)
        journal_add(st->journal, &(struct journal_entry){.kind = JOURNAL_VOID, .path = slice_str(store)});
    if (rc == 0 && forgets)
        journal_add(st->journal,
                    &(struct journal_entry){.kind = JOURNAL_FORGET, .path = slice_str(j->forget)});
    if (rc == 0)
        rc = journal_flush(st->journal);
    st->journal_broken |= rc < 0;
    struct storage_file *f = rc == 0 && forgets ? storage_edited_file(st, slice_str(j->forget), false) : NULL;
    if (f != NULL) {
        f->edited.in_journal = false;
        storage_file_unref(f);
    }
    return rc;
}

void storage_free_lists(struct storage *st)
{
    while (st->dirty != NULL)
        drop_oldest_list(st);
    while (st->suspects != NULL) {
        struct suspect *next = st->suspects->next;
        free(st->suspects);
        st->suspects = next;
    }
}
