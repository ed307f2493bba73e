/* storage_private.h: the internals of the storage, shared only by the files below.
 *
 *   storage.c         jobs: their queues, group commits and completions
 *   storage_files.c   the files that jobs write, their fsyncs, and the retirement of segments
 *   storage_edit.c    small files and names that change through the journal
 *   storage_replay.c  the edits that a crash has left in the journal
 *   storage_hold.c    the edits that a start could not repeat
 *   storage_foreign.c the directories that another server has changed since a crash
 *   journal_fit.c     the directories whose files are older or newer than the journal
 *   storage_space.c   the space that is kept for freeing a full disk
 *   storage_trash.c   the files of large deleted stores
 *   storage_parallel.c  many fsyncs at once
 *
 * Unless its comment says otherwise, a field belongs to the thread of storage_run. "The lock" is
 * storage.lock. */
#ifndef STORE_STORAGE_PRIVATE_H
#define STORE_STORAGE_PRIVATE_H

#include "base/shared_sync.h"
#include "base/table.h"
#include "store/gather.h"
#include "store/storage_hold.h"
#include "store/storage_job.h"

#include <pthread.h>
#include <stdatomic.h>

/* The state of a path that an edit has changed. edit_lock guards it. */
struct edited {
    struct table_item item; /* The entry in storage.edited, under the lock. It must be the first member. */
    atomic_bool removed;    /* The last edit removed the path. */
    bool name_only;         /* the last edit created or removed only its name, so it has no bytes to sync */
    bool suspect;           /* an fsync has failed, so a copy must replace the file */
    /* The last edit is in the journal, but could not be applied. The next sync repeats it. */
    bool owed;
    struct byte_buf bytes;  /* The content of the failed edit, while `owed`. */
    atomic_bool in_journal; /* the journal may hold edits at or below the path */
};

/* A file that lags behind the journal: an open block, or with `dir` NULL an edited file or directory. */
struct storage_file {
    struct edited edited; /* It must be the first member. */
    struct storage *storage;
    /* Becomes NULL, under `syncing`, once the file is released and durable. Dirty lists may still refer to
     * this record. */
    struct disk_file *file;
    char *path;
    char *dir; /* The store's directory, as the journal names it. */
    uint32_t block;
    unsigned owners; /* The number of users that have opened or hold the file. Under the lock. */
    /* One reference for all owners or for storage.released, and one for each dirty list. Under the lock. */
    unsigned refs;
    bool removed; /* Set by storage_file_removed. Under the lock. */
    /* Serializes the file's fsyncs, because the kernel reports a failure only once. */
    pthread_mutex_t syncing;
    struct suspect *spare; /* under `syncing`: the record for a failure of the next fsync */
    /* The ticket (base/shared_sync.h) of the file's last write that is durable only in the journal, or 0. */
    _Atomic uint64_t unsynced;
    atomic_bool vote_unsynced; /* tav.idx needs an fsync too. See storage_file_add_vote. */
    /* The generation of the dirty list that the file joined last. It belongs to the thread of storage_run. */
    uint64_t listed;
    uint64_t group_ticket; /* The group commit skips this file's fsync if a shared sync covers this. */
    bool is_pinned;        /* [the thread of storage_run] The running group commit holds the descriptor. */
    /* The file is part of the running group. This field and the next two belong to the thread that runs the
     * store's job. */
    bool in_group;
    int rc;                          /* The result of the file's fsync in that group. */
    struct storage_file *next_dirty; /* The link in the running group's list of files. */
    struct storage_file *next_released;
};

/* The files whose bytes a journal segment holds. */
struct dirty_list {
    uint64_t generation;
    struct storage_file **files;
    size_t count;
    size_t cap;
    /* files[0..synced) are durable. The bulk thread owns this field while the list is storage.retiring. */
    size_t synced;
    struct dirty_list *next;
};

struct job_queue {
    struct storage_job *first;
    struct storage_job **tail;
};

/* A file whose sync has failed. */
struct suspect {
    struct suspect *next;
    uint32_t block;
    int rc;     /* The error of the failed fsync. */
    char dir[]; /* The store's directory, as the journal names it. */
};

