/* absence.h: tells whether a reply "not found" depends on changes that are not durable yet.
 *
 * For memory and file stores. Owner thread: the store's. */
#ifndef STORE_ABSENCE_H
#define STORE_ABSENCE_H

#include "store/store.h"

/* The store has no message on the subject. Returns true if no crash can bring one back, because no removal
 * that left the subject empty is still to become durable. It may return false without need, and always does
 * for a wildcard while any change is not durable. Costs one hash. */
bool store_absence_is_durable(struct store *, slice subject);

#endif
