/* storage_private.h: the inside of the storage, shared by its files and by nobody else.
 *
 *   storage.c         jobs: queued, worked off in groups, completed
 *   storage_files.c   the files they write, which of them are synced, and when the journal may forget
 *   storage_edit.c    small files and names that change through the journal
 *   storage_replay.c  the edits that a crash has left in the journal
 *   storage_hold.c    those of them that a start could not repeat
 *   storage_foreign.c the directories that another server has changed since
 *   journal_fit.c     the directories whose files are of another time than the journal
 *   storage_space.c   the space that is kept for freeing a full disk
 *   storage_trash.c   the files of large deleted stores
 *   storage_parallel.c  many fsyncs at once
 *
 * What is not marked otherwise belongs to the thread of storage_run. */
#ifndef STORE_STORAGE_PRIVATE_H
#define STORE_STORAGE_PRIVATE_H

#include "base/table.h"
#include "store/gather.h"
#include "store/storage_hold.h"
#include "store/storage_job.h"

#include <pthread.h>
#include <stdatomic.h>

/* What is known of a path that an edit has changed. Under edit_lock. */
struct edited {
    struct table_item item; /* first; in storage.edited, under the lock */
    atomic_bool removed;    /* the last edit removed it */
    bool name_only;         /* the last edit created or removed only its name, so it has no bytes to sync */
    bool suspect;           /* an fsync has failed, so a copy must replace the file */
    bool owed;              /* the last edit is in the journal but failed here; a sync repeats it */
    struct byte_buf bytes;  /* the content that is owed */
    atomic_bool in_journal; /* the journal may hold edits at or below the path */
};

/* A file that lags behind the journal: an open block, or with `dir` NULL an edited file or directory. */
struct storage_file {
    struct edited edited; /* first */
    struct storage *storage;
    struct disk_file *file; /* NULL, under `syncing`: released and safe, though lists still name it */
    char *path;
    char *dir; /* of the store, as the journal names it */
    uint32_t block;
    unsigned owners; /* under the lock: who has opened or holds it */
    unsigned refs;   /* under the lock: one for the owners or `released`, one for each dirty list it is in */
    bool removed;    /* under the lock: storage_file_removed */
    pthread_mutex_t syncing;         /* one at a time: the system tells of a failure once */
    struct suspect *spare;           /* under `syncing`: the record for a failure of the next fsync */
    atomic_bool unsynced;            /* bytes that only the journal holds for sure */
    atomic_bool vote_unsynced;       /* storage_file_add_vote */
    uint64_t listed;                 /* storage_run's: generation of the dirty list that it joined last */
    bool in_group;                   /* from here on of the thread that has the store's job */
    int rc;                          /* of the group's sync */
    struct storage_file *next_dirty; /* in the group at work */
    struct storage_file *next_released;
};

/* The files whose bytes a journal segment holds. */
struct dirty_list {
    uint64_t generation;
    struct storage_file **files;
    size_t count;
    size_t cap;
    size_t synced; /* files[0..synced) are done; the bulk thread's while the list is storage.retiring */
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
    int rc;     /* of that sync */
    char dir[]; /* as the journal names it */
};

struct storage_port {
    struct storage *storage;
    void (*notify)(void *ctx);
    void *ctx;
    struct job_queue done;    /* under the storage's lock */
    pthread_cond_t completed; /* each port has its own, so that a completion wakes no other port's owner */
    bool plugged, owes_wake;  /* the owner's: see storage_plug */
};

