/* zone.h: time zones from the system's zone database (tzfile(5), RFC 8536).
 *
 * A zone is a table of past transitions, and a POSIX TZ rule for all times after the last one. Compact zone
 * files have only that rule for the present. Leap seconds are ignored.
 *
 * Any thread; a zone never changes after it is created. zone_load reads a file and may block.
 *
 * Tests: test_zone */
#ifndef BASE_ZONE_H
#define BASE_ZONE_H

#include <midge/slice.h>

struct zone;

/* Loads a zone by its IANA name from the directory in $ZONEINFO or from the system's usual ones. "UTC" needs
 * no file; "Local" and the empty name mean the machine's own zone. Returns NULL when the name is unknown, or
 * the file is damaged or larger than 256 KiB. */
struct zone *zone_load(slice name);
/* Parses the bytes of a zone file of version 2 or later; they are not kept. Returns NULL as zone_load does.
 */
struct zone *zone_parse(slice file);
void zone_free(struct zone *); /* accepts NULL */

/* Returns the seconds that the zone's clocks are ahead of UTC at a Unix time. O(log transitions). */
int32_t zone_offset(const struct zone *, int64_t at);

#endif
