#include "jetstream/stream/schedule.h"

#include "jetstream/config/js_time.h"

#include <midge/duration.h>
#include <strings.h>
#include <time.h>

#define NS_PER_S  INT64_C(1000000000)
#define DAY       INT64_C(86400)
#define YEARS_MAX 5

/* ---- cron fields ---- */

struct field {
    unsigned min, max;
    const char *names; /* three letters each, of min and what follows */
};

static const struct field seconds = {0, 59, NULL}, hours = {0, 23, NULL}, days = {1, 31, NULL};
static const struct field months = {1, 12, "janfebmaraprmayjunjulaugsepoctnovdec"};
static const struct field weekdays = {0, 6, "sunmontuewedthufrisat"};

/* What stands before the first `c`; *rest is what stands behind it, or has no pointer. */
static slice split(slice text, char c, slice *rest)
{
    const uint8_t *at = text.len == 0 ? NULL : memchr(text.ptr, c, text.len);
    *rest = at == NULL ? SLICE_EMPTY : slice_from(text, (size_t)(at - text.ptr) + 1);
    return at == NULL ? text : slice_first(text, (size_t)(at - text.ptr));
}

static bool read_number(slice text, unsigned *out)
{
    *out = 0;
    if (text.len > 1 && text.ptr[0] == '+')
        text = slice_from(text, 1);
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] < '0' || text.ptr[i] > '9' || *out > 1000000)
            return false;
        *out = *out * 10 + (text.ptr[i] - (unsigned)'0');
    }
    return text.len > 0;
}

static bool read_value(const struct field *f, slice text, unsigned *out)
{
    for (unsigned i = 0; f->names != NULL && text.len == 3 && i <= f->max - f->min; i++) {
        if (strncasecmp((const char *)text.ptr, f->names + (size_t)i * 3, 3) == 0) {
            *out = f->min + i;
            return true;
        }
    }
    return read_number(text, out);
}

/* One entry of a list: * or value or range, perhaps with a step. *any: it was a plain star. */
static bool read_entry(const struct field *f, slice text, uint64_t *bits, bool *any)
{
    slice step_text, high_text;
    slice range = split(text, '/', &step_text), low = split(range, '-', &high_text);
    unsigned first = f->min, last = f->max, step = 1;
    bool star = slice_eq_str(low, "*") || slice_eq_str(low, "?");
    if (!star) {
        if (!read_value(f, low, &first))
            return false;
        last = first;
        if (high_text.ptr != NULL && !read_value(f, high_text, &last))
            return false;
    }
    if (step_text.ptr != NULL) {
        if (!read_number(step_text, &step))
            return false;
        last = high_text.ptr == NULL ? f->max : last;
    }
    if (first < f->min || last > f->max || first > last || step == 0)
        return false;
    for (unsigned v = first; v <= last; v += step)
        *bits |= UINT64_C(1) << v;
    *any |= star && step == 1;
    return true;
}

static bool read_field(const struct field *f, slice text, uint64_t *bits, bool *any)
{
    *bits = 0;
    *any = false;
    while (text.ptr != NULL) {
        slice entry = split(text, ',', &text);
        if (entry.len > 0 && !read_entry(f, entry, bits, any))
            return false;
    }
    return true;
}

/* The next word between blanks. */
static slice word(slice *text)
{
    while (text->len > 0 && strchr(" \t\n\v\f\r", text->ptr[0]) != NULL && text->ptr[0] != 0)
        *text = slice_from(*text, 1);
    size_t n = 0;
    while (n < text->len && (text->ptr[n] == 0 || strchr(" \t\n\v\f\r", text->ptr[n]) == NULL))
        n++;
    slice w = slice_first(*text, n);
    *text = slice_from(*text, n);
    return w;
}

static bool read_cron(slice text, struct schedule_cron *c)
{
    const struct field *fields[] = {&seconds, &seconds, &hours, &days, &months, &weekdays};
    uint64_t *bits[] = {&c->second, &c->minute, &c->hour, &c->day, &c->month, &c->weekday};
    bool any[6];
    for (int i = 0; i < 6; i++) {
        slice w = word(&text);
        if (w.len == 0 || !read_field(fields[i], w, bits[i], &any[i]))
            return false;
    }
    c->any_day = any[3];
    c->any_weekday = any[5];
    return word(&text).len == 0;
}

/* ---- patterns ---- */

static slice in_fields(slice pattern)
{
    static const struct {
        const char *name, *fields;
    } names[] = {{"@yearly", "0 0 0 1 1 *"}, {"@annually", "0 0 0 1 1 *"}, {"@monthly", "0 0 0 1 * *"},
                 {"@weekly", "0 0 0 * * 0"}, {"@daily", "0 0 0 * * *"},    {"@midnight", "0 0 0 * * *"},
                 {"@hourly", "0 0 * * * *"}};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (slice_eq_str(pattern, names[i].name))
            return slice_str(names[i].fields);
    }
    return pattern;
}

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
               out->ns >= NS_PER_S;
    }
    return read_cron(in_fields(pattern), &out->cron);
}

/* ---- times ---- */

static int64_t rounded(int64_t ns)
{
    int64_t half = ns >= 0 ? NS_PER_S / 2 : -NS_PER_S / 2;
    return (ns + half) / NS_PER_S * NS_PER_S;
}

static bool day_fits(const struct schedule_cron *c, const struct tm *t)
{
    bool day = (c->day >> t->tm_mday & 1) != 0, weekday = (c->weekday >> t->tm_wday & 1) != 0;
    if ((c->month >> (t->tm_mon + 1) & 1) == 0)
        return false;
    return c->any_day || c->any_weekday ? day && weekday : day || weekday;
}

/* The lowest bit at or above `from`; -1: none. */
static int next_bit(uint64_t bits, int from)
{
    bits = from > 63 ? 0 : bits >> from;
    return bits == 0 ? -1 : from + __builtin_ctzll(bits);
}

/* The first allowed second of a day that is not before `from`; -1: none. */
static int64_t second_of_day(const struct schedule_cron *c, int64_t from)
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

/* The first second in (from, to] whose offset differs from that of `from`. That of `to` does. */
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

/* Finds the first second after `after` at which the zone's clocks match. So a local time that daylight saving
 * skips does not match, and one that it repeats matches twice. Each step covers the rest of one local day, or
 * the time up to a transition. */
static bool next_match(const struct schedule_cron *c, const struct schedule_zone *z, int64_t after,
                       int64_t *due)
{
    for (int64_t from = after + 1; from - after <= DAY * 366 * (YEARS_MAX + 1);) {
        struct tm t;
        int32_t offset = ahead(z, from);
        int64_t day = floor_day(from + offset);
        time_t midnight = (time_t)day;
        if (gmtime_r(&midnight, &t) == NULL)
            return false;
        int64_t second = day_fits(c, &t) ? second_of_day(c, from + offset - day) : -1;
        int64_t to = day + (second < 0 ? DAY : second) - offset;
        if (ahead(z, to) != offset) {
            from = next_transition(z, from, to);
        } else if (second < 0) {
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
    if (!next_match(&p->cron, z, last / NS_PER_S - (last % NS_PER_S < 0), &s))
        return false;
    *due = s * NS_PER_S;
    return true;
}

/* Returns false if the result is after the year 2262, which a timestamp cannot hold. */
static bool add_interval(int64_t from, int64_t interval, int64_t *due)
{
    return !__builtin_add_overflow(rounded(from), interval, due);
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
