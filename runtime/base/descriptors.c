#include "base/descriptors_private.h"
#include "base/must.h"
#include "base/parallel.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define IDLE_TICKS          3
#define SCARCE_TICKS        60
#define MAX_CLOSES_PER_TICK 2048
#define PAUSE_MS            2
#define PAUSES_MAX          500 /* The limit on pauses, counted over all threads. */

static const struct disk_ops budgeted_ops;

struct budgeted_disk *budgeted_disk_of(struct disk *d)
{
    return d != NULL && d->ops == &budgeted_ops ? CONTAINER_OF(d, struct budgeted_disk, base) : NULL;
}

static struct lasting_file *file_of(struct disk_file *f)
{
    return CONTAINER_OF(f, struct lasting_file, base);
}

/* ---- descriptors ---- */

/* Records the error of a close, at which NFS reports a failed write. The file may have been freed by then, so
 * it is looked up by its hash. */
static void note_close_error(struct budgeted_disk *d, uint64_t hash, int rc)
{
    d->shared.has_failed = true;
    pthread_mutex_lock(&d->lock);
    for (struct table_link *l = table_first(&d->files, hash); l != NULL; l = table_next(l))
        CONTAINER_OF(l, struct lasting_file, link)->error = rc;
    pthread_mutex_unlock(&d->lock);
}

/* Closes or keeps the least recently used descriptor, if more than `most` are held and it has been idle for
 * `ticks`. */
static bool close_oldest(struct budgeted_disk *d, size_t most, unsigned ticks)
{
    struct disk_file *inner = NULL;
    uint64_t hash = 0;
    pthread_mutex_lock(&d->lock);
    struct lasting_file *f =
        d->idle.newer == &d->idle ? NULL : CONTAINER_OF(d->idle.newer, struct lasting_file, place);
    bool found = f != NULL && d->held > most && d->tick - f->used >= ticks;
    if (found) {
        ring_remove(&f->place);
        inner = lasting_detach_descriptor(f);
        hash = f->link.hash;
    }
    pthread_mutex_unlock(&d->lock);
    if (!found)
        return false;
    int rc = inner != NULL ? disk_close(inner) : 0;
    if (rc < 0)
        note_close_error(d, hash, rc);
    return true;
}

/* Gives up descriptors for a while, because routes and health probes need some too and cannot close a file.
 * Returns true if it has closed one. */
static bool lower_budget(struct budgeted_disk *d, size_t to)
{
    pthread_mutex_lock(&d->lock);
    size_t most = d->budget = to < d->budget ? to : d->budget;
    d->scarce_at = d->tick;
    pthread_mutex_unlock(&d->lock);
    unsigned closed = 0;
    while (closed < MAX_CLOSES_PER_TICK && close_oldest(d, most, 0))
        closed++;
    return closed > 0;
}

/* Returns true if a call has failed for lack of descriptors and should be retried. It closes descriptors, or
 * else pauses, because other threads hold some only during an fsync. After PAUSES_MAX pauses, no thread
 * pauses again until a call has succeeded. */
static bool should_retry_after_emfile(struct budgeted_disk *d, int rc)
{
    if (rc >= 0)
        atomic_store(&d->pauses, 0);
    if (rc != -EMFILE && rc != -ENFILE)
        return false;
    if (lower_budget(d, descriptors_held(&d->base) / 2) || kept_make_room(d, 0))
        return true;
    kept_wake(d);
    if (d->pause == NULL || atomic_load(&d->pauses) >= PAUSES_MAX)
        return false;
    atomic_fetch_add(&d->pauses, 1);
    d->pause(PAUSE_MS);
    return true;
}

static int open_inner(struct disk *d, const char *path, int flags, struct disk_file **out)
{
    if (fence_blocks_path(disk_fence(d), path, false))
        return -ESTALE;
    int rc;
    do
        rc = disk_open(descriptors_inner(d), path, flags, out);
    while (should_retry_after_emfile(budgeted_disk_of(d), rc));
    return rc;
}

