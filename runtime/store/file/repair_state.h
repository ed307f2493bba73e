/* repair_state.h: the part of a file store that repair.c, repair_insert.c and scrub.c keep, and the hooks by
 * which the rest of the store reports to them. Included by fs_private.h. */
#ifndef STORE_FILE_REPAIR_STATE_H
#define STORE_FILE_REPAIR_STATE_H

#include "store/file/inventory.h"
#include "store/format/seqset.h"

struct block;
struct file_store;

struct repair_state {
    bool is_located; /* during a recount: only the blocks with listed losses need to be read */
    enum store_guard guard;
    bool has_peers;                     /* unreadable.h; from the options until the first guard is set */
    bool damaged, unverified, unlisted; /* struct store_damage */
    struct store_range lost_tail;       /* only index.db knew of these sequences; first 0: none */
    struct store_range files;           /* see struct listed_losses */
    struct store_range doubted;         /* see fs_doubt_losses */
    struct seqset unbounded;            /* see fs_note_lost_from */
    uint64_t first_seen; /* the first sequence at the last maintenance; 0: none since the recovery */
    struct scrub *scrub; /* the check that the pool is making, or NULL */
    uint32_t scrubbed;   /* number of the last block that was checked in this pass */
};

/* Messages were found missing; `first` is 0 when their sequences are unknown. */
void fs_repair_note_lost(struct file_store *, uint64_t first);
/* Recovery has found no record of the sequences up to `last`. Leaves block numbers free for them. */
enum store_rc fs_repair_note_lost_tail(struct file_store *, uint64_t last);
/* Returns STORE_AGAIN in place of the result of a read while the guard holds reads back. */
enum store_rc fs_repair_guard_read(const struct file_store *, enum store_rc);
/* Returns whether index.db must not be written now. */
bool fs_repair_is_pending(const struct file_store *);
/* Returns a sequence below `below` that the store still counts although its record is damaged; 0: there is
 * none. */
uint64_t fs_repair_unreadable_below(const struct file_store *, uint64_t below);
/* Counts all again if the subjects' totals are wrong. They are when a block was removed that could not be
 * read. */
enum store_rc fs_repair_check_subjects(struct file_store *);
/* Rewrites a damaged block with its intact records. *whole: it has a record for every message that it counts.
 */
enum store_rc fs_repair_clean_block(struct block *, bool *whole);
/* The store is being freed: the result of a running check is dropped. */
void fs_scrub_forget(struct file_store *);
/* Finds the first run of messages at or above `from` that the store counts. Returns its block, or NULL. */
struct block *fs_live_run(const struct file_store *, uint64_t from, struct store_range *run);
/* Lists a loss that was reported before. */
void fs_relist_lost(struct file_store *, uint64_t first, uint64_t last);

/* ---- loss_record.c ---- */
/* The file of the block with these sequences is missing or truncated. */
void fs_note_lost_file(struct file_store *, uint64_t first, uint64_t last);
/* A recovery has found damage that may have taken all messages from `seq` to the next intact one.
 * fs_bound_losses reports them after the blocks are loaded. */
void fs_note_lost_from(struct file_store *, uint64_t seq);
void fs_bound_losses(struct file_store *);
/* Keeps the losses so far out of the record. They come from an index.db, and one that the Go server has left
 * in a crash also names blocks that it has deleted. A replica's peers settle that. */
void fs_doubt_losses(struct file_store *);
/* Returns true if a lost file may be put back. Until then a start rebuilds the state from the blocks, and the
 * tombstones for that file stay. */
bool fs_awaits_files(const struct file_store *);
/* Adds the recorded losses to those that the recovery has found, except those whose files have returned. */
void fs_restore_losses(struct file_store *, const struct listed_losses *);
/* Fills in what is to be recorded. The caller frees out->ranges. Returns false on allocation failure. */
bool fs_list_losses(const struct file_store *, struct listed_losses *out);
void fs_forget_losses(struct file_store *);
/* Forgets the losses that removals from the front have passed, unless they still await a decision. */
void fs_expire_losses(struct file_store *);

#endif
