/* storage_edit.h: small files and names that change through the journal.
 *
 * An edit replaces a file, appends to one, or creates or removes a name (enum journal_kind). The edits of a
 * job take effect together or not at all, and cost the one fsync of their group:
 *
 *   1. The storage writes them to the journal. They are durable from here on.
 *   2. It changes the files, without an fsync, and completes the job.
 *   3. It fsyncs the files and their directories in the background, before it retires the journal segment.
 *
 * A start after a crash repeats step 2 from the journal. So a file is never replaced by content that is not
 * durable. A job that fails has changed no file, unless a rename or the write of a small file in place
 * failed; it may still take effect if the process crashes soon after.
 *
 * Two rules follow for all other code. Call storage_await_edits before reading a directory whose owner may
 * have a job in flight. Call storage_settle_edits before moving, deleting or rewriting edited files in any
 * other way, because a start would otherwise repeat the edits over that.
 *
 * A list of edits belongs to one thread. Errors are -errno. */
#ifndef STORE_STORAGE_EDIT_H
#define STORE_STORAGE_EDIT_H

#include "store/journal.h"
#include "store/storage.h"

#define STORAGE_PARENTS_MAX 3 /* The most parent directories that a JOURNAL_MKDIR may create. */

/* Zeroed memory is an empty list. */
struct storage_edits {
    struct journal_entry *items; /* each path is NUL-terminated, and shares its allocation with the bytes */
    size_t count;
    int error; /* The error of the first edit that could not be added, or 0. */
};

/* Adds an edit of dir/name, or of `dir` itself if `name` is NULL. Copies the arguments. A replacement
 * takes an earlier replacement of the same file off the list. */
void storage_edits_add(struct storage_edits *, enum journal_kind, const char *dir, const char *name,
                       uint64_t offset, slice bytes);
/* Appends the edits of `from`, and empties that list. Returns false and changes nothing on allocation
 * failure. */
bool storage_edits_move(struct storage_edits *to, struct storage_edits *from);
void storage_edits_free(struct storage_edits *);

/* Writes to a file without the journal and without an fsync. `flags` are those of disk_open. */
int storage_write_at(struct disk *, const char *path, int flags, uint64_t at, slice bytes);
/* Returns true if the directory has nothing that a stream or consumer of its name could read. */
bool storage_is_emptied(struct disk *, const char *dir);
/* Returns the path of the directory that contains `path`; it is empty for a path without a slash. */
slice storage_parent(slice path);

/* [owner of the port] Hands edits at or below `dir` to the storage, which reports a failure through
 * storage_options.warn. Empties the list. Returns only the errors of preparing the job. */
int storage_edit_later(struct storage_port *, const char *dir, struct storage_edits *);
/* Works like storage_edit_later for the replacement of one file. */
int storage_put_later(struct storage_port *, const char *path, slice bytes);

/* Returns how many streams the journal that a crash has left in `dir` is going to create, or 0 if it cannot
 * be read. Changes no file. */
size_t storage_count_new_stores(struct disk *, const char *dir);

struct storage *storage_of(const struct storage_port *);
/* [any] Reports that a message was erased, of which the journal may have a copy. After a later storage_tick,
 * and at most every five seconds, the storage retires and unlinks all journal segments. */
void storage_note_erase(struct storage *);
/* [any] Starts deleting all current journal segments. Returns a ticket for storage_is_journal_drop_done.
 * Requests that arrive during a deletion share the next one. */
uint64_t storage_drop_journal_segments(struct storage *);
/* [any] Returns whether the ticket's journal segments are deleted (true for 0). Failures are retried. */
bool storage_is_journal_drop_done(struct storage *, uint64_t ticket);
/* Runs the storage's periodic work. One thread calls it every second, with the monotonic time in ns. It also
 * has the segments removed when they are much larger than the present load needs. */
void storage_tick(struct storage *, int64_t now);
/* [any thread] Waits until no job has edits left to apply in that tree or in a directory above it. */
void storage_await_edits(struct storage *, const char *path);
/* [any thread] Returns true if storage_await_edits would wait. */
bool storage_edits_pending(struct storage *, const char *path);
/* [any thread] Returns true if a start could repeat edits at or below the path. */
bool storage_has_edits(struct storage *, const char *path);
/* [owner of the port] Makes the edits at or below the path durable in their files, cancels them in the
 * journal, and waits for that. Costs nothing if there are none. */
int storage_settle_edits(struct storage_port *, const char *path);
/* [any thread] Returns true if a start could repeat a removal of that path. */
bool storage_has_removal(struct storage *, const char *path);
/* [any thread] Returns how many removals of directories have failed. Read it before submitting one. */
unsigned storage_removal_failures(struct storage *);
/* [any thread] Returns 0 if no removal has failed since storage_removal_failures returned `failures`, or else
 * the last error. Errors are not recorded per path, because that could itself fail, so a caller may get the
 * error of a concurrent removal. */
int storage_removal_error(struct storage *, unsigned failures);

#endif
