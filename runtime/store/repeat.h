/* repeat.h: lets a stream repeat a removal that a failure has interrupted.
 *
 * For memory and file stores. Owner thread: the store's. */
#ifndef STORE_REPEAT_H
#define STORE_REPEAT_H

#include "store/store.h"

/* Reloads a failed store, as its next change would, and returns the error that such a change would get. */
enum store_rc store_recover_now(struct store *);
/* Call this after a successful store_remove. The overwrite is complete when the durable watermark has passed
 * it. */
enum store_rc store_overwrite_removed_message(struct store *, uint64_t seq);

#endif