/* If the fsync of a kept descriptor has consumed an error for this path, the file is opened as a lasting one,
 * so that the caller's fsync reports that error. */
static int budgeted_open(struct disk *d, const char *path, int flags, struct disk_file **out)
{
    bool inherits = (flags & DISK_DIRECT) == 0 && kept_has_error(budgeted_disk_of(d), path);
    return (inherits ? disk_open_lasting : open_inner)(d, path, flags, out);
}

/* Ends a call on the file, and closes the least recently used descriptor if the disk is over its budget.
 * `wrote` says that the call may have changed the file. */
static void end_call(struct lasting_file *f, bool wrote)
{
    struct budgeted_disk *d = f->disk;
    pthread_mutex_lock(&d->lock);
    f->used = d->tick;
    if (wrote)
        f->written = ++d->writes;
    if (--f->calls == 0 && f->inner != NULL)
        ring_append(&d->idle, &f->place);
    size_t budget = d->budget;
    bool over = d->held > budget;
    pthread_mutex_unlock(&d->lock);
    if (over && close_oldest(d, budget, 0))
        (void)kept_make_room(d, d->full_budget);
}

static int reopen(struct lasting_file *f)
{
    struct budgeted_disk *d = f->disk;
    struct disk_file *inner = NULL;
    pthread_mutex_lock(&d->names);
    int rc = f->inner != NULL ? 0
             : f->unlinked    ? -ESTALE
                              : open_inner(&d->base, f->path, f->flags & ~DISK_DISPOSABLE, &inner);
    if (rc == 0 && inner != NULL)
        kept_attach(f, inner);
    pthread_mutex_unlock(&d->names);
    return rc;
}

/* Begins a call on the file, and reopens the file if it has no descriptor. On success f->inner is valid until
 * end_call, which must follow also after a failure. */
static int begin_call(struct lasting_file *f)
{
    pthread_mutex_lock(&f->disk->lock);
    bool is_open = f->inner != NULL;
    if (f->calls++ == 0 && is_open)
        ring_remove(&f->place);
    pthread_mutex_unlock(&f->disk->lock);
    return fence_is_closed(&f->disk->fence) ? -ESTALE : is_open ? 0 : reopen(f);
}

static bool is_unlinked(struct lasting_file *f)
{
    pthread_mutex_lock(&f->disk->lock);
    bool unlinked = f->unlinked;
    pthread_mutex_unlock(&f->disk->lock);
    return unlinked;
}

/* ---- calls on a lasting file ---- */

int disk_open_lasting(struct disk *disk, const char *path, int flags, struct disk_file **out)
{
    struct budgeted_disk *d = budgeted_disk_of(disk);
    assert((flags & DISK_DIRECT) == 0);
    if (d == NULL)
        return disk_open(disk, path, flags & ~DISK_DISPOSABLE, out);
    struct lasting_file *f = must_malloc(sizeof *f);
    *f = (struct lasting_file){.base.ops = &budgeted_ops,
                               .disk = d,
                               .path = must_strdup(path),
                               .flags = flags & (DISK_READ | DISK_WRITE | DISK_DISPOSABLE),
                               .calls = 1};
    struct disk_file *opened = NULL;
    int rc = open_inner(disk, path, flags & ~DISK_DISPOSABLE, &opened);
    if (rc < 0) {
        free(f->path);
        free(f);
        return rc;
    }
    pthread_mutex_lock(&d->lock);
    table_add(&d->files, &f->link, table_hash(&d->files, slice_str(path)));
    pthread_mutex_unlock(&d->lock);
    kept_attach(f, opened);
    end_call(f, false);
    *out = &f->base;
    return 0;
}

int descriptors_pin(struct disk_file *file)
{
    const int rc = file->ops == &budgeted_ops ? begin_call(file_of(file)) : 0;
    if (rc < 0)
        descriptors_unpin(file);
    return rc;
}

