/* recovery.h: builds the state in memory from the files, at a start and after a failed write.
 *
 *   recover.c          a start and a reload
 *   rebuild.c          the state from the blocks alone
 *   replay.c           the journal's bytes into the blocks
 *   inventory_check.c  compares blocks.db with the files
 *   loss_record.c      the losses that blocks.db remembers
 *
 * docs/internals/file-store.md has the terms, the order of the parts and the invariants.
 * Tests: test_store_recovery, test_store_versions and test_store_crash.
 *
 * Owner thread: the store's, unless a comment names another. */
#ifndef STORE_FILE_RECOVERY_H
#define STORE_FILE_RECOVERY_H

#include "store/file/change/change.h"

/* ---- recover.c ---- */

enum store_rc fs_list_blocks(struct file_store *, struct block_numbers *);
enum store_rc fs_recover(struct file_store *, int64_t now);
/* Implements fs_reload. */
enum store_rc fs_recover_again(struct file_store *);
/* Gives each block with an N.key.old the key that opens it. Call it before fs_replay. */
enum store_rc fs_settle_old_keys(struct file_store *);
void fs_forget_all(struct file_store *); /* Frees the blocks, subjects and counts before a reload. */

/* ---- rebuild.c ---- */

enum store_rc fs_rebuild(struct file_store *, const struct block_numbers *, bool use_summaries);
void fs_add_unlisted(struct file_store *, const struct block_numbers *);

/* ---- replay.c ---- */

/* When the store is opened, writes into the blocks the bytes that only the journal of a crashed process
 * has. */
enum store_rc fs_replay(struct file_store *);

/* ---- inventory_check.c ---- */

/* Reads blocks.db at a start. The caller hands `losses` to fs_restore_losses after the recovery. */
enum store_rc inventory_load(struct file_store *, struct listed_losses *losses);
/* Reports the messages of listed blocks that are missing or too short, and raises prior->last to their last
 * sequence. Call it after reading index.db, whose last sequence is in `prior`. With `fits`, the store's
 * blocks were loaded from index.db. */
enum store_rc inventory_check(struct file_store *, bool fits, bool starting, struct store_state *prior);
/* Reports a listed block in which a rebuild has found damage and no record. `torn` says that a crash can have
 * caused the damage. */
void inventory_note_unreadable(struct file_store *, struct listed_block, bool torn);
/* Returns true at a start, if neither the list, index.db nor the journal shows that the
 * record at that offset of a block was durable. `before` is the last sequence before the record. */
bool inventory_may_be_unsynced(const struct file_store *, uint32_t number, uint64_t offset, uint64_t before);
/* Reports sequences that lie between the last listed block and the next file. */
void inventory_note_gap(struct file_store *, uint64_t first, uint64_t last);
/* Completes the reports of losses after the blocks were loaded, and raises prior->last as inventory_check
 * does. */
void inventory_check_loaded(struct file_store *, struct store_state *prior);

/* ---- loss_record.c ---- */

void fs_bound_losses(struct file_store *);
/* Adds the recorded losses to those that the recovery has found, except those whose files were restored. */
void fs_restore_losses(struct file_store *, const struct listed_losses *);

#endif