struct storage_port {
    struct storage *storage;
    void (*notify)(void *ctx);
    void *ctx;
    struct job_queue done;    /* under the storage's lock */
    pthread_cond_t completed; /* each port has its own, so that a completion wakes no other port's owner */
    bool plugged, owes_wake;  /* These belong to the port's owner. See storage_plug. */
    bool is_stopping;         /* Set by storage_begin_shutdown. Only the port's thread uses it. */
};

struct storage {
    struct storage_options opt;
    char *dir;
    enum storage_origin origin; /* constant after storage_open */
    struct storage_hold *holds; /* Constant after storage_open. Each hold owns the text of its `dir`. */
    size_t hold_count;
    pthread_mutex_t lock;
    struct job_queue waiting; /* The jobs for the next group. Under the lock. */
    struct job_queue bulk;    /* The jobs for storage_run_bulk. Under the lock. */
    /* Jobs that wait for the bulk thread, which moves them to `waiting`. Under the lock. */
    struct job_queue held;
    /* The number of groups taken from `waiting` so far. It is changed under the lock. */
    _Atomic uint64_t groups;
    uint64_t bulk_submitted;    /* under the lock: the jobs that have entered `bulk` */
    _Atomic uint64_t bulk_done; /* The number of completed bulk jobs. */
    /* The deleted stores whose blocks are still to be unlinked. Under the lock. */
    struct trash *trash;
    struct storage_job *unapplied; /* under the lock: the newest job whose edits are not applied yet */
    struct table edited;           /* under the lock: storage_files by path */
    pthread_mutex_t edit_lock;     /* held while edits change files; taken before the lock */
    /* Signals, with the lock, that edits were applied or that `retiring` has ended. */
    pthread_cond_t changed;
    struct dirty_list *retiring;   /* under the lock: the list whose files the bulk thread syncs, or NULL */
    atomic_bool may_repeat;        /* see journal_may_repeat */
    struct suspect *suspects;      /* The files whose fsync has failed. Under the lock. */
    struct storage_file *released; /* under the lock: the files that only dirty lists still keep open */
    size_t released_count;         /* under the lock */
    atomic_bool is_stopping;       /* A shard has called storage_begin_shutdown: the server is stopping. */
    pthread_mutex_t claim_lock;    /* for the journal's claims */
    int64_t fence_paid_until;      /* monotonic ns; see check_fence */
    struct journal *journal;
    /* One list for each segment, oldest first. The last belongs to the current segment. */
    struct dirty_list *dirty;
    bool journal_broken; /* A write to the journal has failed, so the next group begins a new segment. */
    struct gather gather;
    _Atomic uint64_t requests, early_requests; /* see storage_count_requests */
    uint64_t
        awaited_requests; /* under the lock: 0, or the value of `requests` for which the next group waits */
    pthread_cond_t gathered; /* Signals, with the lock, that `awaited_requests` has become 0. */
    atomic_uint failed_jobs;
    atomic_uint removal_failures; /* see storage_removal_error */
    atomic_int removal_rc;        /* The error of the last failed removal. */
    atomic_bool stopped_growing;  /* see storage_stop_growing */
    atomic_bool erased, shed_due; /* see storage_note_erase */
    _Atomic uint64_t journaled;   /* the bytes of all groups so far */
    struct {
        int64_t shed_after, review_after;
        /* The values of `journaled` at the last size review and when all segments were last dropped. */
        uint64_t at_review, at_shed;
        uint64_t shed_requested; /* the last request for a journal deletion that the previous tick saw */
    } tick;                      /* belongs to storage_tick's thread */
    /* The seconds since the last group of the journal, up to QUIET_DONE; see storage_confirm_journal. */
    atomic_uint quiet;
    _Atomic uint64_t shed_requested, shed_done; /* The last requested and completed journal deletions. */
    uint64_t shed_ticket;  /* The value for `shed_done` once the current journal segments are deleted. */
    uint64_t shed_through; /* the segments up to this generation are unlinked as soon as possible */

