/* storage_job.h: what a store hands to the storage (storage.h). For the stores, not for their users.
 *
 * A job is one store's step: writes in order, then (when it says so) everything they touched is synced with
 * the folder that got new names, then files that are no longer needed are removed and their folder synced. A
 * job may also carry edits (storage_edit.h), which follow its writes unless it is `in_order`. A store has one
 * job at a time. All memory that a job names belongs to the submitter and stays as it is until `done`. */
#ifndef STORE_STORAGE_JOB_H
#define STORE_STORAGE_JOB_H

#include "store/storage_edit.h"

#include <errno.h>

/* A file that is written through the storage. Opened and released by its store; the storage then syncs what
 * the journal alone has of it, and closes it. Only the storage writes and syncs it. */
struct storage_file;

/* Block file number `block` in the msgs folder of the store `dir`; 0: the promise.idx of the raft group
 * `dir`. */
int storage_file_open(struct storage_port *, const char *dir, uint32_t block, bool create,
                      struct storage_file **out);
/* [the `then` of a job that writes this promise.idx] The group's tav.idx was written, too, and the journal
 * stands in for that as well: the storage syncs it together with promise.idx. */
void storage_file_add_vote(struct storage_file *);
void storage_file_hold(struct storage_file *); /* one more to release it */
void storage_file_release(struct storage_file *);
/* The same when its name was removed: that is synced instead of its bytes. */
void storage_file_removed(struct storage_file *);
/* Owner of the store: space for the file up to `size` bytes; -ENOSPC when there is none. Runs at once. */
int storage_file_reserve(struct storage_file *, uint64_t size);
/* Cut the file to `size`, which also gives back what was reserved beyond. Nothing may be in work for it. */
int storage_file_truncate(struct storage_file *, uint64_t size);

/* Blocks of the store `dir` whose sync has failed: the system may show bytes of them that it will never
 * write. Every further sync of such a file fails, and the journal keeps what it has of it, until the owner
 * has put a copy in its place (files_renew) and says so. false: there is none; else *block is one. [owner of
 * the store] */
bool storage_suspect(const struct storage_port *, const char *dir, uint32_t *block);
void storage_renewed(struct storage_port *, const char *dir, uint32_t block);
/* Sync a block's file that its owner has opened himself. When that fails it is such a block, too: another
 * sync of it may succeed, and says nothing. */
int storage_sync_own(const struct storage_port *, const char *dir, uint32_t block, struct disk_file *);

struct storage_write {
    struct storage_file *file;
    uint64_t at;
    const uint8_t *ptr; /* len 0: nothing to write, but the file takes part in the sync */
    size_t len;
    size_t told; /* 0, or (in the job of a raft group) how many of them the journal gets; all are written
                    behind it */
};

struct storage_job {
    const struct storage_write *writes;
    size_t write_count;
    bool sync;
    bool direct; /* ... the files themselves: they hold earlier bytes that were never synced, or are many. Not
                    with `in_order`, `settle` or `edits` */
    bool in_order; /* ... the journal, always: read from its beginning it tells what the files were, as of a
                      raft group. A write (but for those with `told`) is in its file already, which ends
                      behind it; one of nothing cuts the file */
    int (*then)(struct storage_job *); /* on the storage's thread, behind the sync; its result is the job's */
    bool settle;           /* sync all that the journal alone holds for the store `dir`, then void it there */
    uint32_t voids;        /* 0, or a synced block of the store `dir` whose bytes the journal is to cancel */
    const char *dir;       /* the store's folder */
    const char *new_names; /* directory to sync after the bytes; NULL: none */
    const char *const *unlinks; /* paths to remove after the sync, absent ones are fine; NULL: those before it
                                   are gone for good before those behind it go */
    size_t unlink_count;
    struct storage_edits edits; /* they always go through the journal, and need `dir` and `sync` */
    /* Edits that are durable before the writes reach their files. They need `sync`, and the submitter frees
     * them. */
    struct storage_edits ahead;
    const char *forget;                         /* NULL, or a path: see storage_settle_edits */
    const char *unlink_dir;                     /* their folder; with `sync` it is synced after that */
    void (*done)(struct storage_job *, int rc); /* on the port's thread; may submit again */
    /* [any thread] If set, the storage calls this for a detached job in place of free(). */
    void (*dispose)(struct storage_job *);
    bool follows_bulk; /* a job with edits waits for the `direct` jobs that were submitted before it */
    bool
        removes_much; /* its edit removes the large store `dir`, whose blocks the bulk thread unlinks later */
    bool journaled;   /* result: the sync was the journal's; the files follow by themselves */
    bool safe;        /* result: all bytes are, even when something behind them has failed */

