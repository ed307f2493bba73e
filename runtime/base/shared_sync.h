/* shared_sync.h: lets one sync of a whole file system stand in for the fsyncs of many files.
 *
 * A writer takes a *ticket* after its write. A caller with many fsyncs offers them to shared_sync_run, and
 * then leaves out those for which shared_sync_covers returns true. All others are done as usual, such as
 * those of a stream that is a link to another file system. After any failed sync nothing is shared any more,
 * because only the fsync of each file tells whose writes are lost.
 *
 * The state belongs to a budgeted disk (descriptors.h), whose kept descriptors use it too. On any other disk
 * nothing is shared. Any thread.
 *
 * Tests: test_descriptors, test_large_stop */
#ifndef BASE_SHARED_SYNC_H
#define BASE_SHARED_SYNC_H

#include "base/file_system.h"

/* Fewer fsyncs than this are not worth waiting for the writes of other files. */
enum { SHARED_SYNC_MIN = 256 };

/* Sets the function that opens a file system of the inner disk. Call it before other threads use the disk. */
void shared_sync_with(struct disk *, file_system_open_fn);
/* Shares the syncs of that directory's file system from now on, or none if `dir` is NULL. No other thread may
 * be syncing a file of the disk. */
void shared_sync_set_directory(struct disk *, const char *dir);

/* Returns the ticket of all writes so far. It is never 0. */
uint64_t shared_sync_ticket(struct disk *);
/* [a thread that may wait] Syncs the file system, if that is quicker than `fsyncs` single fsyncs. */
void shared_sync_run(struct disk *, size_t fsyncs);
/* Returns true if a shared sync has begun after the ticket was taken, and has succeeded. */
bool shared_sync_has_succeeded_since(struct disk *, uint64_t ticket);
/* Returns true if a shared sync since the ticket covers the path, at the cost of a stat. */
bool shared_sync_covers(struct disk *, uint64_t ticket, const char *path);

#endif
