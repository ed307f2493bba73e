/* write.h: puts records and the files that describe them on the disk.
 *
 *   records.c          the end of the last block
 *   tombstones.c       how removals are recorded
 *   commit.c           hands records to the storage
 *   upkeep.c           fsyncs and unlinks that run beside the appends
 *   failure.c          whether the store can write
 *   renew.c            copies blocks after a failed fsync
 *   notes.c            state that is written with the messages
 *   inventory.c        blocks.db (state/inventory.h)
 *   inherited.c        removals that only another server's index.db has recorded
 *   index_file.c       index.db
 *   ttl.c              TTLs and thw.db
 *   save_meta.c        meta.inf
 *   erase.c            overwrites a removed record
 *   block_job.c        jobs on a whole large block (state/block_job.h)
 *   rewrite.c          replaces or truncates a block's file
 *   compress.c         compression by a job
 *   summary_build.c    drafts and writes summaries
 *
 * docs/internals/file-store.md has the terms, the order of the parts and the invariants.
 * Tests: test_store_inventory, test_store_compress, test_store_inherited and test_store_crash.
 *
 * Owner thread: the store's, unless a comment names another. */
#ifndef STORE_FILE_WRITE_H
#define STORE_FILE_WRITE_H

#include "store/file/query/query.h"

/* ---- records.c ---- */

/* Accounts for a record of `n` bytes and sequence `seq` that was put into the last block's image. */
static inline void block_grow(struct block *b, size_t n, uint64_t seq)
{
    b->top = seq > b->top ? seq : b->top;
    b->image->len += n;
    b->raw += n;
    b->fs->backlog += n;
}

/* Returns the address at which the last block's next record goes. */
static inline uint8_t *block_tail(const struct block *b)
{
    return b->image->buf->bytes + b->image->len;
}

/* Gets a last block with room for `n` bytes and an image to append to. It begins a new block if the current
 * one is full. */
enum store_rc fs_room(struct file_store *, size_t n, struct block **);
enum store_rc fs_new_block(struct file_store *);
/* Appends a tombstone record with exactly this sequence and timestamp. If is_floor_time(ts), it is a floor,
 * which removes all sequences up to its own. */
enum store_rc fs_put_tombstone(struct file_store *, uint64_t seq, int64_t ts);
/* Appends a record without subject and body. *out is the last block. */
enum store_rc fs_append_mark(struct file_store *, enum record_kind, uint64_t seq, int64_t ts,
                             struct block **out);

/* ---- tombstones.c ---- */

/* The tombstones of one block that must outlive it. */
struct needed_tombstones {
    struct seqset seqs;
    /* The lowest sequence that may have a message record in an older block's file, or 0
     * (fs_oldest_record). */
    uint64_t oldest;
};
/* Records the removal of one sequence, after the removals that are not recorded yet. */
enum store_rc fs_tombstone(struct file_store *, uint64_t seq, int64_t ts);
/* Writes the records for the removals that are not recorded yet: one floor (a tombstone for all sequences up
 * to its own) and single tombstones. After a failure the rest stays unrecorded. */
enum store_rc fs_record_removals(struct file_store *);
/* [any thread] Adds to `all` the sequences in older blocks that this block's tombstones delete. */
void tombstones_collect(slice plain, struct seqset *all);
/* These find the block's tombstones that are still needed. The first searches `all`, and the second the
 * block's whole content, `plain`. The caller frees out->seqs. */
void fs_find_needed(const struct block *, const struct seqset *all, struct needed_tombstones *out);
void fs_find_needed_in(const struct block *, slice plain, struct needed_tombstones *out);
bool tombstone_is_needed(const struct needed_tombstones *, const struct record *);
/* Copies the block's needed tombstones to the end of the stream, so that its file can be deleted. If they
 * take more than `most` bytes, only sets the block's tomb_bytes. */
enum store_rc fs_copy_needed_tombstones(struct block *, uint64_t most);
/* Works like fs_copy_needed_tombstones for the tombstones among `records`, which must include all needed
 * ones. */
enum store_rc fs_copy_tombstone_records(struct block *, slice records, uint64_t most);
/* Sets *needed if the block's file may hold tombstones for messages whose records are still in other
 * files. */
enum store_rc fs_tombstones_needed(struct block *, bool *needed);
/* Makes tomb_max and top valid, from the summary or by reading the block. */
enum store_rc block_ensure_tombstones_known(struct block *);

/* ---- commit.c ---- */

