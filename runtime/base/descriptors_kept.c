/* Keeps the descriptors of written files open, after their owners no longer need them, until an fsync has
 * covered the writes. */
#include "base/blocking.h"
#include "base/descriptors_private.h"
#include "base/parallel.h"

#include <assert.h>
#include <stdlib.h>

/* The age in seconds at which a kept descriptor is synced. The kernel has written the file back by then, so
 * the fsync costs little. */
#define KEPT_TICKS 300

struct lasting_file *lasting_next(struct budgeted_disk *d, const char *path, struct lasting_file *after)
{
    struct table_link *l = after != NULL ? table_next(&after->link)
                                         : table_first(&d->files, table_hash(&d->files, slice_str(path)));
    while (l != NULL && strcmp(CONTAINER_OF(l, struct lasting_file, link)->path, path) != 0)
        l = table_next(l);
    return l == NULL ? NULL : CONTAINER_OF(l, struct lasting_file, link);
}

/* Iterates over the lasting files that have the same inode as `f`, including `f`. Returns the one that
 * follows `after`, or NULL. */
static struct lasting_file *next_alias(struct lasting_file *f, struct lasting_file *after)
{
    return !f->unlinked ? lasting_next(f->disk, f->path, after) : after == NULL ? f : NULL;
}

static struct disk_file *take_kept(struct lasting_file *f)
{
    struct disk_file *kept = f->kept;
    if (kept != NULL) {
        ring_remove(&f->kept_place);
        f->disk->kept_count--;
        f->kept = NULL;
    }
    return kept;
}

static struct lasting_file *oldest(struct budgeted_disk *d)
{
    return d->kept_count == 0 ? NULL : CONTAINER_OF(d->kept.newer, struct lasting_file, kept_place);
}

static bool is_sync_due(struct budgeted_disk *d)
{
    return d->kept_count > d->budget / 4 || (d->kept_count > 0 && d->tick - oldest(d)->used >= KEPT_TICKS);
}

static void wake_if_due(struct budgeted_disk *d)
{
    if (d->wake != NULL && is_sync_due(d))
        d->wake(d->wake_ctx);
}

struct disk_file *lasting_detach_descriptor(struct lasting_file *f)
{
    struct budgeted_disk *d = f->disk;
    struct disk_file *inner = f->inner;
    f->inner = NULL;
    d->held--;
    if (f->written == 0 || f->unlinked || (f->flags & DISK_DISPOSABLE))
        return inner;
    struct disk_file *replaced = take_kept(f);
    f->kept = inner;
    ring_append(&d->kept, &f->kept_place);
    d->kept_count++;
    wake_if_due(d);
    return replaced;
}

void lasting_release(struct lasting_file *f)
{
    if (!f->closed || f->kept != NULL || f->syncs > 0 || (f->error != 0 && !f->unlinked))
        return;
    if (!f->unlinked)
        table_remove(&f->disk->files, &f->link);
    free(f->path);
    free(f);
}

/* Returns false if another program has replaced the file, or if the disk cannot tell. */
static bool is_same_inode(struct disk_file *a, struct disk_file *b)
{
    struct disk_stat x, y;
    return disk_file_stat(a, &x) == 0 && x.inode != 0 && disk_file_stat(b, &y) == 0 && x.inode == y.inode;
}

