/* log_extents.h: the changes to a log's blocks since the last sync, in the form in which the journal records
 * them.
 *
 * An extent holds the bytes appended to a block since it ended, or was truncated, at offset `at`. A block has
 * several consecutive extents if they do not fit one buffer. Replaying the extents of all syncs in order
 * restores the blocks to their state at the last sync (replay.h). Owner: the log's thread. Extents that were
 * handed to the storage are read-only. */
#ifndef RAFT_LOG_EXTENTS_H
#define RAFT_LOG_EXTENTS_H

#include "store/format/bytes.h"
#include "store/storage_job.h"

struct log_extent {
    struct storage_file *file; /* The extent holds a reference to the file. */
    uint32_t block;
    uint64_t at;
    struct byte_buf bytes;
};

struct log_extents {
    struct log_extent *extents;
    size_t count, cap;
};

/* Returns the buffer to which the caller appends the block's bytes from `at` on. It has room for `size`
 * bytes. Returns NULL on allocation failure. */
struct byte_buf *log_extents_buffer_for_append(struct log_extents *r, struct storage_file *file,
                                               uint32_t block, uint64_t at, size_t size);
/* Records, as an empty extent, that the block was truncated to `size` bytes. Returns 0 or -ENOMEM. */
int log_extents_record_truncation(struct log_extents *r, struct storage_file *file, uint32_t block,
                                  uint64_t size);
/* Moves all extents of `from` to the end of `to`. Calls no function of the storage. Returns false, and
 * changes nothing, on allocation failure. */
bool log_extents_move_all_to_end(struct log_extents *to, struct log_extents *from);
void log_extents_remove_for_block(struct log_extents *r, uint32_t block);
/* Removes all extents, and keeps small buffers for reuse. */
void log_extents_clear(struct log_extents *r);
void log_extents_free(struct log_extents *r);

#endif
