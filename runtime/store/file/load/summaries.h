/* summaries.h: the saved summaries of sealed blocks (store/format/summary.h), inside the file store.
 *
 * The summary of block N is the file N.fss. The Go server and earlier releases delete such files at a start.
 *
 *   summary_file.c   opens, validates and removes the file
 *   summary_build.c  drafts it during the appends, or builds it from the block, and writes it
 *   summary_query.c  reads windows, selections and the ends of subjects, by a job if need be
 *   summary_merge.c  fills the subject index at a start without index.db
 *
 * Invariants:
 *   1. A summary only saves work. Where it is missing or fails, the caller reads the records.
 *   2. It is used only if it names the size, the mtime and both ends of the block's file.
 *   3. It is removed before the block's file changes, and when the block is found damaged.
 *   4. It is never synced. A start after a crash trusts it only if it has its durability mark, which is
 *      written after the block is durable.
 *
 * All functions run on the store's thread, unless they are marked [any]. No descriptor stays open. */
#ifndef STORE_FILE_SUMMARIES_H
#define STORE_FILE_SUMMARIES_H

#include "store/file/state/state.h"
#include "store/format/summary.h"

#define SUMMARY_SUFFIX ".fss"

/* ---- summary_file.c ---- */

/* Returns true if the block has a summary, as far as the store knows without reading it. */
bool block_has_summary(const struct block *);

/* What any thread needs to read a block's summary. */
struct summary_file {
    struct disk *disk;
    struct disk_file *file; /* opened by the first read */
    struct summary_keys keys;
    bool cached; /* a read that needs the disk fails with STORE_AGAIN */
    char path[DISK_PATH_MAX];
};

/* Fails if the block's key cannot be loaded. The caller calls summary_file_end in any case. */
enum store_rc summary_file_begin(struct block *, struct summary_file *);
/* [any] Returns the callback through which the summary's decoder reads byte ranges of this file. */
struct summary_source summary_file_source(struct summary_file *);
/* [any] Identifies the block's file as it is now. */
enum store_rc summary_file_origin(const struct summary_file *, struct summary_origin *);
/* [any] Reads the summary's head. Returns STORE_CORRUPT if it describes another version of the block's file.
 * The caller frees *out. */
enum store_rc summary_file_head(struct summary_file *, struct summary **out);
/* [any] Closes the descriptor, which the next read opens again. */
void summary_file_close(struct summary_file *);
void summary_file_end(struct summary_file *);

/* Attaches a summary's head to a block of the store's list, or else frees it. Returns STORE_CORRUPT if the
 * summary lacks a live message of the block. */
enum store_rc block_adopt_summary(struct block *, struct summary *);
/* Reads the head of the block's summary into block.summary, and may wait for the disk. Returns false if the
 * block has no usable summary. */
bool block_open_summary(struct block *);
/* Handles the result of a read of the summary, and removes the summary if it is bad. Returns true for
 * STORE_OK. */
bool block_check_summary_read(struct block *, enum store_rc);
/* block_summary_list reads one list of the open summary (block.summary), and block_summary_pages reads a
 * range of its pages. Both may wait for the disk. On failure they return false, and remove the summary if it
 * is bad. */
bool block_summary_list(struct block *, enum summary_list, summary_pair_fn, void *ctx);
bool block_summary_pages(struct block *, struct summary_pages, struct summary_cursor *);

/* Frees the summary's head and the block's selections, which are cached bitmaps of the messages that match a
 * filter. */
void block_close_summary(struct block *);
/* Works like block_close_summary, and also unlinks the file, without syncing the directory. The summary is
 * out of use even after an error. */
enum store_rc block_remove_summary(struct block *);
/* Queues the file's removal, with that of the block. */
void block_unlink_summary_later(const struct block *);
/* Notes which summaries the listing of the directory has, and unlinks those without a block. */
void fs_survey_summaries(struct file_store *, const struct files_list *, const struct block_numbers *);

/* ---- summary_build.c ---- */

/* The subjects of a block that is being written, from which its summary is made without a read. */
struct draft {
    struct summary_builder *builder;
    struct byte_buf signatures; /* The signature of each subject, indexed by the subject's number. */
    /* The bytes of this draft that are counted in the cache's draft_bytes. */
    size_t charged;
    uint64_t charge_at;
    bool exceeds_index; /* The draft may have a subject that the index no longer finds in this block. */
};

/* Frees the block's draft, which is the summary that was being built during the appends. */
void draft_drop(struct block *);

/* If this block should have a summary and has none open, makes maintenance check all blocks without delay,
 * and returns true. */
bool block_request_summary(const struct block *);
/* Returns true if maintenance has yet to validate the block's summary. */
static inline bool block_summary_is_unread(const struct block *b)
{
    return b->summary == NULL && block_has_summary(b);
}

/* ---- summary_query.c ---- */

/* These return STORE_OK, STORE_AGAIN, or STORE_NOT_FOUND if the caller has to read the records. */

/* Reads from the summary where each of the block's windows begins (block.places). */
enum store_rc summary_learn_places(struct block *);
/* Reads some more pages of the summary, to make the first and last sequence of each subject exact in the
 * subject index. The call that reads the last page clears block.ends_unknown. */
enum store_rc summary_learn_ends(struct block *);
/* Moves *at to the block's nearest live match, or just out of the block if there is none. */
enum store_rc summary_seek(struct block *, const struct matcher *, bool up, uint64_t *at);
/* Adds the number of the block's live matches in first..last to *count. */
enum store_rc summary_count(struct block *, const struct matcher *, uint64_t first, uint64_t last,
                            uint64_t *count);
void block_forget_selections(struct block *);

/* For fetch.c, whose job runs a query. */
struct summary_query;
/* [any] Reads what the query needs from the summary's file, and keeps the result in the query. */
enum store_rc summary_query_run(struct summary_query *);
enum store_rc summary_query_apply(struct summary_query *, struct block *, enum store_rc);
/* Returns bytes that are equal for equal queries. */
slice summary_query_key(const struct summary_query *);
void summary_query_free(struct summary_query *);
bool fetch_has_query(const struct block *, slice key);
/* Takes over the query. Returns false if the caller has to do the work itself. */
bool fetch_query(struct block *, struct summary_query *);

/* ---- summary_merge.c ---- */

/* Adds the messages of the blocks that have an open summary to the subject index. Messages up to `floor` or
 * in `removed` are instead marked as deleted and subtracted from the counts, except the first message of each
 * block. If a summary fails, this sets file_store.recount and returns STORE_CORRUPT. */
enum store_rc fs_merge_summaries(struct file_store *, const struct seqset *removed, uint64_t floor);

#endif
