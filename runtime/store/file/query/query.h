/* query.h: finds and counts messages.
 *
 *   match.c            filters over a block
 *   match_ends.c       the first and last match of a filter
 *   search.c           the next match of a filter
 *   query.c            subjects and their ends
 *   count.c            how many messages match
 *   read.c             returns messages
 *   ask.c              those reads without blocking: they may return STORE_AGAIN
 *
 * docs/internals/file-store.md has the terms, the order of the parts and the invariants.
 * Tests: test_store_query, and the model in tests/simulations/store/.
 *
 * Owner thread: the store's, unless a comment names another. */
#ifndef STORE_FILE_QUERY_H
#define STORE_FILE_QUERY_H

#include "store/file/load/load.h"

/* ---- match.c ---- */

struct matcher matcher_of(const struct file_store *, struct store_filter);
/* Finds the block's next range of sequences at or above *at that may match the filter, without reading a
 * file. Sets *at to the range's start (beyond the block if there is none), and returns its end. */
uint64_t sieve_up(struct sieve *, const struct block *, uint64_t *at);
/* Works like sieve_up, downwards. Returns the range's first sequence. *at is below the block's first if there
 * is no range. */
uint64_t sieve_down(struct sieve *, const struct block *, uint64_t *at);
/* Returns true with the i-th message of the image if that is live and matches. */
bool take_match(const struct block *, const struct image *, size_t i, const struct matcher *,
                struct store_msg *);
/* Adds the number of matches in *from..last to *count. Returns STORE_MORE after examining *budget messages,
 * and the next call continues at *from. */
enum store_rc walk_count(struct file_store *, const struct matcher *, uint64_t *from, uint64_t last,
                         size_t *budget, uint64_t *count);
/* Returns the number of live messages in first..last. It reads no file. */
uint64_t live_between(const struct file_store *, uint64_t first, uint64_t last);
/* Finds the range in which the subject index allows matches. Returns false if there are none. */
bool match_bounds(struct file_store *, const struct matcher *, uint64_t *first, uint64_t *last);

/* ---- search.c ---- */

/* Advances the pass that lists each subject's messages after a start, if this subject lacks its list. */
void fs_learn_histories(struct file_store *, slice subject);
/* walk_up finds the first match in from..last, and walk_down the last match in first..from. They return
 * STORE_EOF if there is none. After STORE_AGAIN the same search resumes where it stopped. */
enum store_rc walk_up(struct file_store *, const struct matcher *, uint64_t from, uint64_t last,
                      struct store_msg *);
enum store_rc walk_down(struct file_store *, const struct matcher *, uint64_t from, uint64_t first,
                        struct store_msg *);

/* ---- query.c ---- */

enum store_rc fs_subject_state(struct store *, slice subject, struct store_subject_state *);
enum store_rc fs_subjects(struct store *, slice filter, store_subject_fn, void *ctx);
enum store_rc fs_last_seqs(struct store *, struct store_filter, uint64_t max_seq, size_t allowed,
                           store_range_fn, void *ctx);
enum store_rc fs_last_msgs(struct store *, struct store_filter, uint64_t min_seq, uint64_t max_seq,
                           size_t allowed, store_msg_fn, void *ctx, uint64_t *total);
struct subject_index *fs_index(struct store *);
enum store_rc fs_learn_ends_at(struct store *, uint64_t seq);
/* These replace the bound of the entry's first or last message by the exact sequence. */
enum store_rc fs_exact_first(struct file_store *, slice subject, struct subject_entry *);
enum store_rc fs_exact_last(struct file_store *, slice subject, struct subject_entry *);
/* Takes a step to find the exact first and last sequences of the subjects for which index.db has named only
 * this block. */
enum store_rc fs_learn_ends(struct file_store *, struct block *);
/* Finds the exact last sequences of the filter's subjects for which only a bound at or above `from` is known.
 * It does so only if there are many of them. */
enum store_rc fs_resolve_last_bounds(struct file_store *, struct store_filter, uint64_t from);

/* ---- count.c ---- */

enum store_rc fs_filtered_state(struct store *, slice filter, uint64_t from, struct store_subject_state *);
enum store_rc fs_pending(struct store *, struct store_filter, uint64_t from, bool last_per_subject,
                         size_t budget, struct store_cursor *);

/* ---- read.c ---- */

enum store_rc fs_load(struct store *, uint64_t seq, struct store_msg *);
enum store_rc fs_load_last(struct store *, slice filter, struct store_msg *);
enum store_rc fs_next(struct store *, struct store_filter, uint64_t from, struct store_msg *, uint64_t *skip);
enum store_rc fs_prev(struct store *, struct store_filter, uint64_t from, struct store_msg *, uint64_t *skip);
enum store_rc fs_batch(struct store *, struct store_filter, uint64_t from, struct store_msg *, size_t max,
                       size_t *count, uint64_t *next);
enum store_rc fs_subject_at(struct store *, uint64_t seq, slice *subject);
enum store_rc fs_seq_from_time(struct store *, int64_t ts, uint64_t *seq);

/* ---- ask.c ---- */

enum store_rc fs_async_load(struct store *, uint64_t seq, struct store_msg *);
enum store_rc fs_async_load_last(struct store *, slice filter, struct store_msg *);
enum store_rc fs_async_next(struct store *, struct store_filter, uint64_t from, struct store_msg *,
                            uint64_t *skip);
enum store_rc fs_async_prev(struct store *, struct store_filter, uint64_t from, struct store_msg *,
                            uint64_t *skip);
enum store_rc fs_async_batch(struct store *, struct store_filter, uint64_t from, struct store_msg *,
                             size_t max, size_t *count, uint64_t *next);
enum store_rc fs_async_subject_at(struct store *, uint64_t seq, slice *subject);

#endif
