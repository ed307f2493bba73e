/* files.h: whole files of the store: read, and replaced so that a crash leaves the old or the new.
 *
 * Paths have at most DISK_PATH_MAX bytes with their NUL. All calls block; any thread. */
#ifndef STORE_FILES_H
#define STORE_FILES_H

#include "base/disk.h"
#include "store/format/bytes.h"
#include "store/store.h"

/* dir/name; false when it is too long. */
bool files_path(char out[DISK_PATH_MAX], const char *dir, const char *name);
/* The disk (or the memory) is in trouble: what lies there is not known, as opposed to being wrong. */
static inline bool files_trouble(enum store_rc rc)
{
    return store_rc_is_io(rc) || rc == STORE_NO_MEMORY;
}
/* Returns true if a write failed for lack of space: a full disk, a quota or the file size limit. */
bool files_full(enum store_rc rc);
enum store_rc files_rc(int disk_rc); /* -errno -> store_rc */
int files_errno(enum store_rc rc);   /* ... and back, for callers who speak errno */
/* Returns the log's text for the result of a file operation, where STORE_NOT_FOUND means a missing file. */
const char *files_rc_text(enum store_rc);

/* Returns true if a read has failed for lack of memory, descriptors or cached data, and may succeed later. */
bool store_error_is_transient(enum store_rc);

/* STORE_NOT_FOUND when absent, STORE_CORRUPT when larger than max. Appends to `out`, which the caller frees
 * in any case. */
enum store_rc files_read(struct disk *, const char *path, uint64_t max, struct byte_buf *out);
/* Write path.tmp, sync it, rename it over path, and sync the folder when `sync_dir` is given. */
enum store_rc files_write(struct disk *, const char *path, slice bytes, const char *sync_dir);
/* The same without any sync. The process may be killed at any moment; a power cut may leave an empty or a
 * torn file, where the file system does not write what is renamed over another first (ext4 and btrfs do). */
enum store_rc files_replace(struct disk *, const char *path, slice bytes);
/* Write and sync exactly this file. */
enum store_rc files_write_plain(struct disk *, const char *path, slice bytes);
/* Put a copy of the file's first `size` bytes (or of all, when it has less) in its place, for good: a new
 * file, synced, renamed over it, and the folder synced. This is what helps after a sync that has failed. The
 * system may go on showing bytes that it will never write, and to write them again in place does not help:
 * ext4 can leave such a range "unwritten", so that the next sync succeeds and the next mount reads zeros.
 * Whoever has the old file open must open it again. STORE_NOT_FOUND when absent. */
enum store_rc files_renew(struct disk *, const char *path, uint64_t size, const char *dir);
/* The same for a whole file at a start, where no fsync is known to have failed. On a disk without room for
 * the copy, it fsyncs the file and the directory instead. */
enum store_rc files_renew_or_sync(struct disk *, const char *path, const char *dir);

/* Replace several files of a folder as one: each is written as NAME+suffix first; once the last of them is
 * there, the replacement has happened, even when moving them then fails and is told. files_finish_set (which
 * the next files_replace_set does first) completes one that a crash cut short, and drops one
 * that had not happened. At most 4 files. */
struct files_entry {
    const char *name;
    slice bytes;
};
enum store_rc files_replace_set(struct disk *, const char *dir, const char *suffix,
                                const struct files_entry *, size_t count);
enum store_rc files_finish_set(struct disk *, const char *dir, const char *suffix, const char *const *names,
                               size_t count);

/* The first files of a folder in which nothing counts before the last of them is there. For good, but for the
 * name of the folder itself. */
enum store_rc files_create_set(struct disk *, const char *dir, const struct files_entry *, size_t count);

/* Removes a directory tree of at most 8 levels. A symbolic link is removed, not followed. A missing directory
 * is no error. */
enum store_rc files_remove_tree(struct disk *, const char *dir);
/* Sync the names in a folder and in those below it, at most 8 deep. */
enum store_rc files_sync_tree(struct disk *, const char *dir);
/* Make the folder when it is missing, its parents too, each name durable before the next is made. `fresh`: of
 * the last few that are there the names are synced, too, as a process that was killed may have made them a
 * moment ago. (So a document that is written into the folder afterwards tells that its name is durable.) */
enum store_rc files_make_dirs(struct disk *, const char *dir, bool fresh);

/* Make the folder in one whose name is durable, and its own name so. It may be there. */
enum store_rc files_make_dir(struct disk *, const char *dir);

/* Names in a folder; free with files_free_list. STORE_NOT_FOUND when the folder is absent. */
struct files_list {
    char **names;
    bool *is_dir;
    size_t count;
    size_t cap;
};
enum store_rc files_list_dir(struct disk *, const char *dir, struct files_list *);
void files_free_list(struct files_list *);
/* The type of a local list that is freed at the end of its scope. */
#define SCOPED_FILES [[gnu::cleanup(files_free_list)]] struct files_list

#endif
