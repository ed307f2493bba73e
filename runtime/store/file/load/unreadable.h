/* unreadable.h: block files with bad sectors, in a store that has peers to repair it from.
 *
 * A page whose read fails with EIO counts as zeros. The rest of the store then sees ordinary damage, fetches
 * the messages from a peer and writes the block to a new file (store/repair.h). A store without peers does
 * not do this: it reports the error and keeps the file, which may be the only copy and may be readable later.
 *
 * Owner thread: the store's. The functions block on the disk. */
#ifndef STORE_FILE_UNREADABLE_H
#define STORE_FILE_UNREADABLE_H

#include "store/file/state/state.h"

/* Returns whether a read of a block that ended with `rc` should be repeated by the functions below. */
static inline bool unreadable_is_damage(const struct file_store *fs, enum store_rc rc)
{
    return rc == STORE_IO && fs->repair.has_peers;
}

/* Works like files_read, page by page, and reads a bad page as zeros. It still fails if the file cannot be
 * opened, or on another error than EIO. */
enum store_rc unreadable_read(struct file_store *, const char *path, uint64_t max, struct byte_buf *out);
/* Replaces a block's file by a newly written copy of its first `size` bytes, in which unreadable pages are
 * zeros. */
enum store_rc unreadable_renew(struct file_store *, const char *path, uint64_t size);

#endif
