/* fs_private.h: opens, maintains and closes a file store. This header includes those of all its parts.
 *
 *   file_store.c       opens and closes the store
 *   maintain.c         background work
 *   destroy.c          deletes all files
 *   scrub.c            checks blocks in the background
 *   tail.c             the last message after a start
 *
 * docs/internals/file-store.md has the terms, the order of the parts and the invariants.
 * Tests: tests/unit/store/ and tests/simulations/store/.
 *
 * Owner thread: the store's, unless a comment names another. */
#ifndef STORE_FILE_FS_PRIVATE_H
#define STORE_FILE_FS_PRIVATE_H

#include "store/file/recovery/recovery.h"

/* ---- file_store.c ---- */

void fs_free(struct file_store *); /* the files stay */
/* The two halves of fs_free. Jobs that are out may outlive the first. Any thread may call the second. */
void fs_free_state(struct file_store *);
void fs_free_shell(struct file_store *);

/* ---- maintain.c ---- */

enum store_rc fs_maintain(struct store *, int64_t now);

/* ---- destroy.c ---- */

enum store_rc fs_destroy(struct store *, size_t budget, struct store_cursor *);

/* ---- scrub.c ---- */

/* The store is being freed: the result of a running check is dropped. */
void fs_scrub_forget(struct file_store *);

#endif
