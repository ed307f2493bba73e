/* maintenance.h: computes when a store of any kind needs store_maintain. Owner thread: the store's. */
#ifndef STORE_MAINTENANCE_H
#define STORE_MAINTENANCE_H

#include "store/store.h"

/* Call this after store_maintain. Returns the store's next deadline, such as the end of its sync interval, or
 * STORE_TIME_NONE. Returns `now` if work is left. The result is valid until the store changes, or until a
 * read or a background fsync finds an error. */
int64_t store_maintenance_due(struct store *, int64_t now);

#endif
