/* sim_file_system.h: syncs a whole simulated disk (base/file_system.h).
 *
 * The call counts as a SIM_SYNC of the path SIM_ALL_FILES, so a rule can fail it, and it then syncs nothing.
 * As on Linux, it also reports an earlier failed fsync once. Single-threaded. */
#ifndef SIM_FILE_SYSTEM_H
#define SIM_FILE_SYSTEM_H

#include "base/file_system.h"

#define SIM_ALL_FILES "(all files)"

/* Returns NULL for a disk that is not a sim_disk. */
struct file_system *sim_file_system_open(struct disk *, const char *dir);

#endif
