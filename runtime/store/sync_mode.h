/* sync_mode.h: what a store's durable watermark means. Only the store's owner calls this. */
#ifndef STORE_SYNC_MODE_H
#define STORE_SYNC_MODE_H

#include "store/store.h"

/* Returns false for a file store with a sync interval, where a power cut may undo changes below the
 * watermark. */
bool store_syncs_each_commit(struct store *);
/* Starts making the changes so far survive a power cut, also with a sync interval. Returns their mark. A
 * failure is reported by hooks.progress. */
uint64_t store_sync_later(struct store *);
/* Returns true if the sync that store_sync_later began for this mark has completed. A hook is called when the
 * result changes. */
bool store_is_synced(struct store *, uint64_t mark);
/* Returns false while a failed write keeps any sync from ending. */
bool store_can_sync(struct store *);

#endif
