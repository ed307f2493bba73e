/* time_text.h: writes times as RFC 3339, the way Go's JSON does (no zeros at the end of the fraction), and as
 * HTTP dates. Each function returns a text that lies in `buf` and is followed by a NUL. Any thread. */
#ifndef BASE_TIME_TEXT_H
#define BASE_TIME_TEXT_H

#include <midge/slice.h>
#include <time.h>

enum { TIME_TEXT_MAX = 40 };

/* Writes `ns` of the Unix epoch in UTC. */
slice time_text(int64_t ns, char buf[TIME_TEXT_MAX]);
/* Like time_text, but INT64_MIN means "no time" and gives Go's zero time, 0001-01-01T00:00:00Z. */
slice time_text_optional(int64_t ns, char buf[TIME_TEXT_MAX]);
/* Like time_text, in the zone of the process. */
slice time_text_local(int64_t ns, char buf[TIME_TEXT_MAX]);
/* Writes a calendar time in the zone tm->tm_gmtoff, with 0 to 999999999 `nanos`. The text is empty if the
 * year is negative or has more than eight digits. */
slice time_text_tm(const struct tm *tm, int32_t nanos, char buf[TIME_TEXT_MAX]);

/* Writes `ns` of the Unix epoch as the value of an HTTP Date header. */
slice time_text_http(int64_t ns, char buf[TIME_TEXT_MAX]);

#endif
