#include "jetstream/stream/schedule.h"

#include "base/duration.h"
#include "jetstream/config/js_time.h"

#include <midge/duration.h>
#include <stdckdint.h>
#include <time.h>

#define DAY       INT64_C(86400)
#define YEARS_MAX 5

bool schedule_read(slice pattern, struct schedule *out)
{
    *out = (struct schedule){.kind = SCHEDULE_CRON};
    if (slice_starts(pattern, SLICE_LIT("@at "))) {
        struct js_time t;
        out->kind = SCHEDULE_AT;
        if (!js_time_read(slice_from(pattern, 4), &t))
            return false;
        out->ns = js_time_ns(t);
        return true;
    }
    if (slice_starts(pattern, SLICE_LIT("@every "))) {
        out->kind = SCHEDULE_EVERY;
        return codec_duration_read(slice_from(pattern, 7), &out->ns, NULL) == CODEC_DURATION_OK &&
               out->ns >= NS_PER_SECOND;
    }
    return cron_read(pattern, &out->cron);
}

/* ---- times ---- */

static int64_t rounded(int64_t ns)
{
    int64_t half = ns >= 0 ? NS_PER_SECOND / 2 : -NS_PER_SECOND / 2;
    return (ns + half) / NS_PER_SECOND * NS_PER_SECOND;
}

static bool day_matches(const struct cron *c, const struct tm *t)
{
    bool day = (c->day >> t->tm_mday & 1) != 0, weekday = (c->weekday >> t->tm_wday & 1) != 0;
    if ((c->month >> (t->tm_mon + 1) & 1) == 0)
        return false;
    return c->any_day || c->any_weekday ? day && weekday : day || weekday;
}

/* Returns the index of the lowest set bit at or above `from`, or -1. */
static int next_bit(uint64_t bits, int from)
{
    bits = from > 63 ? 0 : bits >> from;
    return bits == 0 ? -1 : from + __builtin_ctzll(bits);
}

/* Returns the first second of a day, not before `from`, that the cron pattern allows, or -1. */
static int64_t second_of_day(const struct cron *c, int64_t from)
{
    int h0 = (int)(from / 3600), m0 = (int)(from / 60 % 60), s0 = (int)(from % 60);
    for (int h = next_bit(c->hour, h0); h >= 0; h = next_bit(c->hour, h + 1)) {
        for (int m = next_bit(c->minute, h == h0 ? m0 : 0); m >= 0; m = next_bit(c->minute, m + 1)) {
            int s = next_bit(c->second, h == h0 && m == m0 ? s0 : 0);
            if (s >= 0)
                return (int64_t)h * 3600 + (int64_t)m * 60 + s;
        }
    }
    return -1;
}

static int32_t ahead(const struct schedule_zone *z, int64_t at)
{
    return z == NULL || z->ahead == NULL ? 0 : z->ahead(z->ctx, at);
}

static int64_t floor_day(int64_t s)
{
    return (s >= 0 ? s : s - DAY + 1) / DAY * DAY;
}

/* Returns the first second in (from, to] whose UTC offset differs from that of `from`. The offset of `to`
 * must differ. */
static int64_t next_transition(const struct schedule_zone *z, int64_t from, int64_t to)
{
    int32_t offset = ahead(z, from);
    while (to - from > 1) {
        int64_t mid = from + (to - from) / 2;
        if (ahead(z, mid) == offset)
            from = mid;
        else
            to = mid;
    }
    return to;
}

/* Sets `*next` to the first time from `local` until midnight that matches the pattern, and returns true. If
 * there is none, it sets `*next` to that midnight. */
static bool find_cron_match_before_midnight(const struct cron *c, int64_t local, int64_t *next)
{
    struct tm t;
    int64_t day = floor_day(local);
    time_t midnight = (time_t)day;
    int64_t second =
        gmtime_r(&midnight, &t) != NULL && day_matches(c, &t) ? second_of_day(c, local - day) : -1;
    *next = day + (second < 0 ? DAY : second);
    return second >= 0;
}

/* Returns the local time at `at`, except around a clock change: right after the clocks have gone forward it
 * is the first skipped time, and while they repeat an interval it is the end of that interval. */
static int64_t find_first_unreached_local_time(const struct schedule_zone *z, int64_t at)
{
    int64_t last = at - 1, local = last + ahead(z, last);
    int32_t earlier = ahead(z, last - DAY);
    if (earlier > ahead(z, last)) {
        int64_t shown = next_transition(z, last - DAY, last) - 1 + earlier;
        local = shown > local ? shown : local;
    }
    return local + 1;
}

/* Finds the first second after `after` at which the pattern fires. Each step covers the rest of one local
 * day, or the time up to a daylight saving transition.
 *
 * A pattern with specific hours fires once for each matching local time. If a transition skips that time, it
 * fires at the transition. If the time occurs twice, it fires at the first. A pattern that matches every hour
 * follows the wall clock, and so keeps its interval. */
static bool next_match(const struct cron *c, const struct schedule_zone *z, int64_t after, int64_t *due)
{
    const uint64_t every_hour = (UINT64_C(1) << 24) - 1;
    const bool names_hours = (c->hour & every_hour) != every_hour;
    for (int64_t from = after + 1; from - after <= DAY * 366 * (YEARS_MAX + 1);) {
        int32_t offset = ahead(z, from);
        int64_t local = names_hours ? find_first_unreached_local_time(z, from) : from + offset;
        bool matches = find_cron_match_before_midnight(c, local, &local);
        while (!matches && local <= from + offset) /* A transition has skipped past midnight. */
            matches = find_cron_match_before_midnight(c, local, &local);
        int64_t to = local - offset > from ? local - offset : from;
        if (ahead(z, to) != offset) {
            from = next_transition(z, from, to);
        } else if (!matches) {
            from = to;
        } else {
            *due = to;
            return true;
        }
    }
    return false;
}

static bool next_cron(const struct schedule *p, const struct schedule_zone *z, int64_t last, int64_t *due)
{
    int64_t s;
    if (!next_match(&p->cron, z, last / NS_PER_SECOND - (last % NS_PER_SECOND < 0), &s))
        return false;
    *due = s * NS_PER_SECOND;
    return true;
}

/* Returns false if the result is after the year 2262, which a timestamp cannot hold. */
static bool add_interval(int64_t from, int64_t interval, int64_t *due)
{
    return !ckd_add(due, rounded(from), interval);
}

bool schedule_next(const struct schedule *p, const struct schedule_zone *z, int64_t last, int64_t now,
                   int64_t *due)
{
    switch (p->kind) {
    case SCHEDULE_AT:
        *due = p->ns;
        return true;
    case SCHEDULE_EVERY:
        return add_interval(last, p->ns, due) && (*due >= now || add_interval(now, p->ns, due));
    case SCHEDULE_CRON:
        break;
    }
    return next_cron(p, z, last, due) && (*due >= now || next_cron(p, z, rounded(now), due));
}