enum store_rc fs_commit(struct store *);
enum store_rc fs_sync_now(struct store *);
/* Returns how many of the oldest blocks one job may unlink without holding up its group commit. */
size_t fs_unlink_batch(const struct file_store *);
/* Closes the file of a sealed block that is written, and gives its unused reserved space back. */
void block_close_file(struct block *);
/* Frees a block that has left the list. The commits write its remaining records first, because those may
 * record removals, and because a crash must leave no gap. */
void fs_retire_block(struct block *);
/* Returns true if the owner may leave the writing of one more block to fs_retire_block. */
bool fs_may_retire_unwritten(const struct file_store *);
/* Submits an fsync of the block's file. With `marked`, a marker file guards it (doubt.h). Returns
 * STORE_NOT_FOUND if there is no file. */
enum store_rc fs_submit_sync(struct block *, bool marked);
/* Submits a void entry for a block that is synced. That journal entry tells a replay to skip the block's
 * earlier entries. */
void fs_submit_void(struct block *);
/* Hands the commit in flight over to the storage. The blocks have been freed, and the job holds its own
 * reference to the file. */
void fs_detach_commit(struct file_store *);
/* Runs the edits as one job and waits for it. Frees them. */
enum store_rc fs_edit(struct file_store *, struct storage_edits *);
/* Commits, and waits until all changes so far are durable and the queued files are unlinked. */
enum store_rc fs_commit_and_wait(struct file_store *);
/* Syncs the blocks that need it and have all their bytes in the file. The store must have no job in
 * flight. */
enum store_rc fs_sync_blocks(struct file_store *);
/* Replaces the block's file by a copy of its first `size` bytes, because after a failed fsync only a new file
 * is sure to reach the disk (files_renew). The store must have no job in flight. Returns STORE_NOT_FOUND if
 * there is no file. */
enum store_rc fs_renew_block(struct file_store *, uint32_t number, uint64_t size);
/* Calls fs_renew_block for all blocks whose background fsync has failed. It does nothing while a job is in
 * flight. */
enum store_rc fs_renew_suspects(struct file_store *);
/* Replaces the blocks in `unrenewed` by copies, if the disk has room for that now. */
void fs_copy_blocks_with_failed_fsync(struct file_store *);
/* Waits until the store has no job in flight. */
enum store_rc fs_wait_idle(struct file_store *);
/* Rolls back an operation that has failed halfway. As after a failed write, all changes that are not durable
 * are undone and reported as failed. Every struct block is new afterwards. */
void fs_undo(struct file_store *, enum store_rc);
/* Call it at the end of an operation. It starts a commit if many bytes wait, and waits for the disk if the
 * backlog is at its limit. */
void fs_limit_backlog(struct file_store *);
void fs_progress(struct store *, struct store_progress *);
/* Returns true if the block's fsync must run under a marker file (doubt.h), because nothing else would tell
 * the next start that it failed. */
bool fs_needs_marker(const struct block *);
/* Undoes all changes that are not durable, and reloads the store. Call it after a job has failed. */
void fs_roll_back_and_reload(struct file_store *, enum store_rc);
/* Submits the work that waits. Call it after a job has ended. */
void fs_resume(struct file_store *);
/* After a replay, voids the journal's entries for the blocks, before anything else changes them. */
enum store_rc fs_void_claims(struct file_store *);
/* Syncs all records into their block files, and voids the journal's entries for them. Call it before written
 * bytes of a block are changed or removed. */
enum store_rc fs_settle(struct file_store *);

/* ---- upkeep.c ---- */

/* Submits the next step that makes a full, written block independent of the journal: an fsync, and then a
 * void entry. Does nothing if no step is left. The upkeep job must not be in flight. */
enum store_rc upkeep_settle_block(struct block *);
/* Syncs the directory after the block's file was replaced by a rename. No unlink or rewrite follows before
 * that has ended. The upkeep job must not be in flight. */
void upkeep_sync_name(struct block *, slice key_file);
/* Saves the key of a block's new content as N.key.new. upkeep_sync_name makes it N.key if it gets the same
 * bytes. The upkeep job must not be in flight. */
void upkeep_stage_key(struct block *, slice key_file);
/* Hands the upkeep job in flight over to the storage. */
void upkeep_detach(struct file_store *);
/* Makes and syncs the key of the next block ahead of time, unless the upkeep job is in flight. Without that
 * key, fs_new_block syncs one itself. */