void descriptors_unpin(struct disk_file *file)
{
    if (file->ops == &budgeted_ops)
        end_call(file_of(file), false);
}

static int lasting_close(struct disk_file *file)
{
    struct lasting_file *f = file_of(file);
    struct budgeted_disk *d = f->disk;
    pthread_mutex_lock(&d->lock);
    assert(f->calls == 0);
    if (f->inner != NULL)
        ring_remove(&f->place);
    struct disk_file *inner = f->inner != NULL ? lasting_detach_descriptor(f) : NULL;
    int rc = f->error;
    f->closed = true;
    lasting_release(f);
    pthread_mutex_unlock(&d->lock);
    int closed = inner != NULL ? disk_close(inner) : 0;
    (void)kept_make_room(d, d->full_budget);
    return rc < 0 ? rc : closed;
}

static ssize_t lasting_pread(struct disk_file *file, void *buf, size_t len, uint64_t at)
{
    struct lasting_file *f = file_of(file);
    ssize_t n = begin_call(f);
    if (n == 0)
        n = disk_pread(f->inner, buf, len, at);
    end_call(f, false);
    return n;
}

/* Returns -EAGAIN for an unlinked file, because its path may now name another file. */
static ssize_t budgeted_file_pread_cached(struct disk_file *file, void *buf, size_t len, uint64_t at)
{
    struct lasting_file *f = file_of(file);
    const ssize_t n =
        begin_call(f) == 0 && !is_unlinked(f) ? disk_pread_cached(f->inner, buf, len, at) : -EAGAIN;
    end_call(f, false);
    return n;
}

static int lasting_stat(struct disk_file *file, struct disk_stat *out)
{
    struct lasting_file *f = file_of(file);
    int rc = begin_call(f);
    if (rc == 0)
        rc = disk_file_stat(f->inner, out);
    end_call(f, false);
    return rc;
}

static ssize_t lasting_pwritev(struct disk_file *file, const struct iovec *iov, int count, uint64_t at)
{
    struct lasting_file *f = file_of(file);
    ssize_t n = begin_call(f);
    if (n == 0) {
        n = disk_pwritev(f->inner, iov, count, at);
    } else if (is_unlinked(f)) {
        n = 0;
        for (int i = 0; i < count; i++)
            n += (ssize_t)iov[i].iov_len;
    }
    end_call(f, true);
    return n;
}

static int resize(struct lasting_file *f, int (*call)(struct disk_file *, uint64_t), uint64_t size)
{
    int rc = begin_call(f);
    rc = rc == 0 ? call(f->inner, size) : is_unlinked(f) ? 0 : rc;
    end_call(f, call == disk_truncate);
    return rc;
}

static int lasting_truncate(struct disk_file *f, uint64_t size)
{
    return resize(file_of(f), disk_truncate, size);
}

static int lasting_reserve(struct disk_file *f, uint64_t size)
{
    return resize(file_of(f), disk_reserve, size);
}

/* Syncs the nearest directory above the file that still exists, so that no power cut brings the file back. */
static int sync_removal(struct lasting_file *f)
{
    char dir[DISK_PATH_MAX];
    int rc = -ENOENT;
    pthread_mutex_lock(&f->disk->lock);
    snprintf(dir, sizeof dir, "%s", f->path);
    pthread_mutex_unlock(&f->disk->lock);
    for (char *slash; rc == -ENOENT && (slash = strrchr(dir, '/')) != NULL;) {
        *slash = '\0';
        rc = disk_sync_dir(&f->disk->base, dir);
    }
    return rc == -ENOENT ? 0 : rc;
}