    _Atomic uint64_t scarce_segment; /* while space is scarce: the size at which a segment is full; else 0 */
    atomic_bool adjusts_reserve;     /* a thread is taking or releasing the reserve */
    /* The reserve file exists. It belongs to the thread that has set `adjusts_reserve`. */
    bool has_reserve;
};

enum { STORAGE_LINE_MAX = 1536 };
__attribute__((format(printf, 2, 3))) void storage_warn(const struct storage *st, const char *fmt, ...);
/* Deletes the reserve file. */
void storage_drop_reserve(struct storage *st);
/* Sets *ended to the latest time at which the leftover journal can have been written. */
int storage_find_end(struct storage *st, int64_t *ended);
/* Clears counts[i] for the edits in directories that another server has changed, and logs those
 * directories. */
int storage_skip_foreign(struct storage *st, const struct journal_entry *edits, size_t count, bool *counts);
/* The inverse of storage_relative, for a path that is not empty. Returns false if the result is too long. */
bool storage_full_path(const struct storage *st, slice path, char out[DISK_PATH_MAX]);

/* Returns the directory as the journal names it: relative to the journal's own directory, so that both can be
 * moved together. */
const char *storage_relative(const struct storage *st, const char *dir);

struct storage_calls {
    void *(*next)(void *ctx); /* returns the next item or NULL; one thread at a time */
    void (*run)(void *ctx, void *item);
    void *ctx;
};
/* Runs all items, about `count` of them, on several threads if that pays. Returns when all are done. */
void storage_in_parallel(const struct storage *st, const struct storage_calls *calls, size_t count);

void storage_mark_file_unsynced(struct storage_file *f);
/* Fsyncs a file, and records a failure for storage_suspect. */
int storage_sync_file(struct storage_file *f);
/* Like storage_sync_file, but skips the fsync if a shared sync has covered the writes up to `ticket`. */
int storage_sync_file_up_to_ticket(struct storage_file *f, uint64_t ticket);
/* Works like storage_sync_file, but skips a file that is durable already. Waits for an fsync that another
 * thread has begun. */
int storage_sync_if_dirty(struct storage_file *f);
void storage_file_unref(struct storage_file *f);
/* [any thread] Returns the record of an edited path, with a reference, or NULL if there is none. With
 * `create` a missing record is created. */
struct storage_file *storage_edited_file(struct storage *st, slice path, bool create);
/* [bulk thread, if there is one] Makes one released file durable and closes it, or many if fsyncs may
 * overlap. Otherwise a deleted file would keep its disk space until its segment is retired, which may be
 * never. Returns false if no file was waiting. */
bool storage_close_released(struct storage *st);
/* Marks the file as dirty and adds it to the current segment's list, so that it is synced before that segment
 * is retired. */
void storage_list_dirty(struct storage *st, struct storage_file *f);
/* Adds the file to the current segment's list without marking it as dirty. Without a segment it does
 * nothing. */
void storage_list_file(struct storage *st, struct storage_file *f);
/* Ensures that a segment can take entries. It begins a new one if the current one is full or broken. */
int storage_ready_segment(struct storage *st);
/* Begins a new segment if storage_tick has decided to drop the existing ones. */
void storage_shed_segments(struct storage *st);
/* Calls journal_confirm if the journal has had no group between two calls of storage_tick. */
enum { QUIET_DUE = 2, QUIET_DONE };
void storage_confirm_journal(struct storage *st);
/* Takes the next step to retire the oldest segment that takes no more entries. Returns true if there was one.
 * With a bulk thread it leaves the fsyncs of the files to that thread. */
bool storage_retire_step(struct storage *st);
/* [bulk thread] Syncs some files of the segment that is retiring. Returns false if there is none. */
bool storage_sync_retiring(struct storage *st);
/* Tries to replace the fsyncs that all journal segments still need by one sync of the file system. */
void storage_try_shared_sync(struct storage *st);
/* Syncs the files of all segments, and retires all segments except the current one. */
int storage_retire_all(struct storage *st);
/* Writes ahead one chunk of the space that the current segment will need. Returns true if it did any work. */
bool storage_grow_ahead(struct storage *st);
/* Continues to retire old segments after a group commit, and waits for that if there are too many. */
void storage_retire_after_group(struct storage *st);
/* Syncs what only the journal holds of the job's store (`settle`) and of its path `forget`, and then cancels
 * those entries in the journal. */