void upkeep_prepare_key(struct file_store *);
/* Gives a new block the spare key and its file. Returns false if there is none for it. */
bool upkeep_take_key(struct block *);
/* Forgets the spare key, and removes its file. The upkeep job must not be in flight. */
void upkeep_drop_key(struct file_store *);
/* Submits the upkeep job if there is work for it and it is not in flight. */
enum store_rc upkeep_start(struct file_store *);
/* Encodes index.db and thw.db, which the job writes when what they describe is durable. */
enum store_rc upkeep_plan_index(struct file_store *);
/* Drops the encoded index.db and thw.db, unless the job is already writing them. */
void upkeep_cancel_index(struct file_store *);

/* ---- failure.c ---- */

/* Records that a write has failed. `refused` is the size of the record that found no space, or 0. */
void fs_note_failure(struct file_store *, enum store_rc, size_t refused);
/* Lets a request find out that a full disk has room again, before the next maintenance does. */
void fs_retry_full_disk(struct file_store *);
/* Returns the error for an operation that a reload has rolled back. */
enum store_rc fs_rollback_cause(const struct file_store *);
/* Returns true if the directory of the blocks no longer exists. */
bool fs_lacks_directory(const struct file_store *);
/* After a failure: tests whether the disk accepts writes again, and if so clears the failure. */
void fs_probe_disk(struct file_store *);
void fs_status(struct store *, struct store_status *);

/* ---- renew.c ---- */

/* At a start, before anything is appended: replaces the blocks that have a marker in this listing of `msgs`.
 */
enum store_rc doubt_renew_marked(struct file_store *, const struct files_list *);
/* Works like doubt_renew_marked for the last of these blocks that has bytes. */
enum store_rc doubt_renew_last(struct file_store *, const struct block_numbers *);

/* ---- inventory.c ---- */

/* Adds the pending changes of blocks.db to a commit that goes through the journal. `named` is the block that
 * the commit writes, which is listed even if it is new. */
enum store_rc inventory_join(struct file_store *, struct storage_job *, const struct block *named);
/* Reports that a job which may have written blocks.db has ended. Call it after every commit, even one that
 * was prepared but never submitted. */
void inventory_job_ended(struct file_store *, const struct storage_job *, int rc);
/* Makes blocks.db list the last block with its full present size, so that a start detects a loss of those
 * bytes. They must be durable. A repair needs this, because no Raft log could restore its tombstones. */
void inventory_claim_last(struct file_store *);
/* Notes that a commit has synced the block's own file from offset `at` on, without the journal. */
void inventory_note_direct(const struct block *, uint64_t at);
/* Submits the changes that are due as the upkeep job, unless that is in flight. */
void inventory_submit(struct file_store *);
/* Allows another write after a failure. Returns true if changes wait for the next commit. */
bool inventory_maintain(struct file_store *);
bool inventory_has_unwritten_changes(const struct file_store *);
/* Updates blocks.db so that it no longer requires the blocks that have left the store, or the sizes of those
 * with `shrinks` set. The upkeep job must not be in flight before the call. If this call starts that job, the
 * caller waits for it and calls again. */
enum store_rc inventory_release(struct file_store *);
/* Returns true if a file of any size that reaches the sequence `last` may replace the block now. */
bool inventory_has_released(const struct block *, uint64_t last);
/* Lets a file that reaches the sequence `last` replace the block at once. Unless inventory_has_released, it
 * waits for an fsync, and the store must be idle. */
enum store_rc inventory_release_for_swap(const struct block *, uint64_t last);
/* Lets a file of `size` bytes replace the block at once. The store must be idle. May wait for an fsync. */
enum store_rc inventory_release_now(const struct block *, uint64_t size);
/* Makes the next start ignore the list of blocks in blocks.db, by unlinking its witness file and syncing the
 * directory. No job may be changing blocks.db. */
enum store_rc inventory_withdraw(struct file_store *);
/* Deletes blocks.db and waits for that. Call it before the store begins again without any block. */
enum store_rc inventory_delete(struct file_store *);

/* ---- inherited.c ---- */

/* Reads the file of inherited removals (those that only another server's index.db had recorded), which a
 * start has found. A damaged file is reported and deleted. */
enum store_rc inherited_load(struct file_store *);
/* Collects the gaps of a decrypted index.db in inherited.offered, unless other files record them or the file
 * is inconsistent. */
enum store_rc inherited_offer(struct file_store *, slice index);
/* Returns true if an index.db must be passed to inherited_offer, given what it states about how its removals
 * are recorded. */
bool inherited_wants(const struct file_store *, enum index_removals);
/* Replaces the list by the offered gaps, because their index.db matches the blocks. If the file cannot be
 * written, maintenance does it later. */
void inherited_accept(struct file_store *);
/* Call it after a rebuild has read the blocks, whose last sequence is `highest`. It accepts the offered gaps
 * if they belong to the same history, and adds the listed sequences within the blocks to `removed`. */
