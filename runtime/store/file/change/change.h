/* change.h: the operations that add or remove messages.
 *
 *   append.c           messages and skips
 *   remove.c           removes one message, or drops a block
 *   limits.c           removes what exceeds the limits
 *   expire.c           removes what is too old
 *   purge.c            removes all messages
 *   purge_some.c       removes the messages of a filter or range
 *   truncate.c         removes the newest messages
 *   deletes.c          exchanges the deleted sequences with a replica
 *   compact.c          rewrites a block without its removed records
 *   lost.c             recounts without the messages that damage has taken
 *   repair.c           finds the messages that a replica lacks
 *   repair_insert.c    stores a peer's messages
 *
 * docs/internals/file-store.md has the terms, the order of the parts and the invariants.
 * Tests: test_store_compact, test_store_guards, tests/simulations/store/ and tests/simulations/repair/.
 *
 * Owner thread: the store's, unless a comment names another. */
#ifndef STORE_FILE_CHANGE_H
#define STORE_FILE_CHANGE_H

#include "store/file/write/write.h"

/* ---- append.c ---- */

enum store_rc fs_append(struct store *, const struct store_append *, int64_t now, uint64_t *seq);
enum store_rc fs_skip(struct store *, uint64_t first, uint64_t count, bool came, int64_t now);

/* ---- remove.c ---- */

/* How a removal is recorded. */
enum removal {
    REMOVAL_TOMBSTONE, /* A tombstone records the removal, which fails if the tombstone cannot be written. */
    REMOVAL_ERASE,     /* Like REMOVAL_TOMBSTONE, and the message's record is overwritten. */
    /* A tombstone records the removal, later if need be. Until then a recovery would repeat the removal. */
    REMOVAL_SUBJECT,
    REMOVAL_FRONT,      /* The stream's first message is removed. The next floor records that. */
    REMOVAL_UNRECORDED, /* The removal is recorded already, or the caller is about to drop the block. */
};
enum store_rc fs_remove(struct store *, uint64_t seq, enum store_remove_how, bool *removed);
/* Removes a live message of a block. It updates the counts, indexes and block bounds, records the removal,
 * and calls the hook. */
enum store_rc fs_remove_message(struct file_store *, struct block *, uint64_t seq, enum removal);
/* Works like fs_remove_message for the message that block_message has just returned. */
enum store_rc fs_remove_loaded(struct file_store *, struct block *, const struct store_msg *, enum removal);
/* Removes a live message because of its subject's limit, without reading it. The message must not be the
 * first of its block. */
enum store_rc fs_remove_superseded(struct file_store *, struct block *, uint64_t seq, slice subject,
                                   uint64_t size);
/* Drops a block and subtracts its messages from the counts. Its file is unlinked after the next commit. */
enum store_rc fs_drop_block(struct file_store *, struct block *);
/* Works like fs_drop_block. If `subject` is not empty, it must be the subject of all live messages in the
 * block, and the block is not read. */
enum store_rc fs_drop_block_of(struct file_store *, struct block *, slice subject);
/* Queues the block's files to be unlinked after the next successful commit. If there is none (a failed open,
 * a reload, a close after a failure), fs_forget_all drops the queue, the files stay, and the next open finds
 * them useless again. With `last`, they are unlinked only after the unlinks of all earlier files are
 * durable. */
void fs_unlink_later(struct file_store *, const struct block *, bool last);
/* Drops a block without messages, unless it is the last or holds tombstones that are needed. If the block is
 * the only record of the stream's last sequence, that sequence is first recorded at the end of the store. */
enum store_rc fs_drop_if_useless(struct file_store *, struct block *);
/* Starts a new block if the last one holds only the records of removed messages. */
enum store_rc fs_drop_empty_last(struct file_store *);
enum store_rc fs_forget_subjects(struct file_store *, struct block *);
/* Recomputes first and first_ts after the front changed. */
void fs_update_first(struct file_store *);
void fs_report(struct file_store *, int64_t msgs, int64_t bytes, uint64_t seq, slice subject);

/* ---- limits.c ---- */

enum store_rc fs_check_new(struct file_store *, const struct store_append *, uint64_t size);
enum store_rc fs_enforce(struct file_store *); /* Enforces the limits on messages and bytes. */
enum store_rc fs_enforce_subject(struct file_store *, slice subject);
/* Works like fs_enforce_subject after an append of `size` bytes. It notes that size if the message is then
 * the subject's oldest. */
enum store_rc fs_enforce_appended(struct file_store *, slice subject, uint64_t seq, uint32_t size);
enum store_rc fs_enforce_all_subjects(struct file_store *);
/* Enforces the limit per subject and then the totals. Sets `over_limits` if that fails, or waits for an
 * unfinished write (store_watch_tail). */
