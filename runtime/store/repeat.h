/* repeat.h: lets a stream repeat a removal that a failure has interrupted.
 *
 * For memory and file stores. Owner thread: the store's. */
#ifndef STORE_REPEAT_H
#define STORE_REPEAT_H

#include "store/store.h"

/* Reloads a store that has failed, as its next change would. Returns the error that such a change would get.
 */
enum store_rc store_recover_now(struct store *);
/* Overwrites what the files still have of a removed message. That is complete, as an erase is, when the
 * durable watermark has passed it. Follows a store_remove that has succeeded. */
enum store_rc store_overwrite_removed_message(struct store *, uint64_t seq);

#endif
