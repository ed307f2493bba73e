/* shared_sync.h: lets one sync of a whole file system stand in for the fsyncs of many files.
 *
 * A writer takes a *ticket* after its write. A caller with many files to fsync first calls
 * shared_sync_perform_if_faster, and then skips the files for which shared_sync_has_made_path_durable returns
 * true. It fsyncs the others, such as those behind a symlink to another file system. Any failed sync disables
 * shared syncs, because only an fsync shows which file has lost writes.
 *
 * Shared syncs work only on a disk from descriptors_new, which also uses them for its own deferred fsyncs.
 * Any thread.
 *
 * Tests: test_descriptors, test_large_stop */
#ifndef BASE_SHARED_SYNC_H
#define BASE_SHARED_SYNC_H

#include "base/file_system.h"

/* A shared sync also waits for unrelated writes, so it must replace at least this many fsyncs. */
enum { SHARED_SYNC_MIN = 256 };

/* Sets the function that opens a file system for shared syncs. Call it before other threads use the disk. */
void shared_sync_with(struct disk *, file_system_open_fn);
/* Enables shared syncs for the file system that contains `dir`, or disables them if `dir` is NULL. No other
 * thread may be syncing a file of the disk. */
void shared_sync_set_directory(struct disk *, const char *dir);

/* Returns a ticket that stands for all writes completed so far. It is never 0. */
uint64_t shared_sync_take_ticket(struct disk *);
/* [a thread that may wait] Syncs the file system, if that is quicker than `fsyncs` single fsyncs. */
void shared_sync_perform_if_faster(struct disk *, size_t fsyncs);
/* Returns true if a shared sync has begun after the ticket was taken, and has succeeded. */
bool shared_sync_has_succeeded_since(struct disk *, uint64_t ticket);
/* Like shared_sync_has_succeeded_since, but also checks with a stat that `path` is in that file system. */
bool shared_sync_has_made_path_durable(struct disk *, uint64_t ticket, const char *path);

#endif
