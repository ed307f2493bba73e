/* inventory.h: the durable list of a store's block files, and of the messages that it has lost.
 *
 * The inventory is the file blocks.db (format/blocks_db.h), which changes by edits in the journal. It lets a
 * start tell a lost or truncated block from one that was deleted or compacted.
 *
 * Invariants:
 *  1. The file is a lower bound. It lists a block with or after the job that makes its name durable, and
 * claims only durable bytes.
 *  2. It gives up its claim before or with the job that unlinks the block, and before a shorter file replaces
 *     the block.
 *  3. Its list counts only while the *witness* exists, an empty file among the blocks. The Go server and
 * earlier releases delete a file of that name whenever they open a store, so what they remove raises no
 * alarm.
 *  4. The journal never creates the witness. So the store can *withdraw* the list by unlinking the witness,
 *     which needs no space. It does so where it cannot keep invariant 2 by a write, and writes a new list
 * later.
 *  5. At most one job changes the file at a time.
 *
 * Included by fs_private.h. All functions run on the store's thread. A change takes one pass over the block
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
    INVENTORY_NONE,     /* No start would find a list that counts. */
    INVENTORY_CURRENT,  /* The file has `listed`, after the end of `job`. */
    INVENTORY_OUTDATED, /* The file may claim anything, so the next write replaces it. */
    INVENTORY_FAILED,   /* The same after a failed write. Only maintenance tries another. */
};

struct inventory {
    enum inventory_state state;
    struct block_list listed;
    const struct storage_job *job; /* that changes the file now, or NULL */
    uint64_t size, first_frame;    /* bytes of the file */
    bool due;                      /* the blocks may differ from `listed` */
    bool losses_due;               /* the losses have changed */
    bool complete;                 /* `listed` has every block that a recovery must find */
    /* The first byte of the last block that the journal does not have. A replay creates a lost file again,
     * but without that byte. */
    uint32_t direct_block;
    uint64_t direct_at;
    /* A position moves through these (store/applied.h). `next` waits until `next_mark`, unless 0, is durable.
     */
    struct store_applied noted, next, applied;
    uint64_t next_mark;
    /* Of the present recovery. */
    struct listed_block former_last; /* the last entry of a list that does not count, or zeros */
    struct listed_block replayed;    /* the block and the end of the last entry in the journal, or zeros */
    uint64_t indexed;                /* the last sequence in index.db */
    uint64_t unread;                 /* the last sequence of the listed blocks without an intact record */
    uint32_t lost_last; /* 0, or the number of the last block, which a store without peers has lost */
};

/* ---- inventory_check.c: recovery ---- */
/* Reads the file at a start. The caller hands `losses` to fs_restore_losses after the recovery. */
enum store_rc inventory_load(struct file_store *, struct listed_losses *losses);
/* Reports the messages of listed blocks that are missing or too short, and raises prior->last to theirs. Call
 * it after reading index.db, which had that last sequence. With `fits`, the blocks are as index.db has them.
 */
enum store_rc inventory_check(struct file_store *, bool fits, bool starting, struct store_state *prior);
/* Reports a listed block in which a rebuild has found damage and no record. `torn`: a crash can leave that.
 */
void inventory_note_unreadable(struct file_store *, struct listed_block, bool torn);
/* Returns true at a start, if neither the list, index.db nor the journal shows that the
 * record at that offset of a block was durable. `before` is the last sequence before the record. */
bool inventory_may_be_unsynced(const struct file_store *, uint32_t number, uint64_t offset, uint64_t before);
/* Reports sequences that lie between the last listed block and the next file. */
void inventory_note_gap(struct file_store *, uint64_t first, uint64_t last);
/* Completes those reports after the blocks were loaded, and raises prior->last likewise. */
void inventory_check_loaded(struct file_store *, struct store_state *prior);

/* ---- inventory.c: changes ---- */
/* Adds the changes to a commit that goes through the journal. `named` is the block that it writes. */
enum store_rc inventory_join(struct file_store *, struct storage_job *, const struct block *named);
/* Must follow every commit, also one that was not submitted after all. */
void inventory_job_ended(struct file_store *, const struct storage_job *, int rc);
/* Claims the bytes of the last block, which must be durable. No log could restore the tombstones of a repair.
 */
void inventory_claim_last(struct file_store *);
/* A commit has synced the block's own file from that offset on. */
void inventory_note_direct(const struct block *, uint64_t at);
/* Submits the changes that are due as the upkeep's job, unless that is out. */
void inventory_submit(struct file_store *);
/* Allows another write after a failure. Returns true if changes wait for the next commit. */
bool inventory_maintain(struct file_store *);
/* Gives up the claims to blocks that have left the store or have `shrinks` set. If the upkeep's job is out
 * afterwards, the caller waits for it and calls again. It must not be out before. */
enum store_rc inventory_release(struct file_store *);
/* Returns true if a file of any size that reaches the sequence `last` may replace the block now. */
bool inventory_has_released(const struct block *, uint64_t last);
/* Lets such a file replace the block at once. Unless inventory_has_released, it waits for an fsync, and the
 * store must be idle. */
enum store_rc inventory_release_for_swap(const struct block *, uint64_t last);
/* Lets a file of `size` bytes replace the block at once. The store must be idle. May wait for an fsync. */
enum store_rc inventory_release_now(const struct block *, uint64_t size);
/* Withdraws the list, which takes an fsync. No job may be changing the file. */
enum store_rc inventory_withdraw(struct file_store *);
/* Deletes the file and waits for that, before the store begins again without any block. */
enum store_rc inventory_delete(struct file_store *);

#endif