int storage_settle(struct storage *st, const struct storage_job *j);
/* Frees the dirty lists at the close, including the files that could not be synced. */
void storage_free_lists(struct storage *st);

/* storage_edit.c */
/* Call it before the edits are written to the journal. If they re-create a directory, it first makes the old
 * directory's removal durable. */
int storage_edits_begin(struct storage *st, const struct storage_edits *);
/* Applies the edits to their files, without an fsync. Call it after the journal has them. */
int storage_edits_apply(struct storage *st, const struct storage_edits *);
/* Call it after the journal has failed with `rc`. A job that only removes files is then carried out with
 * fsyncs of its own, because it may free a full disk. Returns the job's result. */
int storage_edits_without_journal(struct storage *st, struct storage_job *, int rc);
/* Records that a job has failed, if it removes a directory. */
void storage_edits_note_failure(struct storage *, const struct storage_edits *, int rc);
/* Call it for a job that failed after its writes were safely journaled. If the job has created a block, the
 * storage then syncs the block's directory entry and key file before it retires the journal segment. The
 * block and the key file must exist. */
void storage_edits_sync_block_files(struct storage *, const struct storage_edits *);
/* Adds the paths of the edits to the current segment's list. Call it before they are written to the journal,
 * because a failed write may still leave them there. */
int storage_edits_list(struct storage *st, const struct storage_edits *);
/* Creates a directory and up to `parents` missing ones above it, without an fsync. */
int storage_make_dir(struct disk *, const char *path, uint64_t parents);
/* Fsyncs a file or directory, unless it is missing. Sets *is_file if it got as far as a file's fsync. */
int storage_sync_path(struct disk *, const char *path, bool *is_file);
/* Fsyncs an edited file or directory, unless a shared sync has covered `ticket`. The caller holds f->syncing.
 */
int storage_sync_edited(struct storage_file *f, uint64_t ticket);
/* Removes a file or a tree without an fsync, meta.inf first. */
int storage_remove_path(struct disk *, const char *path);
/* Syncs the file's ancestor directories whose changes only the journal holds. Without that, an fsync of the
 * file would not make its bytes durable. */
int storage_sync_parent_dirs(const struct storage_file *f);
bool storage_is_within(slice path, slice dir);

/* storage_trash.c */
/* Renames a store whose removal the journal has, and leaves its files to storage_empty_trash. If that is not
 * possible, or if space is scarce, the store stays for the edit to remove. */
void storage_move_to_trash(struct storage *st, const char *dir);
/* [bulk thread, if there is one] Unlinks one block. Returns false if there was nothing to do. */
bool storage_empty_trash(struct storage *st);

/* storage_inherited.c */
/* Fsyncs the files and directories that the options name as inherited, and warns of a failure. */
void storage_sync_inherited(struct storage *st);
/* Fsyncs all files and directories below the journal's. Goes on after an error, and returns one. */
int storage_sync_everything(struct storage *st);

/* storage_hold.c. Paths are as the journal names them, and `counts` marks the edits that the start repeats.
 */
/* Reads the edits that an earlier start has kept, and appends them to the journal's. They point into `file`,
 * which the caller frees in any case. */
int storage_read_held_edits(struct storage *st, struct byte_buf *file);
/* Handles the result `rc` of a file operation on the path. If the operation was refused, it holds the path's
 * directory and returns 0. Otherwise it returns `rc`, or -ENOMEM. */
int storage_hold(struct storage *st, const bool *counts, slice path, int rc);
const struct storage_hold *storage_find_hold(const struct storage *st, slice path);
/* Durably replaces the file of held edits, whose old content is `before`, or removes it if nothing is held.
 * `has_skipped` says that some edits were skipped because they do not fit their files. */
int storage_keep_held_edits(struct storage *st, const bool *counts, bool has_skipped, slice before);
void storage_free_holds(struct storage *st);

/* storage_replay.c */
/* Repeats the edits of a leftover journal, and makes them durable. */
int storage_replay_edits(struct storage *st);

#endif
