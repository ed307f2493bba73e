/* dispose.h: frees the memory of a deleted store in a job, because millions of frees would hold up its shard.
 *
 * Both functions run on the store's thread. What is small is freed at once, and so is everything if `loop` is
 * NULL or takes no more jobs. */
#ifndef STORE_DISPOSE_H
#define STORE_DISPOSE_H

#include "store/store.h"

struct env_loop;

/* The index may be NULL. */
void subject_index_dispose(struct subject_index *, struct env_loop *loop);
/* Deletes a store of any kind without waiting for the disk, as store_destroy_later does. */
enum store_rc store_dispose(struct store *, struct env_loop *loop);

#endif