enum store_rc inherited_apply(struct file_store *, uint64_t highest, struct seqset *removed);
/* Ends a recovery. It drops the listed sequences after the store's last one, or all of them if their blocks
 * are gone. */
enum store_rc inherited_settle(struct file_store *);
/* Removes the ranges, which are in ascending order, from the list of inherited removals. If this fails, no
 * new message may get one of their sequences. */
enum store_rc inherited_forget(struct file_store *, const struct store_range *, size_t count);
/* Writes the file if that has failed before and the disk has room now. */
void inherited_maintain(struct file_store *);
/* Returns what an index.db of the present state may say about its removals: that all are recorded in the
 * blocks, that some are in the inherited list, or that this is unknown. */
enum index_removals inherited_claim(const struct file_store *);

/* ---- index_file.c ---- */

/* Reads index.db. Sets *fits if the state was taken from it. Otherwise *prior has what the file said of the
 * last sequence. */
enum store_rc fs_read_index(struct file_store *, uint32_t highest, struct store_state *prior, bool *fits);
enum store_rc fs_write_index(struct file_store *);
/* Encodes the bytes that fs_write_index would write. There are none if the file is current, or if the store
 * had to be reloaded. */
enum store_rc fs_encode_index(struct file_store *, struct byte_buf *out);
/* Returns true if the server is stopping (store/storage_stop.h) and disk space is not scarce. */
bool fs_may_defer_final_fsyncs(const struct file_store *);
/* Replaces a file in msgs/ while the store closes. The file is durable by the end of the server's stop. */
enum store_rc fs_replace_file_while_closing(struct file_store *, const char *name, slice bytes);
bool fs_index_is_large(const struct file_store *);
/* Queues index.db as the next file to unlink. Call it before removing blocks that the file may name. */
void fs_drop_index(struct file_store *);
/* Removes index.db before it returns. Call it before a block is rewritten without something that index.db
 * still counts. */
enum store_rc fs_drop_index_now(struct file_store *);

/* ---- ttl.c ---- */

bool ttl_add(struct file_store *, int64_t expires, uint64_t seq);
enum store_rc fs_write_side_files(struct file_store *);
void fs_encode_ttls(struct file_store *, struct byte_buf *out);
/* Unlinks the side files, such as thw.db, without syncing the directory. */
enum store_rc fs_drop_side_files(struct file_store *);
/* `trusted` says that thw.db was written together with the loaded state, so a message that it omits has no
 * TTL. */
enum store_rc fs_recover_ttl(struct file_store *, bool trusted);

/* ---- save_meta.c ---- */

/* Submits the new meta.inf, if there is one and the records before it are synced. */
void fs_advance_meta(struct file_store *);
/* Drops the pending write of meta.inf. A job that is already submitted finishes without the store. */
void fs_abandon_meta(struct file_store *);
void fs_add_meta(struct file_store *, struct storage_edits *, slice meta);
/* Makes all records durable, and after them the new document. Waits for that. */
enum store_rc fs_write_meta(struct file_store *, slice meta);
/* After a failed write of meta.inf, makes that file whole, and keeps a start from repeating the write. */
enum store_rc fs_settle_meta(struct file_store *);
/* Begins or continues store_save_meta (store/save_meta.h), after the limits have been applied. */
enum store_rc fs_save_meta(struct file_store *, slice meta);

/* ---- erase.c ---- */

/* Overwrites the record of a message whose removal is recorded. With fs_is_async the commits do that later,
 * before the durable watermark passes this change. */
enum store_rc block_erase(struct block *, uint64_t seq);
/* Repeats the erase of a removed message, in case a crash came between the tombstone and the overwriting. */
enum store_rc fs_erase_again(struct file_store *, uint64_t seq);
/* Returns the write position (fs->written) at which the oldest incomplete erase was requested, or
 * UINT64_MAX. */
uint64_t fs_erase_mark(const struct file_store *);
/* Returns true if a step of an erase comes before the next records. */
bool fs_erase_is_due(const struct file_store *);
/* Takes the next step of an erase, which may submit a job. No job may be in flight. */
enum store_rc fs_erase_step(struct file_store *);
bool block_awaits_erase(const struct block *);
void fs_forget_erases(struct file_store *);

/* ---- block_job.c ---- */

/* Returns true if the store can hand work on a block to a pool thread now. Otherwise the store's own thread
 * has to do it. */
