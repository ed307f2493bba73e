/* copies.h: the check at a start whether a store's streams belong to its tier identity (copies.c). */
#ifndef TIER_COPIES_H
#define TIER_COPIES_H

#include "tier/service.h"

/* [control thread] Call this before the service gets its first bucket; later calls do nothing. `root` is the
 * directory of the accounts, and `stamp_dir` names its subdirectory for midge's own files. It blocks on the
 * disk. After a failure the service deletes nothing until it has repeated the check. */
void tier_service_check_origin(struct tier_service *, const char *root, const char *stamp_dir);

#endif
