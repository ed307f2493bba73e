/* store_place.h: chooses the directory under which JetStream keeps its store.
 *
 * Without `store_dir`, a store may be in a *lasting* directory, which is $XDG_STATE_HOME/midge or
 * ~/.local/state/midge, or in the *temporary* one that the Go server chooses. The first row that applies
 * decides:
 *
 *   two or more have a store                              the start fails
 *   one has a store                                       that one
 *   TMPDIR is set for this process, or in a container     the temporary one, where users mount their volumes
 *   a lasting one is writable                             that one
 *   otherwise                                             the temporary one
 *
 * The control thread calls the function, which reads the environment and waits for the disk. */
#ifndef SERVER_STORE_PLACE_H
#define SERVER_STORE_PLACE_H

#include "base/disk.h"
#include "base/log.h"
#include "server/config/options.h"

/* Returns the directory, which points into the options or `room`. Returns NULL with a message in `err` if two
 * stores exist, or if a new store would be created on a volume that is in fstab but not mounted. */
const char *store_place_choose_directory(const struct opt_jetstream *, struct disk *, struct log *,
                                         char room[DISK_PATH_MAX], char *err, size_t size);

#endif
