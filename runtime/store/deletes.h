/* deletes.h: removes from a store, in steps, what another replica's encoded state lists as deleted.
 *
 * Owner thread: the store's. Zeroed memory is a list with nothing left to remove. */
#ifndef STORE_DELETES_H
#define STORE_DELETES_H

#include "store/format/seqset.h"
#include "store/store.h"

struct store_deletes {
    struct byte_buf blocks; /* a copy of the encoded list */
    size_t at;              /* The offset of the next delete block in `blocks`. */
    struct seqset set;      /* The sequences of the current delete block. */
    uint64_t first, end;    /* The range that is being removed. `end` is exclusive. */
};

/* Copies the delete blocks (format/stream_state.h) into an empty list. Returns STORE_BAD_STATE if they cannot
 * be decoded, or STORE_NO_MEMORY, and the list then stays empty. */
enum store_rc store_deletes_begin(struct store_deletes *, slice blocks);
/* Removes messages until turn_spent reaches `deadline`, and then returns STORE_MORE. Each call advances, and
 * may be repeated after STORE_NO_MEMORY. */
enum store_rc store_deletes_step(struct store *, struct store_deletes *, uint64_t deadline);
/* Frees the list's memory, and leaves it empty. */
void store_deletes_end(struct store_deletes *);

#endif
