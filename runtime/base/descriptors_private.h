/* descriptors_private.h: the private declarations of the disk that limits its open descriptors.
 *
 *   descriptors.c  file calls and names, the fd budget    descriptors_kept.c  descriptors that await an fsync
 *   shared_sync.c  one sync for many files
 */
#ifndef BASE_DESCRIPTORS_PRIVATE_H
#define BASE_DESCRIPTORS_PRIVATE_H

#include "base/descriptors.h"
#include "base/fence.h"
#include "base/shared_sync.h"
#include "base/table.h"

#include <pthread.h>
#include <stdatomic.h>

struct ring {
    struct ring *older, *newer;
};

struct shared_sync {
    file_system_open_fn open;
    struct file_system *file_system; /* NULL unless syncs of the whole file system are enabled. */
    pthread_mutex_t running;         /* Held during a file system sync, and taken before the disk's `lock`. */
    _Atomic uint64_t begun, passed;  /* The numbers of the last sync begun and the last successful one. */
    _Atomic uint64_t writes;         /* The disk's write count when the last successful sync began. */
    atomic_bool has_failed;          /* An fsync or a file system sync has failed. */
};

/* `names` is held from before a name of a lasting file changes until `files` says so, and while such a file
 * is opened again. `lock` covers the other fields of the disk and its files, and never a call of the inner
 * disk. It is taken second. */
struct budgeted_disk {
    struct disk base;
    struct disk *inner;
    /* The configured limit on open descriptors. */
    size_t full_budget;
    /* The current budget. It is below full_budget for SCARCE_TICKS after the process has run out of
     * descriptors. */
    size_t budget;
    unsigned scarce_at; /* The tick at which the process last ran out of descriptors. */
    void (*pause)(unsigned ms);
    atomic_uint pauses; /* The number of pauses since the last successful call. */
    pthread_mutex_t names, lock;
    struct table files; /* The lasting files that are not unlinked, by the hash of their path. */
    struct ring idle;   /* The files that have a descriptor and no running call. */
    /* The number of descriptors that lasting files have open for I/O. */
    size_t held;
    /* The number of calls of descriptors_close_idle, which serves as a clock in seconds. */
    unsigned tick;
    struct fence fence;

    struct ring kept; /* the files with a kept descriptor */
    size_t kept_count;
    uint64_t writes;        /* The number of writes to all lasting files. */
    atomic_size_t failures; /* The number of failed fsyncs of kept descriptors. */
    pthread_cond_t synced;  /* Signalled when the fsync of a kept descriptor has ended. */
    size_t syncs_at_once;   /* see descriptors_overlap_syncs */
    void (*wake)(void *ctx);
    void *wake_ctx;
    struct shared_sync shared;
};

/* Downcasts a disk that descriptors_new has made. Returns NULL for any other disk. */
struct budgeted_disk *budgeted_disk_of(struct disk *);

struct lasting_file {
    struct disk_file base;
    struct budgeted_disk *disk;
    struct table_link link;
    /* The file's link in the disk's `idle` list. */
    struct ring place;
    /* The next file in the list of those that one rename has moved (struct move). */
    struct lasting_file *moved;
    struct disk_file *inner; /* The open file on the inner disk, or NULL while the descriptor is closed. */
    /* The file's current path. It changes only while both of the disk's locks are held. */
    char *path;
    int flags;
    /* The error of a close, or of an fsync of a kept descriptor. The next fsync reports it. */
    int error;
    unsigned calls; /* The number of running calls. */
    unsigned used;  /* The tick of the last call. */
    /* The file has lost its name. This changes only while both of the disk's locks are held. */
    bool unlinked;

    /* The file's link in the disk's `kept` list. */
    struct ring kept_place;
    /* A former `inner` that stays open until an fsync has covered its writes, or NULL. */
    struct disk_file *kept;
    /* The value of the disk's `writes` counter after this file's last write, or 0 if an fsync has covered all
     * of its writes. */
    uint64_t written;
    unsigned syncs; /* The number of running fsyncs of kept descriptors. */
    /* The owner has closed the file. The struct remains as long as `kept`, `syncs` or `error` needs it. */
    bool closed;
};

static inline void ring_remove(struct ring *r)
{
    r->older->newer = r->newer;
    r->newer->older = r->older;
}

static inline void ring_append(struct ring *ring, struct ring *r)
{
    *r = (struct ring){.older = ring->older, .newer = ring};
    ring->older->newer = r;
    ring->older = r;
}

/* ---- descriptors_kept.c. The caller holds the lock for these. ---- */

/* Returns the file with that path that follows `after`, or the first one if `after` is NULL. Returns NULL at
 * the end. */
struct lasting_file *lasting_next(struct budgeted_disk *, const char *path, struct lasting_file *after);
/* Takes `inner` from a file that is not in `idle`, and keeps it if it awaits an fsync. Returns a descriptor
 * for the caller to close, or NULL. */
struct disk_file *lasting_detach_descriptor(struct lasting_file *);
/* Frees the file if it is closed and has no kept descriptor, running fsync or unreported error. */
void lasting_release(struct lasting_file *);

/* ---- The caller does not hold the lock for these. ---- */

/* Makes a descriptor that was just opened the file's `inner`, or a kept one of the same inode instead. */
void kept_attach(struct lasting_file *, struct disk_file *opened);
/* Records that an fsync of the file has made the disk's writes up to number `writes` durable, and closes the
 * descriptors of that path that were kept open for those writes. */
void kept_cover(struct lasting_file *, uint64_t writes);
/* Closes the kept descriptors of a file that is removed. */
void kept_drop(struct budgeted_disk *, const char *path);
/* Waits for the running fsyncs of the kept descriptors of the file's path. Returns the error that the file's
 * own fsync has to report, or 0. */
int kept_take_error(struct lasting_file *);
/* Returns whether the next fsync of that path has an error to report. */
bool kept_has_error(struct budgeted_disk *, const char *path);
/* Syncs and closes the oldest kept descriptors, if more than `most` are kept and the calling thread may wait.
 * It takes at least one, and otherwise at most a quarter of them. Returns whether it has. */
bool kept_make_room(struct budgeted_disk *, size_t most);
/* Syncs and closes the oldest kept descriptor if the background thread has work. Returns whether it has done
 * so. */
bool kept_sync_if_due(struct budgeted_disk *);
/* Wakes the background thread if it has work. */
void kept_wake(struct budgeted_disk *);
/* Closes the kept descriptors without an fsync, and frees the closed files. */
void kept_free(struct budgeted_disk *);

#endif
