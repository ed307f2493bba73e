/* storage_private.h: the inside of the storage, shared by its files and by nobody else.
 *
 *   storage.c         jobs: queued, worked off in groups, completed
 *   storage_files.c   the files they write, which of them are synced, and when the journal may forget
 *   storage_parallel.c  many fsyncs at once
 *
 * What is not marked otherwise belongs to the thread of storage_run. */
#ifndef STORE_STORAGE_PRIVATE_H
#define STORE_STORAGE_PRIVATE_H

#include "store/storage_job.h"

#include <pthread.h>
#include <stdatomic.h>

struct storage_file {
    struct storage *storage;
    struct disk_file *file; /* NULL, under `syncing`: released and safe, though lists still name it */
    char *path;
    char *dir; /* of the store, as the journal names it */
    uint32_t block;
    unsigned owners; /* under the lock: who has opened or holds it */
    unsigned refs;   /* under the lock: one for the owners or `released`, one for each dirty list it is in */
    bool removed;    /* under the lock: storage_file_removed */
    pthread_mutex_t syncing;         /* one at a time: the system tells of a failure once */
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
    size_t synced; /* files[0..synced) are done */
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
    int64_t replace_at;       /* the owner's: the next time that storage_book_replacement gives out */
};

struct storage {
    struct storage_options opt;
    char *dir;
    pthread_mutex_t lock;
    struct job_queue waiting;      /* under the lock */
    struct job_queue bulk;         /* under the lock: for storage_run_bulk */
    struct job_queue replacing;    /* under the lock: jobs that replace a file */
    struct suspect *suspects;      /* under the lock */
    struct storage_file *released; /* under the lock: files that dirty lists alone keep open */
    pthread_mutex_t claim_lock;    /* for the journal's claims */
    struct journal *journal;
    struct dirty_list *dirty;    /* oldest first; the last is the present segment's */
    size_t newly_listed;         /* files, since the last look at the old segments */
    bool journal_broken;         /* a write to it failed: the next group begins a new segment */
    atomic_bool stopped_growing; /* see storage_stop_growing */
};

/* The folder as the journal names it: relative to the journal's own, so that both can be moved together. */
const char *storage_relative(const struct storage *st, const char *dir);

struct storage_calls {
    void *(*next)(void *ctx); /* returns the next item or NULL; one thread at a time */
    void (*run)(void *ctx, void *item);
    void *ctx;
};
/* Runs all items, about `count` of them, on several threads if that pays. Returns when all are done. */
void storage_in_parallel(const struct storage *st, const struct storage_calls *calls, size_t count);
/* Syncs every file that the journal holds bytes of. A failure is noted, and the next sync reports it. */
void storage_sync_dirty(struct storage *st);

/* Sync a file, and know of it when that fails. */
int storage_sync_file(struct storage_file *f);
/* [the thread of what is large] Make a released file safe and close it: one that was deleted would keep its
 * space until its segment is retired, which may be never. false: there was none. */
bool storage_close_released(struct storage *st);
/* The segment that takes entries now has bytes of the file: it must be synced before that can go. */
int storage_list_dirty(struct storage *st, struct storage_file *f);
/* There is a segment that takes entries; a new one when the present is full or broken. */
int storage_ready_segment(struct storage *st);
/* Sync at most n files of the oldest segment that takes no more entries (of any segment with `all`); when
 * none is left the segment is retired. 1: something was done; 0: nothing to do; -errno. */
int storage_retire_some(struct storage *st, size_t n, bool all);
/* A piece of the space that the present segment will need. true: something was done. */
bool storage_grow_ahead(struct storage *st);
/* As much of the old segments as the present one has grown, so that they are done when it is full. */
void storage_keep_pace(struct storage *st, size_t grown);
/* Sync what only the journal holds of the store, then say there that it is void. */
int storage_settle(struct storage *st, const char *dir);
/* At the end: files that could not be synced are let go. */
void storage_free_lists(struct storage *st);

#endif
