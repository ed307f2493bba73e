/* block_job.h: work on the whole content of a large block, done by a job so that the store's owner keeps
 * serving its other streams.
 *
 * The job reads the block's file, verifies every record and computes the new content in memory. It may write
 * and sync that in a *staged* file N.new, which the owner has opened for it. It changes no name, so it cannot
 * disturb recovery or a store that was deleted meanwhile. The owner applies the result during maintenance, or
 * discards it if the block's file has changed meanwhile (block_jobs_forget).
 *
 * A store has at most one job of each kind. The stores that share a cache queue theirs there, and one of each
 * kind runs at a time, which bounds the threads and the memory. All functions run on the owner's thread
 * unless they are marked [job]. */
#ifndef STORE_FILE_BLOCK_JOB_H
#define STORE_FILE_BLOCK_JOB_H

#include "store/file/fs_private.h"

#define BLOCK_JOB_INLINE_MAX (256u << 10) /* bytes that the owner handles itself, in about a millisecond */

enum block_job_state {
    BLOCK_JOB_QUEUED,
    BLOCK_JOB_RUNNING,
    BLOCK_JOB_FINISHED,
    BLOCK_JOB_SETTLING, /* finished, and waiting for the storage before the staged file can be renamed */
};

struct block_job_ops {
    enum block_job_kind kind;
    size_t size; /* of the struct that begins with a struct block_job */
    /* Optional. Fills in the kind's own fields before the job is queued. */
    void (*prepare)(struct block_job *);
    /* [job] Its result becomes `rc`. */
    enum store_rc (*work)(struct block_job *);
    /* Optional. Called after `work` has succeeded for an unchanged block. Returns true to run `work` again.
     */
    bool (*again)(struct block_job *);
    /* Called by block_job_continue for an unchanged block, also if `rc` is an error. */
    enum store_rc (*apply)(struct block_job *);
    /* Frees the kind's own fields. */
    void (*free)(struct block_job *);
};

struct block_job {
    const struct block_job_ops *ops;
    struct block_job *next; /* in the cache's queue, until it has finished */
    struct file_store *fs;  /* NULL: the store is closed */
    struct block *block;    /* NULL: the block has changed or is gone */
    enum block_job_state state;
    char staged_path[DISK_PATH_MAX]; /* empty: the job has no staged file */
    uint64_t
        mark; /* the store's changes that the new content relies on; UINT64_MAX: not all have a record yet */
    uint8_t new_key_file[CRYPT_KEY_FILE_MAX];
    size_t new_key_size; /* 0: the staged file is not encrypted */
    bool key_is_staged;  /* the upkeep has got it as N.key.new */

    /* The job owns the rest while it runs. */
    char path[DISK_PATH_MAX];
    struct crypt_key key, new_key;
    struct block_file file;
    enum store_rc rc;
    struct disk_file *staged;
    bool is_staged;       /* the new content is durable in that file */
    uint64_t last;        /* a sequence that a record of the new content reaches */
    struct block learned; /* belongs to no store; has the hash key, and what the job has found out */
};

/* Returns false if the owner has to do all work itself. */
bool block_jobs_possible(const struct file_store *);
/* Returns true if jobs rewrite the store's blocks of any size, so that the owner waits for no fsync. That
 * ends while garbage piles up, because the writers then have to wait. Visits every block. */
bool block_jobs_take_all(const struct file_store *);
/* Queues a job for a block whose bytes are all in its file. The store must have no other job of this kind.
 * When the job has finished, the store reports a backlog and calls hooks.ready. A store without a loop
 * runs `work` and `apply` in this call. */
enum store_rc block_job_start(struct block *, const struct block_job_ops *);
/* [job] Reads the plain content and sets learned.raw. Returns STORE_CORRUPT unless all records are intact. */
enum store_rc block_job_read(struct block_job *, struct byte_buf *plain);
/* Opens the staged file, if the block can be replaced by one. Without it the owner writes the content. */
void block_job_open_staged(struct block_job *);
/* [job] Writes and syncs the staged file, if there is one. */
void block_job_stage(struct block_job *, slice content);
/* Returns true if the staged file can replace the block without a wait for the disk. */
bool block_job_can_swap(const struct block_job *);
/* Returns true if the store's job of this kind is queued, running or settling. */
bool block_job_is_pending(const struct file_store *, enum block_job_kind);
/* Applies and frees the store's job of this kind if it has finished. */
enum store_rc block_job_continue(struct file_store *, enum block_job_kind);
/* The storage has completed a job of the store, so maintenance looks at the settling jobs again. */
void block_jobs_wake(struct file_store *);
/* The block's file changes or goes, so results for it are discarded. */
void block_jobs_forget(const struct block *);
/* Abandons the store's jobs. One that still runs frees itself later. */
void block_jobs_end(struct file_store *);

#endif