enum store_rc fs_enforce_all(struct file_store *);
/* Call it after opening, because index.db may include evictions that no floor has recorded. */
void fs_suspect_front(struct file_store *);
/* Removes up to `budget` of the messages that exceed new limits. Returns true if more remain. A failure is
 * logged and left to maintenance. */
bool fs_apply_limits(struct file_store *, size_t budget);
void fs_enforce_limits(struct store *, slice subject);
enum store_rc fs_update(struct store *, const struct store_limits *, slice meta, int64_t now, size_t budget,
                        struct store_cursor *);
/* Must precede every change whose result depends on which messages the store holds. */
static inline void fs_finish_limits(struct file_store *fs)
{
    if (fs->limit_work.totals || fs->limit_work.excess > 0) {
        TURN_EXEMPT(); /* A delete or ack must find what the new limits leave. */
        fs_apply_limits(fs, STORE_AT_ONCE);
    }
}

/* ---- expire.c ---- */

enum store_rc fs_expire(struct store *, int64_t now, struct store_age_range *, size_t max, int64_t *next_due);
uint64_t fs_age_bound(struct store *, int64_t cutoff);
enum store_rc fs_expire_old(struct file_store *, int64_t now); /* Applies max_age when the store is opened. */

/* ---- purge.c ---- */

enum store_rc fs_purge_all(struct file_store *, uint64_t first_seq, uint64_t *purged);
/* Works like fs_purge_all, but returns STORE_MORE, and leaves the files and the old index for
 * fs_purge_all_next to free in steps. */
enum store_rc fs_purge_all_first(struct file_store *, uint64_t first_seq, struct store_cursor *);
enum store_rc fs_purge_all_next(struct file_store *, size_t budget, struct store_cursor *);
/* Completes an interrupted purge when the store is opened. */
enum store_rc fs_finish_purge(struct file_store *);

/* ---- purge_some.c ---- */

enum store_rc fs_purge(struct store *, slice filter, uint64_t below, uint64_t keep, size_t budget,
                       struct store_cursor *);
enum store_rc fs_compact(struct store *, uint64_t first, uint64_t *purged);
/* Returns true if one step with this budget may call fs_drop_block. */
bool block_drops_in_one_step(struct block *, size_t budget);

/* ---- truncate.c ---- */

enum store_rc fs_truncate(struct store *, uint64_t last, int64_t now, size_t budget, struct store_cursor *);

/* ---- deletes.c ---- */

enum store_rc fs_remove_range(struct store *, uint64_t first, uint64_t last, uint64_t deadline);
enum store_rc fs_deleted(struct store *, uint64_t from, store_range_fn, void *ctx);
enum store_rc fs_encode_state(struct store *, uint64_t failed, uint8_t **buf, size_t *len);

/* ---- compact.c ---- */

/* Rewrites a block with messages if less than half of it is needed. Does nothing unless the block is settled.
 */
enum store_rc block_compact(struct block *);
/* Deletes a block without messages, after copying its needed tombstones if they are the smaller part of it.
 */
enum store_rc block_compact_empty(struct block *);
/* Returns true if the block is too large for the owner to run block_compact or block_compact_empty in one
 * step. */
bool compaction_needs_job(const struct block *);
/* Queues a job that compacts the block. The store must have no other compaction job. */
enum store_rc compaction_start(struct block *);

/* ---- lost.c ---- */

/* Removes a message that damage has destroyed, by a recount from the blocks, which leaves it out. During a
 * recovery it returns STORE_CORRUPT, and fs_recover recounts. */
enum store_rc fs_remove_lost(struct file_store *, uint64_t seq);
/* Rebuilds the state from the blocks, without the messages that cannot be read. */
enum store_rc fs_recount(struct file_store *);
/* Recounts because of the listed losses. A store without peers reads only the blocks with losses, and those
 * without a summary. */
enum store_rc fs_drop_unreadable(struct file_store *);
enum store_rc fs_repair(struct store *, const struct store_msg *);

/* ---- repair.c ---- */

/* Notes that recovery has found no record of the sequences up to `last`, and leaves block numbers free for
 * them. */
enum store_rc fs_repair_note_lost_tail(struct file_store *, uint64_t last);
/* Returns a sequence below `below` that the store still counts although its record is damaged, or 0 if there
 * is none. */
uint64_t fs_repair_unreadable_below(const struct file_store *, uint64_t below);
/* Recounts the store if the subject index has more messages than the store. That happens after the removal of
 * a block that could not be read. */
enum store_rc fs_repair_check_subjects(struct file_store *);
/* Finds the first range of live messages at or above `from`. Returns the range's block, or NULL. */
struct block *fs_find_next_live_range(const struct file_store *, uint64_t from, struct store_range *range);

/* ---- repair_insert.c ---- */

/* Rewrites a damaged block with its intact records. Sets *whole if the block has a record for every message
 * that it counts. */
enum store_rc fs_repair_clean_block(struct block *, bool *whole);

#endif
