/* fence.h: keeps a server from using a directory that was deleted, unmounted or replaced while it runs.
 *
 * Open files of such a directory still accept writes and fsyncs, and its paths may lead to another volume. A
 * fence knows one file of the directory, its *sentinel*. While that is gone, a budgeted disk (descriptors.h)
 * fails with ESTALE for all paths below the directory and for all lasting files. The disk checks before it
 * changes a name.
 *
 * Any thread, except for fence_set. Each function accepts NULL, which is no fence. */
#ifndef BASE_FENCE_H
#define BASE_FENCE_H

#include "base/disk.h"

#include <stdatomic.h>

struct fence {
    struct disk *disk; /* The underlying disk, whose calls do not pass through this fence. */
    /* The length of the directory's path, which is a prefix of `sentinel`. 0 means that nothing is
     * watched. */
    _Atomic size_t dir_len;
    /* The path of the file whose presence shows that the directory is still the same. */
    char sentinel[DISK_PATH_MAX];
    uint64_t inode;
    /* The last check found the sentinel file missing or replaced. */
    atomic_bool closed;
};

/* Returns the fence of a budgeted disk, or NULL for any other. */
struct fence *disk_fence(struct disk *);
/* Watches `dir`, or nothing for NULL. No other thread may be using that directory. */
void fence_set(struct fence *, const char *dir, const char *sentinel, uint64_t inode);
/* Looks for the sentinel with one stat. Returns 0 or -ESTALE. If the disk cannot tell, the last result
 * stands. */
int fence_check(struct fence *);
/* Returns whether the last check has failed. It does not block. */
bool fence_is_closed(const struct fence *);
/* Returns whether the path lies in the directory and the fence is closed, after a new check if `check` is
 * set. */
bool fence_blocks_path(struct fence *, const char *path, bool check);

#endif
