/* prepend.h: puts messages back in front of a file store's first one, when a stream leaves its tier.
 *
 * Only for file stores. Owner thread: the store's. */
#ifndef STORE_PREPEND_H
#define STORE_PREPEND_H

#include "store/store.h"

/* Two messages of one store_prepend call should be at most this many sequences apart, because each sequence
 * between them costs a bit. */
#define STORE_PREPEND_GAP 65536u

/* Gives future blocks high numbers, so that store_prepend finds free numbers below them. */
void store_reserve_front(struct store *);
/* Stores a few MiB of messages, in ascending order, whose sequences lie below the store's first. It blocks
 * until they are durable. */
enum store_rc store_prepend(struct store *, const struct store_msg *, size_t count);

#endif
