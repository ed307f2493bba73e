/* descriptors.h: one budget of descriptors for the files that a server keeps open.
 *
 * A *budgeted disk* passes all calls on to another disk. A *lasting* file, such as a stream's last block or a
 * Raft log, has a descriptor only while it is in use: the disk closes the least recently used ones beyond the
 * budget, and those that are idle. The next call opens the file again. When a call fails with EMFILE, the
 * budget falls to half of what is held, for a minute.
 *
 * A lasting file follows the renames and unlinks of its disk. If it has lost both its name and its
 * descriptor, writes are discarded, reads fail with ESTALE, and an fsync makes the loss of the name durable.
 *
 * Linux forgets a failed writeback when it evicts the inode. So the descriptor of a written file is *kept*,
 * also after its owner has closed it, until an fsync of a lasting file with that path has covered the writes.
 * A background thread syncs and closes the oldest kept descriptors beyond a quarter of the budget, and those
 * that are five minutes old. The next fsync of that path reports its error. Beyond the whole budget, a writer
 * syncs some itself, unless it is a loop (blocking.h).
 *
 * Any thread. Any call on a lasting file may also fail as disk_open does.
 *
 * Tests: test_descriptors */
#ifndef BASE_DESCRIPTORS_H
#define BASE_DESCRIPTORS_H

#include "base/disk.h"

/* A flag of disk_open_lasting: nothing relies on the file's writes, so its descriptor is not kept. */
enum { DISK_DISPOSABLE = 1 << 8 };

/* Wraps `inner`, which must outlive the result, in a disk with a budget of `budget` file descriptors. */
struct disk *descriptors_new(struct disk *inner, size_t budget);
/* Sets the function with which a call may sleep for up to a second until a descriptor is free, and lets a
 * call wait for the fsync of a kept descriptor. Call it before other threads use the disk. */
void descriptors_wait_with(struct disk *, void (*pause)(unsigned ms));
/* All files must be closed. NULL is allowed. */
void descriptors_free(struct disk *);

/* The following accept any disk, and do nothing special for one without a budget. */

/* Opens a lasting file as disk_open does. It cannot be locked, and DISK_DIRECT is not allowed. */
int disk_open_lasting(struct disk *, const char *path, int flags, struct disk_file **out);
/* Keeps the file's descriptor open until descriptors_unpin. Returns 0, or -errno if it is not pinned. */
int descriptors_pin(struct disk_file *);
void descriptors_unpin(struct disk_file *);
/* Closes the descriptors that no call has used for some seconds. Call it once a second. */
void descriptors_close_idle(struct disk *);
/* Lowers the budget to `most` for a minute, and closes the descriptors beyond it. */
void descriptors_give_way(struct disk *, size_t most);
/* Registers `wake`, which is called under the disk's lock, on any thread, when descriptors_sync_next has
 * work. NULL unregisters it. */
void descriptors_sync_with(struct disk *, void (*wake)(void *ctx), void *ctx);
/* Lets a writer that is beyond the budget sync up to `most` kept descriptors at once, each on its own thread.
 * With 0 the limit is PARALLEL_MAX (parallel.h). Without this call the disk starts no threads. */
void descriptors_overlap_syncs(struct disk *, size_t most);
/* [background thread] Syncs and closes one kept descriptor. Returns false if none is due. */
bool descriptors_sync_next(struct disk *);
/* Return the number of descriptors that lasting files have open for I/O, and the number kept until an
 * fsync. */
size_t descriptors_held(struct disk *);
size_t descriptors_kept(struct disk *);
bool descriptors_are_mostly_free(struct disk *);
/* Returns how many descriptors the disk may hold now, or SIZE_MAX if it has no limit. */
size_t descriptors_budget(struct disk *);
/* Returns the underlying disk. */
struct disk *descriptors_inner(struct disk *);

#endif
