/* storage_hold.h: the directories whose edits a start could not repeat.
 *
 * If the owner, mode or mount of its files forbids the replay of a stream or Raft group, the storage *holds*
 * that directory and opens without it. It keeps the directory's edits in the file storage_options.holds, and
 * the next start repeats them as if the journal had them. The journal keeps the claims, as for any store that
 * is not opened.
 *
 * The edits only fit the files as they are. So a held directory must not be opened, changed, moved or deleted
 * until the next start, even if the cause has gone. The storage refuses edits and storage_settle_edits there,
 * and stores and Raft logs refuse to open.
 *
 * The holds are constant after storage_open, and valid until storage_close. Any thread may call the
 * functions. The storage may be NULL, and then has no holds. */
#ifndef STORE_STORAGE_HOLD_H
#define STORE_STORAGE_HOLD_H

#include "store/storage.h"

struct storage_hold {
    /* The directory as the journal names it, relative to the journal's own directory. It is
     * NUL-terminated. */
    slice dir;
    int error; /* -errno */
    /* Only the directory's removal is left to replay. In this case it can also be a consumer's directory. */
    bool is_deleted;
};

/* Returns the hold with that index, or NULL after the last. */
const struct storage_hold *storage_hold_at(const struct storage *, size_t i);
/* Returns the hold of the path or of a directory above it, or NULL. */
const struct storage_hold *storage_hold_of(const struct storage *, const char *path);
/* Returns 0 if the path may be opened, changed, moved and deleted, or else the error of the hold that forbids
 * it. That can also be a hold below the path, unless its directory is deleted. */
int storage_hold_error(const struct storage *, const char *path);

#endif
