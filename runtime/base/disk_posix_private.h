/* disk_posix_private.h: what file_system_posix.c needs of disk_posix.c. Any thread. */
#ifndef BASE_DISK_POSIX_PRIVATE_H
#define BASE_DISK_POSIX_PRIVATE_H

#include "base/disk.h"

/* Returns the descriptor of a file of disk_posix. The file keeps owning it. */
int disk_posix_descriptor(struct disk_file *);

#endif
