/* state.h: the bookkeeping of a file store in memory. This part reads and writes no file.
 *
 *   block.c            the list of blocks
 *   cache.c            images and their budget
 *   signature.c        Bloom filters of subjects
 *   gaps.c             ranges in which a search has found no match
 *   absence.c          whether a "not found" is durable
 *   log.c              log lines
 *   numbers.c          the numbers in file names
 *   cuts.c             files that a failed write has left too long
 *   unlinks.c          files that wait to be unlinked
 *   losses.c           the messages that damage has taken
 *   care.c             which blocks need maintenance
 *   invariants.c       checks the state
 *
 * docs/internals/file-store.md has the terms, the order of the parts and the invariants.
 * Tests: tests/unit/store/, and the invariants in tests/simulations/store/.
 *
 * Owner thread: the store's, unless a comment names another. */
#ifndef STORE_FILE_STATE_H
#define STORE_FILE_STATE_H

#include "store/file/state/block_job.h"
#include "store/file/state/matcher.h"
#include "store/file/state/types.h"

/* ---- block.c ---- */

void block_append_to_list(struct file_store *, struct block *);
void block_unlist(struct file_store *, struct block *);
/* Returns the position of the first block with last >= seq, or block_count if there is none. */
size_t block_position(const struct file_store *, uint64_t seq);
/* The block that covers seq (first <= seq <= last); NULL when none does. */
struct block *block_of(const struct file_store *, uint64_t seq);
void block_path(const struct block *, const char *suffix, char out[DISK_PATH_MAX]); /* suffix like ".blk" */
/* Finds the block's first range of live sequences at or above `from`. Returns false if there is none. */
bool block_find_live_range(const struct block *, uint64_t from, uint64_t *first, uint64_t *last);
/* Returns the number of the block's live messages in first..last. */
uint64_t block_live_count(const struct block *, uint64_t first, uint64_t last);
/* Returns the most messages of one subject whose sequences the index lists, or 0 if it keeps no lists. */
uint32_t fs_history_list_max(const struct file_store *);
/* Returns the lowest sequence that may have a record in an older block, and so may need a tombstone of this
 * block. Returns 0 if no older file has a message record. */
uint64_t fs_oldest_record(const struct block *);
/* Records the sizes of a block whose file has turned out to be compressed; index.db does not say so. */
void block_found_compressed(struct block *, uint64_t plain_size, uint64_t file_size);

/* ---- cache.c ---- */

struct image *image_new(struct store_cache *, struct block *, uint64_t base, size_t cap);
/* Works like image_new for a random read. The cache keeps such images longer. */
struct image *image_new_lasting(struct store_cache *, struct block *, uint64_t base, size_t cap);
/* Returns true if the image is the most recently used of its ring, as the previous window of a sequential
 * reader is. */
bool image_is_newest(const struct store_cache *, const struct image *);
/* Creates an image that takes ownership of the buffer's bytes. */
struct image *image_adopt(struct store_cache *, struct block *, struct byte_buf *);
void image_free(struct store_cache *, struct image *);
/* Makes room for `n` more bytes after `len`. Returns false on allocation failure. It never moves bytes that a
 * write in flight uses. */
bool image_room(struct store_cache *, struct image *, size_t n);
bool image_add_offset(struct image *, uint32_t offset, uint64_t seq);
/* Charges the image's current size to the cache, and evicts other images until the budget holds. */
void image_grown(struct store_cache *, struct image *);
/* Works like image_grown, and also records that the image was read. */
void image_touch(struct store_cache *, struct image *);
/* Call it after bytes of the block were written. It evicts what could not be evicted before, and the block's
 * image if that is idle. */
void image_settled(struct store_cache *, struct block *);
/* Returns false if, under a memory limit, the images being written leave no room for so many more bytes. */
bool cache_affords(const struct store_cache *, size_t bytes);
void image_buf_release(struct image_buf *);
/* [the cache's thread] Releases the buffer like image_buf_release, but may keep it for reuse. */
void image_buf_recycle(struct store_cache *, struct image_buf *);
/* Index of the first message record with sequence >= seq; m->count when there is none. */
size_t image_lower_bound(const struct image *m, uint64_t seq);

/* ---- signature.c ---- */

struct signature signature_of_subject(slice subject);
struct signature signature_of_filter(slice filter);

/* ---- gaps.c: a gap is a range of sequences, work->first to work->last, without a match of work->filter ----
 */

/* Must be called whenever a message appears at a sequence that is not above the last. */
void fs_forget_searches(struct file_store *);
/* Frees the gaps that no search has used for 30 seconds. */
void fs_age_searches(struct file_store *, int64_t now);
/* Returns the filter's gap that a search from `at` meets first, or NULL. */
struct store_work *gap_ahead(struct file_store *, struct store_filter, uint64_t at, bool up);
/* Records a gap. `known` is NULL or a gap of the filter that overlaps it, which is then widened. `finished`
 * says that the search has its result. Returns false on allocation failure. */
