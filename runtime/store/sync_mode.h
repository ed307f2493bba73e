/* sync_mode.h: what a store's durable watermark means. Only the store's owner calls this. */
#ifndef STORE_SYNC_MODE_H
#define STORE_SYNC_MODE_H

#include "store/store.h"

/* Returns false for a file store with a sync interval, where a power cut may undo changes below the
 * watermark. */
bool store_syncs_each_commit(struct store *);

#endif