bool block_jobs_possible(const struct file_store *);
/* Returns true if jobs rewrite the store's blocks of any size, so that the owner waits for no fsync. That
 * ends while garbage piles up, because the writers then have to wait. Visits every block. */
bool block_jobs_cover_small_blocks(const struct file_store *);
/* Queues a job for a block whose bytes are all in its file. The store must have no other job of this kind.
 * When the job has finished, the store reports a backlog and calls hooks.ready. A store without a loop
 * runs `work` and `apply` in this call. */
enum store_rc block_job_start(struct block *, const struct block_job_ops *);
/* [job] Reads the plain content and sets learned.raw. Returns STORE_CORRUPT unless all records are intact. */
enum store_rc block_job_read(struct block_job *, struct byte_buf *plain);
/* Opens the staged file, the temporary file to which the job writes the block's new content, if the block can
 * be replaced that way. Otherwise the store's thread writes the content later. */
void block_job_open_staged(struct block_job *);
/* [job] Writes and syncs the staged file, if there is one. */
void block_job_stage(struct block_job *, slice content);
/* Returns true if the staged file can replace the block without a wait for the disk. */
bool block_job_can_swap(const struct block_job *);
/* Returns true if the store's job of this kind is queued, running or settling. */
bool block_job_is_pending(const struct file_store *, enum block_job_kind);
/* Applies and frees the store's job of this kind if it has finished. */
enum store_rc block_job_continue(struct file_store *, enum block_job_kind);
/* Makes maintenance check again the finished block jobs that wait for a sync before they can replace their
 * file. Call it when the storage has completed a job of the store. */
void block_jobs_wake(struct file_store *);
/* Abandons the store's jobs. One that still runs frees itself later. */
void block_jobs_end(struct file_store *);

/* ---- rewrite.c ---- */

/* Replaces the block's file by `plain`, which may be its image's own bytes. All bytes of the block must be in
 * the file and synced (fs_settle). */
enum store_rc block_rewrite(struct block *, slice plain, bool compress);
/* Works like block_rewrite without copying the content. The buffer is the caller's again afterwards. */
enum store_rc block_rewrite_in_place(struct block *, struct byte_buf *plain);
/* Works like block_rewrite for content that should end up compressed. If compression needs a job, this writes
 * the content plain and leaves the rest to maintenance, unless the disk is too full for that. `plain` must
 * not be the block's image. */
enum store_rc block_rewrite_compressible(struct block *, slice plain);
/* Records the removals that are due and settles the store, so that its blocks may be rewritten. */
enum store_rc fs_prepare_rewrite(struct file_store *);
/* Returns true if every change of the store is durable, and the block's bytes are in its file alone. */
bool block_is_settled(const struct block *);
enum store_rc block_compress(struct block *);
/* Replaces the file by `sealed`, the compressed form of its content, which this encrypts in place. Takes over
 * the places on success. Does nothing if block_compress would do nothing. */
enum store_rc block_take_compressed(struct block *, struct byte_buf *sealed, struct places *);
/* These replace the block's file by the staged file that the job has synced. The caller has checked
 * block_job_can_swap. They make no fsync. */
enum store_rc block_swap_compressed(struct block *, const struct block_job *, uint64_t size, struct places *);
enum store_rc block_swap(struct block *, const struct block_job *, slice plain);
enum store_rc block_convert(struct block *); /* Rewrites the block with the configured cipher and key. */
/* Truncates the block's file to `size`, durably. If the truncation is visible but may not be durable, the
 * next reload completes it. */
enum store_rc fs_cut_file(const struct block *, uint64_t size);

/* ---- compress.c ---- */

/* Returns true if the store compresses, and a job has to do it for so many bytes. */
bool compression_needs_job(const struct file_store *, uint64_t size);
/* Queues the compression of a block, as block_job_start does. */
enum store_rc compression_start(struct block *);

/* ---- summary_build.c ---- */

/* Starts the draft of a new block: its summary, built while the records are appended. A block without a draft
 * is read again after it is sealed. */
void draft_begin(struct block *);
/* Starts the draft of a last block that already has records, if all of them are live and in the cache. */
void draft_begin_late(struct block *);
/* Adds an appended record to the block's draft, and returns the signature of its subject. A message
 * must be the last that was added to the subject index. */
struct signature draft_add(struct block *, const struct record *, struct summary_notes);
/* Notes that the subject index no longer finds a subject that the block's draft may have. Call it after
 * removing a subject's last message from the block. */
void draft_note_lost_subject(struct block *);
/* Takes a step of maintenance: validates or marks a few summaries, or starts or completes one. */
void fs_maintain_summaries(struct file_store *);

#endif
