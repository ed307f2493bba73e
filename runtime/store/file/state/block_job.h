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

#include "store/file/state/types.h"

/* The owner handles a block of up to this many bytes itself, in about a millisecond. */
#define BLOCK_JOB_INLINE_MAX (256u << 10)

enum block_job_state {
    BLOCK_JOB_QUEUED,
    BLOCK_JOB_RUNNING,
    BLOCK_JOB_FINISHED,
    BLOCK_JOB_SETTLING, /* finished, and waiting for the storage before the staged file can be renamed */
};

struct block_job_ops {
    enum block_job_kind kind;
    size_t size; /* The size of the kind's own struct, which begins with a struct block_job. */
    /* Optional. Fills in the kind's own fields before the job is queued. */
    void (*prepare)(struct block_job *);
    /* [job] Does the work. Its result becomes `rc`. */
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
    struct block_job *next; /* The link in the cache's queue, until the job has finished. */
    struct file_store *fs;  /* NULL: the store is closed */
    struct block *block;    /* NULL: the block has changed or is gone */
    enum block_job_state state;
    char staged_path[DISK_PATH_MAX]; /* empty: the job has no staged file */
    uint64_t
        mark; /* the store's changes that the new content relies on; UINT64_MAX: not all have a record yet */
    uint8_t new_key_file[CRYPT_KEY_FILE_MAX];
    size_t new_key_size; /* 0: the staged file is not encrypted */
    bool key_is_staged;  /* The new key has been handed to the upkeep job, to be written as N.key.new. */

    /* While the job runs, it owns the fields below. */
    char path[DISK_PATH_MAX];
    struct crypt_key key, new_key;
    struct block_file file;
    enum store_rc rc;
    struct disk_file *staged;
    bool is_staged; /* The new content is durable in the staged file. */
    uint64_t last;  /* a sequence that a record of the new content reaches */
    /* A scratch block that belongs to no store. It has the hash key, and receives what the job finds out. */
    struct block learned;
};

#endif
