/* absence.h: tells whether a reply "not found" depends on changes that are not durable yet.
 *
 * For memory and file stores. Owner thread: the store's. */
#ifndef STORE_ABSENCE_H
#define STORE_ABSENCE_H

#include "store/store.h"

/* Call it when the store has no match of the filter in first..last. Returns true if no crash can bring one
 * back, because no removal of such a message is still to become durable. It conservatively returns false
 * after the removal of a whole block, and may do so while hundreds of removals wait for the disk. */
bool store_absence_is_durable(struct store *, struct store_filter, uint64_t first, uint64_t last);

#endif
