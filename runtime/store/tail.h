/* tail.h: lets a stream examine the end of its store after a crash or a failed write, before any other
 * operation can reach the store.
 *
 * For memory and file stores. Owner thread: the store's. */
#ifndef STORE_TAIL_H
#define STORE_TAIL_H

#include "store/store.h"

/* Returns true if a file store without peers was rebuilt from its blocks, as after a crash. */
bool store_was_rebuilt(struct store *);
/* Returns false while a file store cannot read its files after a failed write. Its state is meaningless then.
 */
bool store_is_loaded(struct store *);
/* Returns the error that reads get while a store lacks some of its blocks after a failed write, or STORE_OK.
 * Check it before you hand out or act on store_state, which cannot fail. */
enum store_rc store_read_error(struct store *);
/* Tries now to load a store that is not loaded. store_is_loaded has the result, and the log has the cause of
 * a failure. */
void store_load_again(struct store *);
/* While `is_unfinished` returns true for its last sequence, a file store's reloads and maintenance evict
 * nothing by count or size. The owner is about to truncate or complete that write, which must not displace
 * older messages. The function must not call the store. */
void store_watch_tail(struct store *, bool (*is_unfinished)(void *ctx, uint64_t last), void *ctx);
/* Carries out the evictions that store_watch_tail has deferred. Maintenance repeats them after a failure. */
void store_finish_tail(struct store *);
/* Loads a message as store_load does, but blocks on the disk and never returns
 * STORE_AGAIN. That reads one window after a rebuild, and otherwise at most one block. */
enum store_rc store_load_now(struct store *, uint64_t seq, struct store_msg *);
/* Rolls back all changes of a file store that are not durable, as a write that fails with `rc` does. It waits
 * for the disk, and calls hooks.progress. */
void store_undo(struct store *, enum store_rc rc);

#endif
