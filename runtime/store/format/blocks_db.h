/* blocks_db.h: the bytes of blocks.db, a store's record of its block files and of its lost messages.
 *
 * The file is a sequence of checksummed frames. The first one states everything, and each later one what has
 * changed. docs/internals/file-formats.md has the layout. No I/O; any thread. Decoding allocates in
 * proportion to its input. */
#ifndef STORE_FORMAT_BLOCKS_DB_H
#define STORE_FORMAT_BLOCKS_DB_H

#include "store/applied.h"
#include "store/format/bytes.h"
#include "store/format/hash.h"
#include "store/repair.h"

/* The file N.blk exists, and has at least `size` bytes. */
struct listed_block {
    uint32_t number;
    bool sealed; /* The block has no message after `last`. Otherwise it was still taking appends. */
    uint64_t size;
    /* The range of the block's durable messages when it was listed. `last` is below `first` if it had
     * none. */
    uint64_t first, last;
};

/* The listed blocks, by rising number. `items` comes from malloc. */
struct block_list {
    struct listed_block *items;
    size_t count;
    struct store_applied applied;
};

struct listed_losses {
    struct store_damage state;
    /* The range that spans the messages of missing and truncated files. `first` is 0 if there are none. */
    struct store_range files;
    struct store_range *ranges;
    size_t count;
};

/* Appends the frame that turns `from` into `to`, and replaces the losses unless they are NULL. A NULL `from`
 * gives the first frame of a file. Appends nothing if nothing changes. */
void blocks_db_put(struct byte_buf *, const struct hash_key *, const struct block_list *from,
                   const struct block_list *to, const struct listed_losses *);
/* Decodes a whole file. Returns STORE_CORRUPT for any damage and for an unknown version. The caller frees
 * `items` and `ranges`, which are empty after a failure. */
enum store_rc blocks_db_read(slice file, const struct hash_key *, struct block_list *,
                             struct listed_losses *);
/* Returns the entry with that number, or NULL. */
struct listed_block *block_list_find(const struct block_list *, uint32_t number);

#endif