void kept_attach(struct lasting_file *f, struct disk_file *opened)
{
    struct budgeted_disk *d = f->disk;
    struct disk_file *kept = NULL;
    pthread_mutex_lock(&d->lock);
    /* A disposable file must not take over a descriptor that awaits an fsync, or that fsync would be lost. */
    struct lasting_file *former = f->flags & DISK_DISPOSABLE ? NULL : next_alias(f, NULL);
    while (former != NULL && former->kept == NULL)
        former = next_alias(f, former);
    bool is_writable = former != NULL && (former->flags & DISK_WRITE) != 0;
    if (former != NULL) {
        kept = take_kept(former);
        f->written = former->written > f->written ? former->written : f->written;
    }
    if (former != NULL && former != f)
        lasting_release(former);
    pthread_mutex_unlock(&d->lock);
    bool is_same = is_writable && is_same_inode(kept, opened);
    int rc = kept == NULL ? 0 : disk_close(is_same ? opened : kept);
    pthread_mutex_lock(&d->lock);
    f->inner = is_same ? kept : opened;
    f->error = rc < 0 ? rc : f->error;
    d->held++;
    pthread_mutex_unlock(&d->lock);
}

/* Detaches and returns one kept descriptor of the path whose last write has a number of at most `writes`.
 * Returns NULL if there is none. */
static struct disk_file *take_covered(struct budgeted_disk *d, const char *path, uint64_t writes)
{
    for (struct lasting_file *f = NULL; (f = lasting_next(d, path, f)) != NULL;) {
        if (f->written > writes)
            continue;
        f->written = 0;
        struct disk_file *kept = take_kept(f);
        if (kept != NULL) {
            lasting_release(f);
            return kept;
        }
    }
    return NULL;
}

/* Closes the descriptor with the lock released. An error is ignored, because the writes are durable or no
 * longer needed. */
static void close_unlocked(struct budgeted_disk *d, struct disk_file *kept)
{
    pthread_mutex_unlock(&d->lock);
    (void)disk_close(kept);
    pthread_mutex_lock(&d->lock);
}

void kept_cover(struct lasting_file *f, uint64_t writes)
{
    struct budgeted_disk *d = f->disk;
    pthread_mutex_lock(&d->lock);
    for (struct disk_file *kept; !f->unlinked && (kept = take_covered(d, f->path, writes)) != NULL;)
        close_unlocked(d, kept);
    pthread_mutex_unlock(&d->lock);
}

void kept_drop(struct budgeted_disk *d, const char *path)
{
    pthread_mutex_lock(&d->lock);
    for (struct disk_file *kept; (kept = take_covered(d, path, UINT64_MAX)) != NULL;)
        close_unlocked(d, kept);
    pthread_mutex_unlock(&d->lock);
}

/* The error has to be passed on here: once an fsync has reported a failed writeback, the kernel does not
 * report it to descriptors that are opened later. */
int kept_take_error(struct lasting_file *f)
{
    struct budgeted_disk *d = f->disk;
    int rc = 0;
    pthread_mutex_lock(&d->lock);
    for (struct lasting_file *other = next_alias(f, NULL); other != NULL;) {
        if (other->syncs > 0) {
            pthread_cond_wait(&d->synced, &d->lock);
            other = NULL;
        } else if (other->error != 0 && (other == f || other->closed)) {
            rc = other->error;
            other->error = 0;
            if (other != f)
                lasting_release(other);
            other = NULL;
        }
        other = next_alias(f, other);
    }
    pthread_mutex_unlock(&d->lock);
    return rc;
}

bool kept_has_error(struct budgeted_disk *d, const char *path)
{
    bool found = false;
    if (atomic_load(&d->failures) == 0)
        return false;
    pthread_mutex_lock(&d->lock);
    for (struct lasting_file *f = NULL; !found && (f = lasting_next(d, path, f)) != NULL;)
        found = f->closed && f->error != 0;
    pthread_mutex_unlock(&d->lock);
    return found;
}

static bool is_covered_by_shared_sync(const struct lasting_file *f)
{
    const struct shared_sync *s = &f->disk->shared;
    return s->passed != 0 && f->written <= s->writes && !s->has_failed;
}

/* Tries to replace the fsyncs of all descriptors that await one by a shared sync. Does nothing if an earlier
 * shared sync covers the oldest of them. The caller holds d->lock, which is released during the sync. */
