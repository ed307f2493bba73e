#include "base/time_text.h"

#include "base/duration.h"
#include "codec/sink.h"

/* Writes a number below 10,000. strftime and snprintf take ten times as long, and a time is formatted for
 * each connection and each direct get. */
static inline char *put_four_digits(char *at, uint32_t n)
{
    sink_pair((uint8_t *)at, n / 100);
    sink_pair((uint8_t *)at + 2, n % 100);
    return at + 4;
}

/* Writes the separator `before` and `n` as two digits, and returns the end. No field of a valid time exceeds
 * 99. */
static char *put_field(char *at, char before, int n)
{
    *at = before;
    sink_pair((uint8_t *)at + 1, (uint32_t)n < 100 ? (uint32_t)n : 99);
    return at + 3;
}

/* Writes an offset from UTC, such as "Z" or "+09:00", and returns the end. */
static char *put_zone(long seconds, char *at)
{
    long minutes = (seconds < 0 ? -seconds : seconds) / 60;
    if (minutes != 0)
        return put_field(put_field(at, seconds < 0 ? '-' : '+', (int)(minutes / 60 % 100)), ':',
                         (int)(minutes % 60));
    *at = 'Z';
    return at + 1;
}

slice time_text_tm(const struct tm *tm, int32_t nanos, char buf[TIME_TEXT_MAX])
{
    int64_t year = (int64_t)tm->tm_year + 1900;
    buf[0] = '\0';
    if (year < 0 || year > 99999999)
        return slice_make(buf, 0);
    struct sink high = {(uint8_t *)buf, 0};
    if (year >= 10000)
        sink_number(&high, (uint64_t)year / 10000);
    char *at = put_four_digits(buf + high.len, (uint32_t)year % 10000);
    at = put_field(put_field(at, '-', tm->tm_mon + 1), '-', tm->tm_mday);
    at = put_field(put_field(put_field(at, 'T', tm->tm_hour), ':', tm->tm_min), ':', tm->tm_sec);
    if (nanos != 0) {
        uint32_t tens = (uint32_t)nanos / 10;
        *at = '.';
        at = put_four_digits(put_four_digits(at + 1, tens / 10000 % 10000), tens % 10000);
        *at++ = (char)('0' + (uint32_t)nanos % 10);
        while (at[-1] == '0')
            at--;
    }
    at = put_zone(tm->tm_gmtoff, at);
    *at = '\0';
    return slice_make(buf, (size_t)(at - buf));
}

static slice format_in_zone(struct tm *zone(const time_t *, struct tm *), int64_t ns, char buf[TIME_TEXT_MAX])
{
    int64_t rest = ns % NS_PER_SECOND;
    time_t seconds = (time_t)(ns / NS_PER_SECOND);
    if (rest < 0) {
        rest += NS_PER_SECOND;
        seconds--;
    }
    struct tm tm;
    zone(&seconds, &tm); /* any int64 of nanoseconds lies in the years 1677 to 2262 */
    return time_text_tm(&tm, (int32_t)rest, buf);
}

/* Fills in the date and time as gmtime_r does, which takes a lock that all threads share. Every direct get
 * formats a time. Years are counted from 1 March 1600, so that each period ends with its leap day. */
static struct tm *gmtime_without_lock(const time_t *seconds, struct tm *tm)
{
    enum {
        DAY = 86400,
        DAYS_TO_1970 = 135080,
        YEAR = 365,
        YEARS_4 = 4 * YEAR + 1,
        YEARS_100 = 25 * YEARS_4 - 1,
        YEARS_400 = 4 * YEARS_100 + 1
    };
    uint64_t since = (uint64_t)(*seconds + (int64_t)DAYS_TO_1970 * DAY);
    unsigned day = (unsigned)(since / DAY), second = (unsigned)(since % DAY);
    unsigned year = 1600 + day / YEARS_400 * 400;
    day %= YEARS_400;
    unsigned centuries = day / YEARS_100 < 3 ? day / YEARS_100 : 3;
    day -= centuries * YEARS_100;
    year += centuries * 100 + day / YEARS_4 * 4;
    day %= YEARS_4;
    unsigned years = day / YEAR < 3 ? day / YEAR : 3;
    day -= years * YEAR;
    unsigned month = (5 * day + 2) / 153; /* from March on, every five months have 153 days */
    *tm = (struct tm){.tm_year = (int)(year + years + (month >= 10)) - 1900,
                      .tm_mon = (int)((month + 2) % 12),
                      .tm_mday = (int)(day - (153 * month + 2) / 5 + 1),
                      .tm_hour = (int)(second / 3600),
                      .tm_min = (int)(second / 60 % 60),
                      .tm_sec = (int)(second % 60)};
    return tm;
}

slice time_text(int64_t ns, char buf[TIME_TEXT_MAX])
{
    return format_in_zone(gmtime_without_lock, ns, buf);
}

slice time_text_optional(int64_t ns, char buf[TIME_TEXT_MAX])
{
    static const struct tm zero = {.tm_year = 1 - 1900, .tm_mday = 1};
    return ns == INT64_MIN ? time_text_tm(&zero, 0, buf) : time_text(ns, buf);
}

slice time_text_local(int64_t ns, char buf[TIME_TEXT_MAX])
{
    return format_in_zone(localtime_r, ns, buf);
}

slice time_text_http(int64_t ns, char buf[TIME_TEXT_MAX])
{
    time_t seconds = (time_t)(ns / NS_PER_SECOND);
    struct tm tm;
    size_t len = strftime(buf, TIME_TEXT_MAX, "%a, %d %b %Y %H:%M:%S GMT", gmtime_r(&seconds, &tm));
    buf[len] = '\0';
    return slice_make(buf, len);
}