/* An fsync covers the writes of all descriptors of the inode, and Linux reports their failure to it. */
static int lasting_sync(struct disk_file *file)
{
    struct lasting_file *f = file_of(file);
    struct budgeted_disk *d = f->disk;
    int rc = begin_call(f);
    pthread_mutex_lock(&d->lock);
    uint64_t writes = d->writes;
    pthread_mutex_unlock(&d->lock);
    rc = rc == 0 ? disk_sync(f->inner) : rc == -ENOENT || is_unlinked(f) ? sync_removal(f) : rc;
    if (rc == 0)
        kept_cover(f, writes);
    int earlier = kept_take_error(f);
    if (rc < 0 || earlier < 0)
        d->shared.has_failed = true;
    end_call(f, false);
    /* The caller retries after EMFILE or ENFILE, and the retry could succeed. That would lose the error of an
     * earlier fsync, so that error is returned instead. */
    return rc == 0 || (earlier < 0 && (rc == -EMFILE || rc == -ENFILE)) ? earlier : rc;
}

static int lasting_lock(struct disk_file *)
{
    return -EINVAL;
}

/* ---- names ---- */

static bool is_lasting(struct budgeted_disk *d, const char *path)
{
    pthread_mutex_lock(&d->lock);
    bool found = lasting_next(d, path, NULL) != NULL;
    pthread_mutex_unlock(&d->lock);
    return found;
}

static void note_unlinked(struct budgeted_disk *d, const char *path)
{
    pthread_mutex_lock(&d->lock);
    for (struct lasting_file *f; (f = lasting_next(d, path, NULL)) != NULL;) {
        table_remove(&d->files, &f->link);
        f->unlinked = true;
        lasting_release(f);
    }
    pthread_mutex_unlock(&d->lock);
}

struct move {
    const char *from, *to;
    struct lasting_file *first; /* The head of the list of moved files, which is linked through `moved`. */
};

/* A table_sweep callback. If the rename affects the file, it updates the path, adds the file to the list in
 * `struct move`, and returns false. Otherwise it returns true. */
static bool update_path_if_moved(void *ctx, struct table_link *link)
{
    struct move *m = ctx;
    struct lasting_file *f = CONTAINER_OF(link, struct lasting_file, link);
    size_t len = strlen(m->from);
    if (strncmp(f->path, m->from, len) != 0 || (f->path[len] != '\0' && f->path[len] != '/'))
        return true;
    char *path = must_asprintf("%s%s", m->to, f->path + len);
    free(f->path);
    f->path = path;
    f->moved = m->first;
    m->first = f;
    return false;
}

/* Updates the paths of the lasting files after a rename. For a directory it visits all lasting files, but
 * directories are seldom renamed. */
static void note_moved(struct budgeted_disk *d, const char *from, const char *to)
{
    struct move m = {from, to, NULL};
    pthread_mutex_lock(&d->lock);
    for (struct lasting_file *f; (f = lasting_next(d, from, NULL)) != NULL;) {
        table_remove(&d->files, &f->link);
        (void)update_path_if_moved(&m, &f->link);
    }
    if (m.first == NULL)
        table_sweep(&d->files, update_path_if_moved, &m);
    for (struct lasting_file *f = m.first; f != NULL; f = f->moved)
        table_add(&d->files, &f->link, table_hash(&d->files, slice_str(f->path)));
    pthread_mutex_unlock(&d->lock);
}

static int budgeted_rename(struct disk *disk, const char *from, const char *to)
{
    if (fence_blocks_path(disk_fence(disk), from, true))
        return -ESTALE;
    struct budgeted_disk *d = budgeted_disk_of(disk);
    struct disk_stat st;
    bool moves = is_lasting(d, from) || disk_stat(d->inner, from, &st) < 0 || st.is_dir;
    if (!moves && !is_lasting(d, to))
        return disk_rename(d->inner, from, to);
    pthread_mutex_lock(&d->names);
    int rc = disk_rename(d->inner, from, to);
    if (rc == 0) {
        kept_drop(d, to);
        note_unlinked(d, to);
    }
    if (rc == 0 && moves)
        note_moved(d, from, to);
    pthread_mutex_unlock(&d->names);
    return rc;
}

