/* timestamp.h: reads dates and times (grammar/timestamp.re). base/time_text.h writes them.
 *
 * The functions are pure, take linear time, and may be called on any thread. They set *out only if they
 * return true. */
#ifndef BASE_TIMESTAMP_H
#define BASE_TIMESTAMP_H

#include <midge/slice.h>

struct timestamp {
    int64_t seconds; /* of the Unix epoch; years 0 to 9999 */
    int32_t nanos;
    int32_t zone; /* minutes east of UTC */
};

/* The first fault of a text, in the terms of Go's time.Parse. If both names are NULL, `rest` follows a
 * complete time. */
struct timestamp_error {
    const char *expected; /* the part of Go's layout with which `rest` does not begin */
    const char *range;    /* the field that is out of range */
    slice rest;           /* points into the text */
};

/* Reads RFC 3339 as Go does: the hour may have one digit, and a comma may begin the fraction. */
bool timestamp_read(slice text, struct timestamp *out, struct timestamp_error *error);

/* Reads a time in UTC as a person types it. Leading zeros are optional, and a day or second past the end of
 * its month or minute carries over. */
bool timestamp_read_typed(slice text, struct timestamp *out);

/* Reads "HH:MM:SS" as the seconds since midnight. As in Go, the hour may have one digit, and a fraction may
 * follow, which does not count. */
bool timestamp_read_time_of_day(slice text, int *out);

#endif
