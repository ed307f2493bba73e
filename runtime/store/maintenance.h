/* maintenance.h: tells when a store needs store_maintain. For all kinds of store. Owner thread: the store's.
 */
#ifndef STORE_MAINTENANCE_H
#define STORE_MAINTENANCE_H

#include "store/store.h"

/* Call this after store_maintain. Returns the time of the store's next deadline, such as the end of its sync
 * interval, or STORE_TIME_NONE. Returns `now` while work without a deadline is left. The result holds until
 * the store changes. It does not foresee what a read or the storage's own fsync finds. */
int64_t store_maintenance_due(struct store *, int64_t now);

#endif