static int budgeted_unlink(struct disk *disk, const char *path)
{
    if (fence_blocks_path(disk_fence(disk), path, true))
        return -ESTALE;
    struct budgeted_disk *d = budgeted_disk_of(disk);
    if (!is_lasting(d, path))
        return disk_unlink(d->inner, path);
    kept_drop(d, path); /* NFS and FUSE would keep an open file under another name. */
    pthread_mutex_lock(&d->names);
    int rc = disk_unlink(d->inner, path);
    if (rc == 0 || rc == -ENOENT)
        note_unlinked(d, path);
    pthread_mutex_unlock(&d->names);
    return rc;
}

/* ---- the other calls ---- */

static int budgeted_list(struct disk *d, const char *path, disk_list_fn fn, void *ctx)
{
    if (fence_blocks_path(disk_fence(d), path, false))
        return -ESTALE;
    int rc;
    do
        rc = disk_list(descriptors_inner(d), path, fn, ctx);
    while (should_retry_after_emfile(budgeted_disk_of(d), rc));
    return rc;
}

static int budgeted_sync_dir(struct disk *d, const char *path)
{
    if (fence_blocks_path(disk_fence(d), path, false))
        return -ESTALE;
    int rc;
    do
        rc = disk_sync_dir(descriptors_inner(d), path);
    while (should_retry_after_emfile(budgeted_disk_of(d), rc));
    return rc;
}

static int budgeted_stat(struct disk *d, const char *path, struct disk_stat *out)
{
    if (fence_blocks_path(disk_fence(d), path, false))
        return -ESTALE;
    return disk_stat(descriptors_inner(d), path, out);
}

static bool budgeted_is_link(struct disk *d, const char *path)
{
    return disk_is_link(descriptors_inner(d), path);
}

static int budgeted_mkdir(struct disk *d, const char *path)
{
    if (fence_blocks_path(disk_fence(d), path, true))
        return -ESTALE;
    return disk_mkdir(descriptors_inner(d), path);
}

static int budgeted_rmdir(struct disk *d, const char *path)
{
    if (fence_blocks_path(disk_fence(d), path, true))
        return -ESTALE;
    return disk_rmdir(descriptors_inner(d), path);
}

static int budgeted_space(struct disk *d, const char *path, uint64_t *free_bytes, uint64_t *total_bytes)
{
    return disk_space(descriptors_inner(d), path, free_bytes, total_bytes);
}

/* The file operations serve only lasting files. Any other file belongs directly to the inner disk. */
static const struct disk_ops budgeted_ops = {
    .open = budgeted_open,
    .close = lasting_close,
    .pread = lasting_pread,
    .pread_cached = budgeted_file_pread_cached,
    .pwritev = lasting_pwritev,
    .truncate = lasting_truncate,
    .reserve = lasting_reserve,
    .sync = lasting_sync,
    .file_stat = lasting_stat,
    .stat = budgeted_stat,
    .is_link = budgeted_is_link,
    .rename = budgeted_rename,
    .unlink = budgeted_unlink,
    .mkdir = budgeted_mkdir,
    .rmdir = budgeted_rmdir,
    .list = budgeted_list,
    .sync_dir = budgeted_sync_dir,
    .lock = lasting_lock,
    .space = budgeted_space,
};

/* ---- the budget ---- */

struct disk *descriptors_new(struct disk *inner, size_t budget)
{
    struct budgeted_disk *d = must_malloc(sizeof *d);
    *d = (struct budgeted_disk){.base.ops = &budgeted_ops,
                                .inner = inner,
                                .fence.disk = inner,
                                .full_budget = budget,
                                .budget = budget,
                                .idle = {&d->idle, &d->idle},
                                .kept = {&d->kept, &d->kept}};
    pthread_cond_init(&d->synced, NULL);
    pthread_mutex_init(&d->shared.running, NULL);
    pthread_mutex_init(&d->names, NULL);
    pthread_mutex_init(&d->lock, NULL);
    return &d->base;
}

