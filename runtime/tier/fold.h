/* fold.h: segments without rows, which keep a manifest from growing with its subjects.
 *
 * A *folded* segment has only its totals in the manifest. Its subjects are in the summary in its object. Each
 * replica folds by itself, because folding neither removes nor restores a message. Two tables stand in for
 * the rows:
 *
 * The *cuts* are the purges and rollups with a filter. A message of a folded segment is live if
 * segment_may_have allows it and no cut covers it. A cut stays until no object holds a message that it hides.
 *
 * The *ends* say where a subject's folded messages lie. They need no counts, so expiry needs no download.
 * When the table exceeds its budget, it keeps half of the subjects, chosen by a hash. Those are *tracked*:
 * absence from the table shows that they have no folded message. They also serve to estimate the total number
 * of subjects.
 *
 * The functions do no I/O, and run on the manifest's thread. */
#ifndef TIER_FOLD_H
#define TIER_FOLD_H

#include "tier/segment.h"

struct tier_ends {
    struct table_item item;
    uint64_t first; /* A lower bound of the subject's first folded sequence. */
    /* The sequence of the subject's last live folded message, or with `unsure` an upper bound of it. */
    uint64_t last;
    bool unsure;
    uint8_t text[];
};

/* Folds the segment with the largest rows (drops its per-subject counts from the manifest) if all rows
 * together exceed their share of `budget` bytes. Returns STORE_EOF if nothing is to be done now,
 * STORE_NO_MEMORY, or STORE_AGAIN if *segment needs its index first. */
enum store_rc fold_next(struct manifest *, size_t budget, struct tier_segment **segment);

bool fold_tracks(const struct manifest *, slice subject);
/* Returns the bounds of the subject's sequences in the folded segments, or NULL if the subject is not in that
 * table or has no folded message. */
struct tier_ends *fold_ends(const struct manifest *, slice subject);
/* Iterates over the table of per-subject sequence bounds. Returns the entry after `after`, the first entry
 * for NULL, and NULL at the end. */
struct tier_ends *fold_next_ends(const struct manifest *, const struct tier_ends *after);
/* Replaces an entry's upper bound by the subject's exact last folded sequence, and clears `unsure`. A `last`
 * of 0 frees the entry. */
void fold_set_exact_last(struct manifest *, struct tier_ends *, uint64_t last);
/* Returns bounds of the folded messages that can match. The cost does not depend on the subjects. */
struct store_range fold_bounds(const struct manifest *, slice filter);
/* Returns true if the filter is known to match every folded message. */
bool fold_all_match(const struct manifest *, struct store_filter);

/* Returns the sequence below which cuts (filtered purges and rollups) have removed the subject's messages, or
 * 0. */
uint64_t fold_cut_of(const struct manifest *, slice subject);
/* Allocates the entry for one more cut (a filtered purge or rollup), so that recording it cannot fail.
 * Returns false on allocation failure. */
bool fold_reserve_cut(struct manifest *, slice filter);
/* Frees the entries of the cuts (filtered purges and rollups) whose removed messages are no longer in any
 * object. */
void fold_retire_cuts(struct manifest *);
/* Returns true if the table of cuts (filtered purges and rollups) is so large that segments should be
 * rewritten, which lets its entries be freed. */
bool fold_has_many_cuts(const struct manifest *);

/* ---- for the manifest's other files ---- */

void fold_free(struct folding *);
/* fold_enter counts a segment of the manifest, with these totals, among the folded ones. fold_leave takes it
 * out again. */
void fold_enter(struct manifest *, struct tier_segment *, uint64_t msgs, uint64_t bytes);
void fold_leave(struct manifest *, struct tier_segment *);
/* fold_recount and fold_remove need the segment's index. fold_remove subtracts a message that has just been
 * marked as removed. */
void fold_recount(struct manifest *, struct tier_segment *);
void fold_remove(struct manifest *, struct tier_segment *, const struct index_entry *);
void fold_cut_front(struct manifest *, struct tier_segment *, uint64_t below);
/* Records a filtered cut, and applies it to the folded segments. `from` is the first sequence at which the
 * cut has changed rows, or 0 if it has changed none. Returns whether it may have removed anything. */
bool fold_cut(struct manifest *, slice filter, uint64_t below, uint64_t from);
/* Narrows the per-subject sequence bounds after a range of messages has left the manifest. `subject` is the
 * subject of all those messages, or empty if they may have any. */
void fold_note_removed_range(struct manifest *, slice subject, struct store_range);
void fold_encode(const struct manifest *, struct byte_buf *);
/* Returns false on allocation failure, and sets `bad` for malformed bytes. */
bool fold_decode(struct manifest *, struct byte_reader *);
/* Returns a checksum of the cuts that does not depend on their order. */
uint32_t fold_digest(const struct manifest *);

#endif
