/* doubt.h: tells the next start which blocks may have had a failed fsync.
 *
 * After a failed fsync the page cache may show bytes that will never be written, and the next fsync succeeds.
 * The storage remembers such blocks only while the process lives. A start therefore replaces by copies each
 * block N with an empty file N.sync and, unless it loads from an index.db that fits, the last block that has
 * bytes. Where fs_needs_marker demands that marker, it exists from before an fsync until the fsync has
 * succeeded. It is not synced itself, because after a power cut the page cache shows only what is on the
 * disk.
 *
 * All functions run on the store's thread. */
#ifndef STORE_FILE_DOUBT_H
#define STORE_FILE_DOUBT_H

#include "store/file/state/state.h"

#define DOUBT_SUFFIX ".sync"

/* Creates the marker. On failure the caller must not fsync. A disk without room even for an empty file is no
 * failure, because its streams must be able to open in order to be emptied. */
enum store_rc doubt_mark(struct file_store *, uint32_t block);
/* Removes the marker. If that fails, the next start copies the block needlessly. */
void doubt_clear(struct file_store *, uint32_t block);
/* Call it with the result of the fsync. It removes the marker after a success, and ensures that it exists
 * after a failure. */
void doubt_synced(struct file_store *, uint32_t block, int rc);
/* Syncs a block's file that the caller has opened, under a marker. Returns 0 or -errno. */
int doubt_sync_file(struct file_store *, uint32_t block, struct disk_file *);

#endif
