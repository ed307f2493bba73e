/* zone_cache.h: the time zones that one thread has asked for.
 *
 * Each zone's file is read when it is first named, and again at most once a minute, so that an update of the
 * zone database needs no restart. Only names that exist are kept, which bounds the table. A zeroed table is
 * empty. */
#ifndef BASE_ZONE_CACHE_H
#define BASE_ZONE_CACHE_H

#include "base/names.h"

struct cached_zone;

/* Returns the zone, which is valid until the table is freed, or NULL as zone_load does. `now` is monotonic.
 */
struct cached_zone *zone_cache_find(struct names *, slice name, int64_t now);
/* As zone_offset, for a struct cached_zone. */
int32_t zone_cache_offset(void *zone, int64_t at);
void zone_cache_free(struct names *);

#endif