static void try_shared_sync(struct budgeted_disk *d)
{
    const size_t count = d->kept_count;
    if (count < SHARED_SYNC_MIN || is_covered_by_shared_sync(oldest(d)))
        return;
    pthread_mutex_unlock(&d->lock);
    shared_sync_perform_if_faster(&d->base, count);
    pthread_mutex_lock(&d->lock);
}

/* Syncs and closes the oldest kept descriptor. The caller holds the lock, which is released during the
 * fsync. */
static void sync_oldest(struct budgeted_disk *d)
{
    struct lasting_file *f = oldest(d);
    struct disk_file *kept = take_kept(f);
    struct file_system *synced = is_covered_by_shared_sync(f) ? d->shared.file_system : NULL;
    uint64_t writes = synced != NULL ? f->written : d->writes;
    f->syncs++;
    pthread_mutex_unlock(&d->lock);
    int rc = synced != NULL && synced->has_file(synced, kept) ? 0 : disk_sync(kept);
    (void)disk_close(kept); /* The fsync has reported what a close could. */
    pthread_mutex_lock(&d->lock);
    for (struct lasting_file *other = NULL; rc < 0 && (other = next_alias(f, other)) != NULL;)
        other->error = rc;
    if (rc < 0) {
        atomic_fetch_add(&d->failures, 1);
        d->shared.has_failed = true;
    }
    f->written = f->written > writes ? f->written : 0;
    f->syncs--;
    lasting_release(f);
    pthread_cond_broadcast(&d->synced);
}

static bool may_wait(void)
{
    struct blocking_policy *policy = blocking_set_policy(NULL);
    (void)blocking_set_policy(policy);
    return policy == NULL;
}

static void *sync_one(void *disk)
{
    struct budgeted_disk *d = disk;
    pthread_mutex_lock(&d->lock);
    if (d->kept_count > 0)
        sync_oldest(d);
    pthread_mutex_unlock(&d->lock);
    return NULL;
}

/* One wait makes room for many files. Otherwise a group commit that writes the files of hundreds of consumers
 * would wait for as many fsyncs in a row, and every stream with it. */
bool kept_make_room(struct budgeted_disk *d, size_t most)
{
    if (d->pause == NULL || !may_wait())
        return false;
    pthread_mutex_lock(&d->lock);
    bool syncs = d->kept_count > most;
    if (syncs)
        try_shared_sync(d);
    size_t count = d->kept_count / 4 < d->syncs_at_once ? d->kept_count / 4 : d->syncs_at_once;
    if (count > 0 && is_covered_by_shared_sync(oldest(d)))
        count = 1; /* No fsync is needed, so one thread is enough to close descriptors. */
    pthread_mutex_unlock(&d->lock);
    if (syncs)
        parallel_run(sync_one, d, count);
    return syncs;
}

void kept_wake(struct budgeted_disk *d)
{
    pthread_mutex_lock(&d->lock);
    wake_if_due(d);
    pthread_mutex_unlock(&d->lock);
}

bool kept_sync_if_due(struct budgeted_disk *d)
{
    pthread_mutex_lock(&d->lock);
    bool syncs = d->wake != NULL && is_sync_due(d);
    if (syncs)
        try_shared_sync(d);
    if (syncs && d->kept_count > 0)
        sync_oldest(d);
    pthread_mutex_unlock(&d->lock);
    return syncs;
}

void kept_free(struct budgeted_disk *d)
{
    for (struct ring *r = d->kept.newer; r != &d->kept;) {
        struct lasting_file *f = CONTAINER_OF(r, struct lasting_file, kept_place);
        r = r->newer;
        (void)disk_close(take_kept(f)); /* Nothing relies on its writes any more. */
        lasting_release(f);
    }
    for (struct table_link *l = table_take_all(&d->files); l != NULL;) {
        struct lasting_file *f = CONTAINER_OF(l, struct lasting_file, link);
        l = l->next;
        assert(f->closed);
        free(f->path);
        free(f);
    }
}
