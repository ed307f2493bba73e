/* repair.h: what a replica needs from its file store to heal damaged message files from its peers.
 *
 * The store records the ranges that damage has taken, the *missing* ones (file/inventory.h). It knows nothing
 * of losses from the time under another server, so it also lists every other sequence that it does not hold.
 * The owner requests all these *wanted* ranges from the peers, and the store puts back whatever they still
 * hold (docs/internals/replication.md).
 *
 * Only for file stores, except store_trusted_first. Owner thread: the store's. Inserting and finishing
 * rewrite block files and block on the disk; they only run after damage.
 *
 * Tests: test_store_damage, test_repair_rounds, test_repair_sim */
#ifndef STORE_REPAIR_H
#define STORE_REPAIR_H

#include "store/store.h"

struct store_range {
    uint64_t first, last;
};

/* A store_range_fn that copies the first range to the struct store_range at `ctx`, and stops. */
static inline bool store_take_first_range(void *ctx, uint64_t first, uint64_t last)
{
    *(struct store_range *)ctx = (struct store_range){first, last};
    return false;
}

struct store_damage {
    bool damaged;    /* messages are known to be missing, and store_repair_finish has not been called since */
    bool unverified; /* the state was rebuilt without a list of blocks, so a gap may be damage */
    /* The start found no list of blocks, as after another server has used the store. It is set even if
     * index.db matched. */
    bool unlisted;
};
void store_repair_status(struct store *, struct store_damage *);
/* Marks in `copy`, a clone of a replica's store, the damage of the original, and everything from `unread` on
 * unless that is 0. Otherwise the clone's gaps would pass for deletions. */
void store_repair_inherit(struct store *copy, struct store *original, uint64_t unread);
/* Returns the number of sequences in the ranges of known damage. Some of them may have been deleted. */
uint64_t store_repair_missing(struct store *);
/* Calls `fn` for the ranges of known damage, in ascending order, until it returns false. */
void store_repair_each_missing(struct store *, store_range_fn fn, void *ctx);
/* Records that these sequences were deleted and not lost, because a peer without damage in the range lacks
 * them too. */
void store_repair_confirm_deleted(struct store *, struct store_range);

/* Selects which reads return STORE_AGAIN, so that no reader takes a hole for a deletion. hooks.ready is
 * called when reads may continue, and when damage is found. Except with STORE_GUARD_OFF, index.db is not
 * written while the store is damaged or unverified: the next start must check it again. */
enum store_guard {
    STORE_GUARD_OFF,   /* No read waits. The store has no peers. */
    STORE_GUARD_WATCH, /* No read waits. */
    /* All reads wait while the store is damaged, including the read that finds the damage. */
    STORE_GUARD_DAMAGED,
    STORE_GUARD_ALL, /* All reads wait while the store is damaged or unverified. */
};
void store_repair_guard(struct store *, enum store_guard);
/* Returns the first sequence, or 1 while a guarded store may have lost its oldest messages. Readers must then
 * not skip or settle messages below the first sequence. */
uint64_t store_trusted_first(struct store *);
/* Marks the store as damaged. Call it when a peer has a message that this store lacks. */
void store_repair_mark_damaged(struct store *);

/* Records that the sequences after the store's last, up to `last`, once existed here. The caller skips them
 * next. */
enum store_rc store_repair_mark_lost_tail(struct store *, uint64_t last);

/* Fills `out` with up to `max` wanted ranges at or above `from`, ascending, and returns their number. With
 * `whole_blocks`, gaps inside one block are left out. Reads no file. */
size_t store_repair_wanted(struct store *, uint64_t from, bool whole_blocks, struct store_range *out,
                           size_t max);

/* Reads the first readable message in the range for a peer, ignoring the guard. Returns STORE_EOF if there is
 * none, and STORE_AGAIN as other reads do. */
enum store_rc store_repair_read(struct store *, struct store_range, struct store_msg *);
/* Returns whether known damage overlaps one of the ranges, which are ascending. */
bool store_repair_overlaps(struct store *, const struct store_range *, size_t count);
/* Returns whether the store lacks a sequence that is not above its last. */
bool store_repair_lacks(struct store *, uint64_t seq);

/* Puts messages back, durably, and then enforces the limits. They are ascending, and those that the store
 * does not lack are ignored. Adds the number of restored messages to *restored, also when it fails in the
 * middle. */
enum store_rc store_repair_insert(struct store *, const struct store_msg *, size_t count, uint64_t *restored);

/* Ends a repair: the store is neither damaged nor unverified any more. With `deleted`, a peer has confirmed
 * that what is still missing was deleted; else the known ranges stay in store_lost_data. */
enum store_rc store_repair_finish(struct store *, bool deleted);

/* Checks the checksums of the next block on a thread of the pool. Damage is reported as if a read had found
 * it. Returns false when a pass over all blocks has ended; the next call begins another. */
bool store_scrub_next(struct store *);
/* Returns the size in bytes of the block that store_scrub_next would check. */
uint64_t store_scrub_size(struct store *);

#endif