void descriptors_wait_with(struct disk *disk, void (*pause)(unsigned ms))
{
    budgeted_disk_of(disk)->pause = pause;
}

void descriptors_free(struct disk *disk)
{
    struct budgeted_disk *d = budgeted_disk_of(disk);
    if (d == NULL)
        return;
    assert(d->held == 0);
    kept_free(d);
    shared_sync_set_directory(disk, NULL);
    pthread_mutex_destroy(&d->shared.running);
    pthread_cond_destroy(&d->synced);
    pthread_mutex_destroy(&d->names);
    pthread_mutex_destroy(&d->lock);
    free(d);
}

void descriptors_close_idle(struct disk *disk)
{
    struct budgeted_disk *d = budgeted_disk_of(disk);
    if (d == NULL)
        return;
    pthread_mutex_lock(&d->lock);
    if (++d->tick - d->scarce_at >= SCARCE_TICKS)
        d->budget = d->full_budget;
    pthread_mutex_unlock(&d->lock);
    for (unsigned n = 0; n < MAX_CLOSES_PER_TICK && close_oldest(d, 0, IDLE_TICKS); n++) {
    }
    kept_wake(d);
}

void descriptors_give_way(struct disk *disk, size_t most)
{
    struct budgeted_disk *d = budgeted_disk_of(disk);
    if (d == NULL)
        return;
    (void)lower_budget(d, most);
    kept_wake(d);
}

void descriptors_sync_with(struct disk *disk, void (*wake)(void *ctx), void *ctx)
{
    struct budgeted_disk *d = budgeted_disk_of(disk);
    if (d == NULL)
        return;
    pthread_mutex_lock(&d->lock);
    d->wake = wake;
    d->wake_ctx = ctx;
    pthread_mutex_unlock(&d->lock);
}

void descriptors_overlap_syncs(struct disk *disk, size_t most)
{
    struct budgeted_disk *d = budgeted_disk_of(disk);
    if (d == NULL)
        return;
    pthread_mutex_lock(&d->lock);
    d->syncs_at_once = most > 0 && most < PARALLEL_MAX ? most : PARALLEL_MAX;
    pthread_mutex_unlock(&d->lock);
}

bool descriptors_sync_next(struct disk *disk)
{
    return budgeted_disk_of(disk) != NULL && kept_sync_if_due(budgeted_disk_of(disk));
}

size_t descriptors_kept(struct disk *disk)
{
    struct budgeted_disk *d = budgeted_disk_of(disk);
    if (d == NULL)
        return 0;
    pthread_mutex_lock(&d->lock);
    size_t kept = d->kept_count;
    pthread_mutex_unlock(&d->lock);
    return kept;
}

size_t descriptors_held(struct disk *disk)
{
    struct budgeted_disk *d = budgeted_disk_of(disk);
    if (d == NULL)
        return 0;
    pthread_mutex_lock(&d->lock);
    size_t held = d->held;
    pthread_mutex_unlock(&d->lock);
    return held;
}

bool descriptors_are_mostly_free(struct disk *disk)
{
    return budgeted_disk_of(disk) != NULL && descriptors_held(disk) < descriptors_budget(disk) / 2;
}

size_t descriptors_budget(struct disk *disk)
{
    struct budgeted_disk *d = budgeted_disk_of(disk);
    if (d == NULL)
        return SIZE_MAX;
    pthread_mutex_lock(&d->lock);
    size_t budget = d->budget;
    pthread_mutex_unlock(&d->lock);
    return budget;
}

struct disk *descriptors_inner(struct disk *disk)
{
    const struct budgeted_disk *d = budgeted_disk_of(disk);
    return d != NULL ? d->inner : disk;
}

struct fence *disk_fence(struct disk *disk)
{
    struct budgeted_disk *d = budgeted_disk_of(disk);
    return d != NULL ? &d->fence : NULL;
}
