/* table_bulk.h: fills or empties a large table (table.h) in one call, without the cache miss that a resize or
 * a sweep has for each item. The caller provides any locking. Neither call fails. */
#ifndef BASE_TABLE_BULK_H
#define BASE_TABLE_BULK_H

#include "base/table.h"

/* Adds `count` items, which are chained by `next` and have their `hash`. */
void table_add_all(struct table *, struct table_link *chain, size_t count);
/* Empties the table without touching its items. */
void table_forget_all(struct table *);

#endif
