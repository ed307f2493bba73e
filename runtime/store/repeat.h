/* repeat.h: the store calls with which a stream finishes a removal that a failure has interrupted.
 *
 * For memory and file stores. Owner thread: the store's. */
#ifndef STORE_REPEAT_H
#define STORE_REPEAT_H

#include "store/store.h"

/* Reloads a failed store, as its next write would, and returns the error that such a write would get. */
enum store_rc store_reload_if_failed(struct store *);
/* Overwrites a message's bytes on disk after store_remove has succeeded. The overwrite is complete once the
 * durable watermark has passed it. */
enum store_rc store_overwrite_removed_message(struct store *, uint64_t seq);

#endif
