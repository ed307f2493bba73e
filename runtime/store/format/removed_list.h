/* removed_list.h: the bytes of a store's list of inherited removals (file/inherited.h).
 *
 * docs/internals/file-formats.md has the layout. No I/O; any thread. Decoding allocates in proportion to its
 * input. */
#ifndef STORE_FORMAT_REMOVED_LIST_H
#define STORE_FORMAT_REMOVED_LIST_H

#include "store/format/bytes.h"
#include "store/format/hash.h"
#include "store/repair.h"

/* Rising ranges of sequences. Zeroed memory is an empty list. */
struct removed_list {
    struct byte_buf ranges; /* The encoded ranges. Its `failed` reports an allocation failure. */
    uint64_t last;          /* The highest sequence in the list, or 0 if it is empty. */
    uint64_t block;         /* No block with a higher number has a record of a listed sequence. */
};

struct removed_cursor {
    struct byte_reader in;
    struct store_range range;
};

/* Appends the part of first..last that lies above the list's last sequence. */
void removed_list_add(struct removed_list *, uint64_t first, uint64_t last);
/* Fills the empty list `to` with the sequences of `from` that are in none of the rising ranges. */
void removed_list_subtract(struct removed_list *to, const struct removed_list *from,
                           const struct store_range *, size_t count);
void removed_list_free(struct removed_list *); /* leaves an empty list */

/* The cursor borrows the list's bytes. removed_list_next sets its `range`, or returns false at the end. */
struct removed_cursor removed_list_begin(const struct removed_list *);
bool removed_list_next(struct removed_cursor *);

/* Encodes the file into an empty buffer. */
void removed_list_put(struct byte_buf *, const struct hash_key *, const struct removed_list *);
/* Decodes a file into an empty list, which stays empty after a failure. Returns STORE_CORRUPT for any damage
 * and for an unknown version. */
enum store_rc removed_list_read(slice file, const struct hash_key *, struct removed_list *);

#endif
