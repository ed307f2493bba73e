/* inventory.h: the durable list of a store's block files, and of the messages that it has lost.
 *
 * The inventory is the file blocks.db (format/blocks_db.h), which changes by edits in the journal. It lets a
 * start tell a lost or truncated block from one that was deleted or compacted.
 *
 * Invariants:
 *  1. The file is a lower bound. It lists a block with or after the job that makes its name durable, and
 *     claims only durable bytes.
 *  2. It gives up its claim before or with the job that unlinks the block, and before a shorter file replaces
 *     the block.
 *  3. Its list is trusted only while the *witness* exists, an empty file among the blocks. The Go server and
 *     earlier releases delete a file of that name whenever they open a store, so what they remove raises no
 *     alarm.
 *  4. The journal never creates the witness. So the store can *withdraw* the list by unlinking the witness,
 *     which needs no space. It does so where it cannot keep invariant 2 by a write, and writes a new list
 *     later.
 *  5. At most one job changes the file at a time.
 *
 * Included by types.h. All functions run on the store's thread. A change takes one pass over the block
 * descriptions, and appends only the difference. */
#ifndef STORE_FILE_INVENTORY_H
#define STORE_FILE_INVENTORY_H

#include "store/format/blocks_db.h"

#define INVENTORY_FILE    "blocks.db"
#define INVENTORY_WITNESS "4294967295.idx"

struct block;
struct file_store;
struct storage_job;

enum inventory_state {
    INVENTORY_NONE,     /* No start would find a list that it trusts. */
    INVENTORY_CURRENT,  /* The file has `listed`, once `job` has ended. */
    INVENTORY_OUTDATED, /* The file may claim anything, so the next write replaces it. */
    /* Like INVENTORY_OUTDATED, after a failed write. Only maintenance tries another write. */
    INVENTORY_FAILED,
};

struct inventory {
    enum inventory_state state;
    struct block_list listed;
    const struct storage_job *job; /* The job that is changing the file, or NULL. */
    uint64_t size, first_frame;    /* The sizes of the file and of its first frame, in bytes. */
    bool due;                      /* the blocks may differ from `listed` */
    bool losses_due;               /* the losses have changed */
    bool complete;                 /* `listed` has every block that a recovery must find */
    /* The position of the last block's first byte that the journal does not have. A replay re-creates a lost
     * file, but without that byte. */
    uint32_t direct_block;
    uint64_t direct_at;
    /* An applied position (store/applied.h) moves from `noted` through `next` to `applied`. `next` waits
     * until the mark `next_mark` is durable, unless that is 0. */
    struct store_applied noted, next, applied;
    uint64_t next_mark;
    /* The fields below belong to the current recovery. */
    struct listed_block former_last; /* The last entry of a list that is not trusted, or zeros. */
    struct listed_block replayed;    /* the block and the end of the last entry in the journal, or zeros */
    uint64_t indexed;                /* the last sequence in index.db */
    uint64_t unread;                 /* the last sequence of the listed blocks without an intact record */
    uint32_t lost_last; /* The number of the last block if a store without peers has lost it, or else 0. */
};

#endif
