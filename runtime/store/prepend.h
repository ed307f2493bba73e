/* prepend.h: puts messages back in front of a file store's first one, when a stream leaves its tier.
 *
 * Only for file stores. Owner thread: the store's. */
#ifndef STORE_PREPEND_H
#define STORE_PREPEND_H

#include "store/store.h"

/* Two messages of one call should not be further apart, because each sequence between them costs a bit. */
#define STORE_PREPEND_GAP 65536u

/* Gives the following blocks high numbers, so that store_prepend finds free ones below them. */
void store_reserve_front(struct store *);
/* Stores ascending messages of a few MiB that lie below the first sequence. It blocks until they are durable.
 */
enum store_rc store_prepend(struct store *, const struct store_msg *, size_t count);

#endif
