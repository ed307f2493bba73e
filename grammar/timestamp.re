/* timestamp.re: RFC 3339 times, and times of day. */
#include "base/timestamp.h"

#include <time.h>

/*!include:re2c "whole_text.inc" */

/*!re2c
two       = digit{2};
month     = "0" [1-9] | "1" [0-2];
below_24  = [01] digit | "2" [0-3];
below_60  = [0-5] digit;
*/

static struct tm calendar(const struct cursor *in, size_t y, size_t mo, size_t d, size_t h, size_t mi, size_t s)
{
    return (struct tm){.tm_year = (int)number_at(in, y) - 1900, .tm_mon = (int)number_at(in, mo) - 1,
                       .tm_mday = (int)number_at(in, d), .tm_hour = (int)number_at(in, h),
                       .tm_min = (int)number_at(in, mi), .tm_sec = (int)number_at(in, s)};
}

/* Digits after the ninth do not count. */
static int32_t nanos_of(slice fraction)
{
    int32_t nanos = 0;
    for (size_t i = 0; i < 9; i++)
        nanos = nanos * 10 + (i < fraction.len ? fraction.ptr[i] - '0' : 0);
    return nanos;
}

static bool day_exists(const struct tm *tm)
{
    static const uint8_t days[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    int year = tm->tm_year + 1900;
    bool leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    return tm->tm_mday >= 1 && tm->tm_mday <= days[tm->tm_mon] + (tm->tm_mon == 1 && leap);
}

static bool expected(const struct cursor *in, const char *part, struct timestamp_error *error)
{
    *error = (struct timestamp_error){.expected = part, .rest = slice_from(in->text, in->at)};
    return false;
}

static bool out_of_range(const char *field, struct timestamp_error *error)
{
    *error = (struct timestamp_error){.range = field};
    return false;
}

/* The first rule is the valid time. The others match its beginnings, so the longest match names the first fault. */
bool timestamp_read(slice text, struct timestamp *out, struct timestamp_error *error)
{
    struct cursor in = {.text = text};
    size_t mo, d, h, mi, s, fraction, z;
    /*!stags:re2c format = "size_t @@ = UNSET;"; */
    /*!local:re2c
    to_year   = digit{4};
    to_month  = to_year "-" @mo month;
    to_day    = to_month "-" @d two;
    to_hour   = to_day "T" @h (digit | below_24);
    to_minute = to_hour ":" @mi below_60;
    to_second = to_minute ":" @s below_60 ([.,] @fraction digit+)?;
    zone_hour = [+-] (below_24 | "24");
    zone      = "Z" | zone_hour ":" (below_60 | "60");

    to_second @z zone end       { goto valid; }
    to_year                     { return expected(&in, "-", error); }
    to_year "-"                 { return expected(&in, "01", error); }
    to_month                    { return expected(&in, "-", error); }
    to_month "-"                { return expected(&in, "02", error); }
    to_day                      { return expected(&in, "T", error); }
    to_day "T"                  { return expected(&in, "15", error); }
    to_hour                     { return expected(&in, ":", error); }
    to_hour ":"                 { return expected(&in, "04", error); }
    to_minute                   { return expected(&in, ":", error); }
    to_minute ":"               { return expected(&in, "05", error); }
    to_second                   { return expected(&in, "Z07:00", error); }
    to_second zone              { return expected(&in, NULL, error); }
    to_year "-" two             { return out_of_range("month", error); }
    to_day "T" two              { return out_of_range("hour", error); }
    to_hour ":" two             { return out_of_range("minute", error); }
    to_minute ":" two           { return out_of_range("second", error); }
    to_second zone_hour ":" two { return out_of_range("time zone offset minute", error); }
    to_second [+-] two ":" two  { return out_of_range("time zone offset hour", error); }
    *                           { in.at = 0; return expected(&in, "2006", error); }
    */
valid:;
    struct tm tm = calendar(&in, 0, mo, d, h, mi, s);
    if (!day_exists(&tm))
        return out_of_range("day", error);
    int64_t zone = (number_at(&in, z + 1) * 60 + number_at(&in, z + 4)) * (text.ptr[z] == '-' ? -1 : 1);
    *out = (struct timestamp){timegm(&tm) - zone * 60, nanos_of(between(&in, fraction, z)), (int32_t)zone};
    return true;
}

bool timestamp_read_typed(slice text, struct timestamp *out)
{
    struct cursor in = {.text = text};
    size_t y, mo, d, h, mi, s, fraction, z;
    /*!stags:re2c format = "size_t @@ = UNSET;"; */
    /*!local:re2c
    day  = "0"? [1-9] | [12] digit | "3" [01];
    date = space* @y digit{1,4} "-" space* @mo ([1-9] | month) "-" space* @d day;
    time = space* @h (digit | below_24) ":" space* @mi (digit | below_60) ":" space* @s (digit | below_60 | "6" [01]);

    date "T" time ("." @fraction digit*)? @z "Z" end { goto valid; }
    *                                                { return false; }
    */
valid:;
    struct tm tm = calendar(&in, y, mo, d, h, mi, s);
    *out = (struct timestamp){timegm(&tm), nanos_of(between(&in, fraction, z)), 0};
    return true;
}

bool timestamp_read_time_of_day(slice text, int *out)
{
    struct cursor in = {.text = text};
    size_t minute, second;
    /*!stags:re2c format = "size_t @@ = UNSET;"; */
    /*!local:re2c
    (digit | below_24) ":" @minute below_60 ":" @second below_60 ([.,] digit+)? end { goto valid; }
    *                                                                               { return false; }
    */
valid:
    *out = (int)(number_at(&in, 0) * 3600 + number_at(&in, minute) * 60 + number_at(&in, second));
    return true;
}
