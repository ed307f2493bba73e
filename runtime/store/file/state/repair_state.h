/* repair_state.h: the part of a file store that repair.c, repair_insert.c and scrub.c keep, and the hooks by
 * which the rest of the store reports to them. Included by types.h. */
#ifndef STORE_FILE_REPAIR_STATE_H
#define STORE_FILE_REPAIR_STATE_H

#include "store/file/state/inventory.h"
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

#endif
