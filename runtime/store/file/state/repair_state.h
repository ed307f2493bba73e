/* repair_state.h: the state of a file store that repair.c, repair_insert.c and scrub.c keep. Included by
 * types.h. */
#ifndef STORE_FILE_REPAIR_STATE_H
#define STORE_FILE_REPAIR_STATE_H

#include "store/file/state/inventory.h"
#include "store/format/seqset.h"

struct block;
struct file_store;

struct repair_state {
    bool is_located; /* during a recount: only the blocks with listed losses need to be read */
    enum store_guard guard;
    /* Replicas can repair the store (unreadable.h). It comes from the options until the first guard is
     * set. */
    bool has_peers;
    bool damaged, unverified, unlisted; /* See struct store_damage. */
    /* Lost sequences at the end that only index.db knew of. `first` is 0 if there are none. */
    struct store_range lost_tail;
    struct store_range files;   /* see struct listed_losses */
    struct store_range doubted; /* see fs_mark_losses_unconfirmed */
    struct seqset unbounded;    /* see fs_note_lost_from */
    /* The store's first sequence at the last maintenance, or 0 if none has run since the recovery. */
    uint64_t first_seen;
    struct scrub *scrub; /* the check that the pool is making, or NULL */
    uint32_t scrubbed;   /* number of the last block that was checked in this pass */
};

#endif
