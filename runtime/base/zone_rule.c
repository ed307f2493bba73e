#include "base/zone_rule.h"

#define HOUR 3600
#define DAY  INT64_C(86400)
/* The Gregorian calendar, weekdays included, repeats after 400 years. */
#define CYCLE (146097 * DAY)

/* ---- parsing: each function takes its part from the front of *text ---- */

static bool take_char(slice *text, char c)
{
    if (text->len == 0 || text->ptr[0] != (uint8_t)c)
        return false;
    *text = slice_from(*text, 1);
    return true;
}

static bool take_number(slice *text, int32_t min, int32_t max, int32_t *out)
{
    size_t n = 0;
    for (*out = 0; n < text->len && text->ptr[n] >= '0' && text->ptr[n] <= '9' && *out <= max; n++)
        *out = *out * 10 + (text->ptr[n] - '0');
    *text = slice_from(*text, n);
    return n > 0 && *out >= min && *out <= max;
}

/* An abbreviation: letters, or anything in angle brackets. */
static bool take_name(slice *text)
{
    bool quoted = take_char(text, '<');
    size_t n = 0;
    while (n < text->len &&
           (quoted ? text->ptr[n] != '>' : (text->ptr[n] | 0x20) >= 'a' && (text->ptr[n] | 0x20) <= 'z'))
        n++;
    *text = slice_from(*text, n);
    return n > 0 && (!quoted || take_char(text, '>'));
}

/* [+-]hh[:mm[:ss]] */
static bool take_time(slice *text, int32_t hours_max, int32_t *seconds)
{
    int32_t h, m = 0, s = 0;
    bool negative = !take_char(text, '+') && take_char(text, '-');
    if (!take_number(text, 0, hours_max, &h) || (take_char(text, ':') && !take_number(text, 0, 59, &m)) ||
        (take_char(text, ':') && !take_number(text, 0, 59, &s)))
        return false;
    *seconds = (h * HOUR + m * 60 + s) * (negative ? -1 : 1);
    return true;
}

/* POSIX counts hours west of Greenwich. */
static bool take_offset(slice *text, int32_t *ahead)
{
    if (!take_time(text, 24, ahead))
        return false;
    *ahead = -*ahead;
    return true;
}

/* ,date[/time] */
static bool take_change(slice *text, struct zone_change *c)
{
    bool ok = take_char(text, ',');
    if (take_char(text, 'M')) {
        c->kind = ZONE_WEEKDAY;
        ok = ok && take_number(text, 1, 12, &c->month) && take_char(text, '.') &&
             take_number(text, 1, 5, &c->week) && take_char(text, '.') && take_number(text, 0, 6, &c->day);
    } else {
        c->kind = take_char(text, 'J') ? ZONE_JULIAN_DAY : ZONE_DAY_OF_YEAR;
        ok = ok && take_number(text, c->kind == ZONE_JULIAN_DAY, 365, &c->day);
    }
    c->time = 2 * HOUR;
    return ok && (!take_char(text, '/') || take_time(text, 167, &c->time));
}

bool zone_rule_parse(slice text, struct zone_rule *r)
{
    *r = (struct zone_rule){0};
    if (!take_name(&text) || !take_offset(&text, &r->standard))
        return false;
    if (text.len == 0)
        return true;
    r->has_daylight = true;
    r->daylight = r->standard + HOUR;
    return take_name(&text) && text.len > 0 && (text.ptr[0] == ',' || take_offset(&text, &r->daylight)) &&
           take_change(&text, &r->start) && take_change(&text, &r->end) && text.len == 0;
}

/* ---- the calendar: days count from 1 January 1970 ---- */

static bool is_leap(int64_t year)
{
    return year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
}

static int64_t leap_days_before(int64_t year)
{
    return (year - 1) / 4 - (year - 1) / 100 + (year - 1) / 400;
}

/* Month 13 is the next year's January. */
static int64_t first_of_month(int64_t year, int32_t month)
{
    static const int lengths[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    int64_t day = (year - 1970) * 365 + leap_days_before(year) - leap_days_before(1970);
    for (int32_t m = 1; m < month && m <= 12; m++)
        day += lengths[m - 1] + (m == 2 && is_leap(year));
    return day;
}

static int64_t day_of(const struct zone_change *c, int64_t year)
{
    if (c->kind == ZONE_DAY_OF_YEAR)
        return first_of_month(year, 1) + c->day;
    if (c->kind == ZONE_JULIAN_DAY)
        return first_of_month(year, 1) + c->day - 1 + (c->day >= 60 && is_leap(year));
    int64_t first = first_of_month(year, c->month);
    int64_t weekday = (first + 4) % 7; /* day 0 was a Thursday */
    int64_t day = first + (c->day - weekday + 7) % 7 + INT64_C(7) * (c->week - 1);
    return day < first_of_month(year, c->month + 1) ? day : day - 7;
}

/* Returns the time of the last occurrence of the change that is not after `at`. c->time is local time,
 * `ahead` seconds ahead of UTC. */
static int64_t last_change_before(const struct zone_change *c, int32_t ahead, int64_t at)
{
    for (int64_t year = 1970 + at / (CYCLE / 400) + 2;; year--) {
        int64_t when = day_of(c, year) * DAY + c->time - ahead;
        if (when <= at)
            return when;
    }
}

int32_t zone_rule_offset(const struct zone_rule *r, int64_t at)
{
    if (!r->has_daylight)
        return r->standard;
    at = at % CYCLE + 2 * CYCLE; /* the same date in a year that keeps all numbers positive and small */
    /* If the start and the end fall on the same moment, daylight saving time lasts all year. */
    return last_change_before(&r->start, r->standard, at) >= last_change_before(&r->end, r->daylight, at)
               ? r->daylight
               : r->standard;
}