struct storage {
    struct storage_options opt;
    char *dir;
    enum storage_origin origin; /* constant after storage_open */
    struct storage_hold *holds; /* likewise; each owns the text of its `dir` */
    size_t hold_count;
    pthread_mutex_t lock;
    struct job_queue waiting;      /* under the lock */
    struct job_queue bulk;         /* under the lock: for storage_run_bulk */
    struct job_queue held;         /* under the lock: the bulk thread moves them to `waiting` */
    _Atomic uint64_t groups;       /* changed under the lock: how often `waiting` was taken */
    uint64_t bulk_submitted;       /* under the lock: the jobs that have entered `bulk` */
    _Atomic uint64_t bulk_done;    /* those of them that are completed */
    struct trash *trash;           /* under the lock */
    struct storage_job *unapplied; /* under the lock: the newest job whose edits are not applied yet */
    struct table edited;           /* under the lock: storage_files by path */
    pthread_mutex_t edit_lock;     /* held while edits change files; taken before the lock */
    pthread_cond_t changed;        /* with the lock: edits were applied, or `retiring` has ended */
    struct dirty_list *retiring;   /* under the lock: the list whose files the bulk thread syncs, or NULL */
    atomic_bool may_repeat;        /* see journal_may_repeat */
    struct suspect *suspects;      /* under the lock */
    struct storage_file *released; /* under the lock: files that dirty lists alone keep open */
    pthread_mutex_t claim_lock;    /* for the journal's claims */
    int64_t fence_paid_until;      /* monotonic ns; see check_fence */
    struct journal *journal;
    struct dirty_list *dirty; /* oldest first; the last is the present segment's */
    bool journal_broken;      /* a write to it failed: the next group begins a new segment */
    struct gather gather;
    _Atomic uint64_t requests, early_requests; /* see storage_count_requests */
    uint64_t
        awaited_requests; /* under the lock: 0, or the value of `requests` for which the next group waits */
    pthread_cond_t gathered; /* with the lock: `awaited_requests` has become 0 */
    atomic_uint failed_jobs;
    atomic_uint removal_failures; /* see storage_removal_error */
    atomic_int removal_rc;        /* of the last one */
    atomic_bool stopped_growing;  /* see storage_stop_growing */
    atomic_bool erased, shed_due; /* see storage_note_erase */
    _Atomic uint64_t journaled;   /* the bytes of all groups so far */
    struct {
        int64_t shed_after, review_after;
        uint64_t at_review, at_shed; /* values of `journaled` */
    } tick;                          /* belongs to storage_tick's thread */
    /* The seconds since the last group of the journal, up to QUIET_DONE; see storage_confirm_journal. */
    atomic_uint quiet;
    uint64_t shed_through; /* the segments up to this generation are unlinked as soon as possible */

    _Atomic uint64_t scarce_segment; /* while space is scarce: the size at which a segment is full; else 0 */
    atomic_bool adjusts_reserve;     /* a thread is taking or releasing the reserve */
    bool has_reserve;                /* that thread's */
};

enum { STORAGE_LINE_MAX = 1536 };
__attribute__((format(printf, 2, 3))) void storage_warn(const struct storage *st, const char *fmt, ...);
/* Deletes the reserve file. */
void storage_drop_reserve(struct storage *st);
/* Sets *ended to the latest time at which the leftover journal can have been written. */
int storage_find_end(struct storage *st, int64_t *ended);
/* Clears counts[i] for the edits in directories that another server has changed, and logs those. */
int storage_skip_foreign(struct storage *st, const struct journal_entry *edits, size_t count, bool *counts);
/* The inverse of storage_relative, for a path that is not empty. Returns false if the result is too long. */
bool storage_full_path(const struct storage *st, slice path, char out[DISK_PATH_MAX]);

/* The folder as the journal names it: relative to the journal's own, so that both can be moved together. */
const char *storage_relative(const struct storage *st, const char *dir);

struct storage_calls {
    void *(*next)(void *ctx); /* returns the next item or NULL; one thread at a time */
    void (*run)(void *ctx, void *item);
    void *ctx;
};
/* Runs all items, about `count` of them, on several threads if that pays. Returns when all are done. */
void storage_in_parallel(const struct storage *st, const struct storage_calls *calls, size_t count);

/* Sync a file, and know of it when that fails. */
int storage_sync_file(struct storage_file *f);
/* The same unless the file is durable already. Waits for a sync that another thread has begun. */
int storage_catch_up(struct storage_file *f);
void storage_file_unref(struct storage_file *f);
/* Returns the record of an edited path with a reference, or NULL if it has none. With `create` it gets one,
 * and NULL means allocation failure. [any thread] */
struct storage_file *storage_edited_file(struct storage *st, slice path, bool create);
/* [the thread of what is large] Make a released file safe and close it: one that was deleted would keep its
 * space until its segment is retired, which may be never. false: there was none. */
