/* mounts.h: finds out whether a directory lies on a volume that should be mounted, and is not.
 *
 * The file system table is /etc/fstab, or the file that LIBMOUNT_FSTAB names, as for mount(8). The function
 * blocks, and any thread that may block can call it. */
#ifndef BASE_MOUNTS_H
#define BASE_MOUNTS_H

#include "base/disk.h"

/* Returns true and sets `point` if the table has a mount point at or above `dir`, on which nothing is
 * mounted. `dir` need not exist. Returns false if the disk has no such table, as a simulated one, and after
 * any error. */
bool mounts_find_missing(struct disk *, const char *dir, char point[DISK_PATH_MAX]);

#endif