    struct storage_job *next;          /* from here on the storage's own */
    struct storage_job *older, *newer; /* among the jobs whose edits are not applied yet */
    struct storage_port *port;         /* NULL: detached */
    /* A JOB_RECREATES job creates a directory whose earlier removal must be synced first, and then becomes
     * JOB_REMOVAL_SYNCED. A job is JOB_DELIVERED when it has entered its port's completions. */
    enum { JOB_PLAIN, JOB_RECREATES, JOB_REMOVAL_SYNCED, JOB_DELIVERED } stage;
    uint64_t group;       /* the number of the group that takes it; 0: it is held, or for the bulk thread */
    uint64_t bulk_before; /* for follows_bulk */
    uint64_t ticket;      /* The shared sync ticket that covers all writes made before this job. */
    int rc;
};

static inline bool storage_lacks_descriptors(int rc)
{
    return rc == -EMFILE || rc == -ENFILE;
}

/* [any thread] Returns true if the removal of that directory has failed, and the storage will repeat it. */
bool storage_will_retry_removal(struct storage *, const char *dir);

/* There is no storage thread: storage_submit has done the job when it returns. */
bool storage_is_inline(const struct storage_port *);
void storage_submit(struct storage_port *, struct storage_job *);
/* Returns true if a submitted job waits for the next group. The answer may be out of date at once. */
bool storage_is_queued(const struct storage_job *);
/* Returns true if the job is still queued, and then keeps it so until storage_unlock_queued. Meanwhile the
 * owner may change its writes, and calls no other function of the storage. */
bool storage_lock_queued(struct storage_job *);
void storage_unlock_queued(struct storage_job *);
/* Counts new requests that wait for an fsync, before a job gets their writes. The count only decides when a
 * group begins (gather.h). A job that has only edits counts as one by itself. Requests are `early` if those
 * in the owner's unfinished job have got their replies without it. */
void storage_count_requests(struct storage_port *, uint64_t count, bool early);
/* Replaces the job's write `*old` by a longer one, moves `ahead` to its edits of that name, and returns true,
 * if the job is still queued. */
bool storage_extend(struct storage_job *, struct storage_write *old, const struct storage_write *longer,
                    struct storage_edits *ahead);
/* A job that asks for no sync is done by the calling thread: a write to the system's cache costs less than to
 * wake another thread and be woken by it. true: it was, its results are set, and `done` is not called. false:
 * it is one for storage_submit. Nothing of the same files may be with the storage, so the order is that of
 * the calls. */
bool storage_do_now(struct storage_port *, struct storage_job *);
/* Gives a submitted job with edits to the storage, which still runs it but does not call `done`. It frees the
 * edits, and the job with free(). The job's `dir` must lie in the same allocation. A job with
 * `dispose` needs neither edits nor an allocation of its own. */
void storage_detach(struct storage_port *, struct storage_job *);
/* Submits a job and waits for it. Sets its `done`. Returns its result. */
int storage_run_job(struct storage_port *, struct storage_job *);
/* Wait until a job of this port completes and deliver it (inline: runs the storage). Nothing must be waited
 * for when no job is out. */
void storage_wait(struct storage_port *);

/* What the journal of a crashed process holds for the store: fn for each entry in order. storage_claimed says
 * that all of it is in the blocks and synced (or given up). Any thread. */
int storage_claims(struct storage_port *, const char *dir, journal_claim_fn, void *ctx);
int storage_claimed(struct storage_port *, const char *dir);
bool storage_has_claims(struct storage_port *, const char *dir);
/* Returns true if that journal was damaged, so that a hole in a block may precede acknowledged records. */
bool storage_lost_claims(const struct storage_port *);
/* Returns true unless the last process has stopped cleanly. */
bool storage_follows_crash(const struct storage_port *);

#endif
