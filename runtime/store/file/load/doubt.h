/* doubt.h: tells the next start which blocks may have had a failed fsync.
 *
 * After a failed fsync the page cache may show bytes that will never be written, and the next fsync succeeds.
 * The storage remembers such blocks only while the process lives. A start therefore replaces by copies the
 * last block that has bytes, and each block N with an empty file N.sync. That marker exists from before an
 * fsync until the fsync has succeeded. It is not synced itself, because a power cut ends all doubt.
 *
 * All functions run on the store's thread. */
#ifndef STORE_FILE_DOUBT_H
#define STORE_FILE_DOUBT_H

#include "store/file/state/state.h"

#define DOUBT_SUFFIX ".sync"

/* Creates the marker; on failure the caller must not fsync. A disk that has no room even for an empty file is
 * no failure, because its streams must open to be emptied. */
enum store_rc doubt_mark(struct file_store *, uint32_t block);
/* Removes the marker. One that stays costs the next start a copy. */
void doubt_clear(struct file_store *, uint32_t block);
/* The fsync has returned rc: removes the marker, or makes sure that it exists. */
void doubt_synced(struct file_store *, uint32_t block, int rc);
/* Syncs a block's file that the caller has opened, under a marker. Returns 0 or -errno. */
int doubt_sync_file(struct file_store *, uint32_t block, struct disk_file *);

#endif