bool gap_note(struct file_store *, struct store_filter, struct store_work *known, uint64_t first,
              uint64_t last, bool finished);

/* ---- absence.c ---- */

/* Notes the removal of a message with that subject, or of unknown ones if it is empty. */
void fs_note_removal(struct file_store *, uint64_t seq, slice subject);
/* Forgets the removals that have become durable. */
void fs_trim_removals(struct file_store *);

/* ---- log.c ---- */

void fs_log(struct file_store *, int level, const char *fmt, ...) __attribute__((format(printf, 3, 4)));

/* ---- numbers.c ---- */

bool block_numbers_have(const struct block_numbers *, uint32_t number);
uint32_t fs_block_number(const char *name, const char *suffix);
/* Compares two uint32_t for qsort and bsearch. */
int block_number_compare(const void *, const void *);
/* Writes the path of a block's file by its number. The block need not be in the store's list. */
void fs_numbered_path(const struct file_store *, uint32_t block, const char *suffix,
                      char path[DISK_PATH_MAX]);

/* ---- cuts.c ---- */

/* Returns the valid length of the block's file, which has `size` bytes. */
uint64_t block_valid_size(const struct block *, uint64_t size);
/* Notes that the file of an existing block is to be cut before it is read again. */
void fs_note_cut(struct file_store *, struct cut_file);

/* ---- unlinks.c ---- */

/* A NULL path syncs the directory between the earlier and the later unlinks. */
void fs_unlink_path_later(struct file_store *, const char *path);
void fs_forget_unlinks(struct file_store *);
/* Orders the unlink after all records that the store has now. */
void fs_order_unlink(const struct file_store *, struct later_unlink *);

/* ---- losses.c ---- */

enum store_rc fs_lost_data(struct store *, struct store_lost *out, size_t max, size_t *count,
                           uint64_t *bytes);
void fs_add_lost(struct file_store *, uint64_t first, uint64_t last, uint64_t bytes);
void fs_unlist_lost_range(struct file_store *, uint64_t first, uint64_t last);
/* Records that messages were found missing. `first` is 0 if their sequences are unknown. */
void fs_repair_note_lost(struct file_store *, uint64_t first);
/* Returns STORE_AGAIN in place of the result of a read while the guard holds reads back. */
enum store_rc fs_repair_guard_read(const struct file_store *, enum store_rc);
/* Returns whether index.db must not be written now. */
bool fs_repair_is_pending(const struct file_store *);
/* Adds a loss that was reported before to the list, without reporting it again. */
void fs_relist_lost(struct file_store *, uint64_t first, uint64_t last);
/* Records that the file of the block with these sequences is missing or truncated. */
void fs_note_lost_file(struct file_store *, uint64_t first, uint64_t last);
/* Records that a recovery has found damage that may have taken all messages from `seq` to the next intact
 * one. fs_bound_losses reports them after the blocks are loaded. */
void fs_note_lost_from(struct file_store *, uint64_t seq);
/* Keeps the losses that are listed so far out of blocks.db. They come from an index.db, and one that the Go
 * server has left in a crash also names blocks that it has deleted. On a replica it does nothing, because the
 * peers decide. */
void fs_mark_losses_unconfirmed(struct file_store *);
/* Returns true if an operator may still restore a lost block file. Until then a start rebuilds the state from
 * the blocks, and the tombstones for that file stay. */
bool fs_awaits_files(const struct file_store *);
/* Fills `out` with the losses that blocks.db is to record. The caller frees out->ranges. Returns false on
 * allocation failure. */
bool fs_list_losses(const struct file_store *, struct listed_losses *out);
void fs_forget_losses(struct file_store *);
/* Forgets the losses that removals from the front have passed, unless they still await a decision. */
void fs_expire_losses(struct file_store *);
/* Returns whether one listed range holds all of first..last. */
bool lost_list_covers(const struct lost_list *, uint64_t first, uint64_t last);
/* Calls hooks.ready if the owner guards the store's reads, so that it sees the new state of the repair. */
void fs_repair_wake_owner(struct file_store *);

/* ---- care.c ---- */

/* Schedules maintenance if the block is worth compacting or compressing. Call it after a message was removed
 * from the block, or the block was sealed. */
void block_schedule_maintenance(struct block *);
/* Returns true if the block has so much garbage that maintenance compacts it without a pause. */
bool block_needs_major_compaction(const struct block *);
/* Discards the results of the block's jobs. Call it when the block's file changes or is removed. */
void block_jobs_forget(const struct block *);
/* Returns true if less than half of the file is needed. */
bool block_is_worth_compacting(const struct block *);
/* Returns true if the store compresses, and the block is still plain. */
bool block_is_worth_compressing(const struct block *);
/* Returns true if a compaction would gain little for its fsyncs. */
bool block_compaction_is_minor(const struct block *);

#endif