bool storage_close_released(struct storage *st);
/* The segment that takes entries now has bytes of the file: it must be synced before that can go. */
int storage_list_dirty(struct storage *st, struct storage_file *f);
/* The same for a file that has not changed. Without a segment it does nothing. */
int storage_list_file(struct storage *st, struct storage_file *f);
/* There is a segment that takes entries; a new one when the present is full or broken. */
int storage_ready_segment(struct storage *st);
/* Begins a new segment if storage_tick has decided that the others go. */
void storage_shed_segments(struct storage *st);
/* Calls journal_confirm if the journal has had no group between two calls of storage_tick. */
enum { QUIET_DUE = 2, QUIET_DONE };
void storage_confirm_journal(struct storage *st);
/* Takes the next step to retire the oldest segment that takes no more entries. Returns true if there was one.
 * With a bulk thread it leaves the fsyncs of the files to that. */
bool storage_retire_step(struct storage *st);
/* [bulk thread] Syncs some files of the segment that is retiring. Returns false if there is none. */
bool storage_sync_retiring(struct storage *st);
/* Syncs the files of all segments and retires these, but for the present one. */
int storage_retire_all(struct storage *st);
/* A piece of the space that the present segment will need. true: something was done. */
bool storage_grow_ahead(struct storage *st);
/* After a group: goes on retiring, and waits for that if too many segments have gathered. */
void storage_keep_pace(struct storage *st);
/* Syncs what only the journal holds of the job's store (`settle`) and of its path `forget`, and then cancels
 * those entries in the journal. */
int storage_settle(struct storage *st, const struct storage_job *j);
/* At the end: files that could not be synced are let go. */
void storage_free_lists(struct storage *st);

/* storage_edit.c */
/* Before the journal gets the edits: makes the removal of a directory durable that they create again. */
int storage_edits_begin(struct storage *st, const struct storage_edits *);
/* After the journal has them: changes the files, without an fsync. */
int storage_edits_apply(struct storage *st, const struct storage_edits *);
/* After the journal has failed with `rc`: a job that only removes is done with fsyncs of its own, because it
 * may be what frees a full disk. Returns the job's result. */
int storage_edits_without_journal(struct storage *st, struct storage_job *, int rc);
/* Records that a job has failed, if it removes a directory. */
void storage_edits_note_failure(struct storage *, const struct storage_edits *, int rc);
/* Lists the paths of the edits as dirty. That precedes their write to the journal, which may fail and still
 * leave them there. */
int storage_edits_list(struct storage *st, const struct storage_edits *);
/* Creates a directory and up to `parents` missing ones above it, without an fsync. */
int storage_make_dir(struct disk *, const char *path, uint64_t parents);
/* Fsyncs a file or directory, unless it is missing. Sets *is_file if it got as far as a file's fsync. */
int storage_sync_path(struct disk *, const char *path, bool *is_file);
/* Makes an edited file or directory durable. The caller holds f->syncing. */
int storage_sync_edited(struct storage_file *f);
/* Removes a file or a tree without an fsync, meta.inf first. */
int storage_remove_path(struct disk *, const char *path);
/* Syncs the directories above the file for which the journal stands in. Without that, an fsync of the file
 * would not make its bytes durable. */
int storage_catch_up_names(const struct storage_file *f);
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
/* Takes the result of a call for the path. Returns 0 if that was a refusal and the path is held now.
 * Otherwise returns the result, or -ENOMEM. */
int storage_hold(struct storage *st, const bool *counts, slice path, int rc);
const struct storage_hold *storage_find_hold(const struct storage *st, slice path);
/* Durably replaces the file that had the bytes `before`, or removes it if nothing is held. `has_skipped` says
 * that some edits do not count because they do not fit their files. */
int storage_keep_held_edits(struct storage *st, const bool *counts, bool has_skipped, slice before);
void storage_free_holds(struct storage *st);

/* storage_replay.c */
/* Repeats the edits of a leftover journal, and makes them durable. */
int storage_replay_edits(struct storage *st);

#endif
