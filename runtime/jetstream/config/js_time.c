#include "jetstream/config/js_time.h"
#include "base/time_text.h"
#include "store/store.h"
#include <midge/quote.h>
#include <time.h>

enum { SECOND = 1000000000, FRACTION_DIGITS = 9 };

#define ZERO_SECONDS INT64_C(-62135596800)       /* 0001-01-01T00:00:00Z */
#define LAYOUT       "2006-01-02T15:04:05Z07:00" /* what Go calls the form of these texts */

int64_t js_time_ns(struct js_time t)
{
    int64_t ns;
    if (js_time_is_zero(t))
        return STORE_TIME_NONE;
    if (__builtin_mul_overflow(t.seconds, (int64_t)SECOND, &ns) ||
        __builtin_add_overflow(ns, (int64_t)t.nanos, &ns) || ns == STORE_TIME_NONE)
        return t.seconds < 0 ? STORE_TIME_NONE + 1 : INT64_MAX;
    return ns;
}

struct js_time js_time_at(int64_t ns)
{
    if (ns == STORE_TIME_NONE)
        return (struct js_time){.seconds = ZERO_SECONDS};
    int64_t seconds = ns / SECOND, nanos = ns % SECOND;
    return nanos < 0 ? (struct js_time){.seconds = seconds - 1, .nanos = (int32_t)(nanos + SECOND)}
                     : (struct js_time){.seconds = seconds, .nanos = (int32_t)nanos};
}

int js_time_cmp(struct js_time a, struct js_time b)
{
    return a.seconds != b.seconds ? (a.seconds > b.seconds) - (a.seconds < b.seconds)
                                  : (a.nanos > b.nanos) - (a.nanos < b.nanos);
}

bool js_time_is_zero(struct js_time t)
{
    return t.seconds == ZERO_SECONDS && t.nanos == 0;
}

/* --------------------------------------------------------------------------------------- reading */

/* The parts of a time before its fraction: a number of that many digits, or a character between two. */
static const struct part {
    const char *layout;
    uint8_t least, most; /* digits */
    int16_t low, high;
    const char *name; /* in errors about its range */
} parts[] = {
    {"2006", 4, 4, 0, 9999, ""}, {"-", 0, 0, 0, 0, ""},         {"01", 2, 2, 1, 12, "month"},
    {"-", 0, 0, 0, 0, ""},       {"02", 2, 2, 0, 99, "day"},    {"T", 0, 0, 0, 0, ""},
    {"15", 1, 2, 0, 23, "hour"}, {":", 0, 0, 0, 0, ""},         {"04", 2, 2, 0, 59, "minute"},
    {":", 0, 0, 0, 0, ""},       {"05", 2, 2, 0, 59, "second"},
};
enum {
    PARTS = sizeof(parts) / sizeof(parts[0]),
    YEAR = 0,
    MONTH = 2,
    DAY = 4,
    HOUR = 6,
    MINUTE = 8,
    SECONDS = 10
};

/* Why a text is no time. */
struct fault {
    const char *layout; /* the part that `rest` does not begin with */
    const char *range;  /* the part that is out of its range */
    slice rest;         /* neither: what stands behind the time */
};

/* A number at the front of *rest; false when it has too few digits. */
static bool take_number(slice *rest, unsigned least, unsigned most, int *value)
{
    unsigned n = 0;
    for (*value = 0; n < most && n < rest->len && rest->ptr[n] >= '0' && rest->ptr[n] <= '9'; n++)
        *value = *value * 10 + (rest->ptr[n] - '0');
    if (n < least)
        return false;
    *rest = slice_from(*rest, n);
    return true;
}

static bool take_char(slice *rest, char c)
{
    if (rest->len == 0 || rest->ptr[0] != (uint8_t)c)
        return false;
    *rest = slice_from(*rest, 1);
    return true;
}

/* ".5" or ",5"; digits behind the ninth do not count. */
static int32_t take_fraction(slice *rest)
{
    int32_t nanos = 0;
    if (rest->len < 2 || (rest->ptr[0] != '.' && rest->ptr[0] != ',') || rest->ptr[1] < '0' ||
        rest->ptr[1] > '9')
        return 0;
    *rest = slice_from(*rest, 1);
    for (unsigned n = 0; n < FRACTION_DIGITS || (rest->len > 0 && rest->ptr[0] >= '0' && rest->ptr[0] <= '9');
         n++) {
        int digit = 0;
        (void)take_number(rest, 1, 1, &digit);
        nanos = n < FRACTION_DIGITS ? nanos * 10 + digit : nanos;
    }
    return nanos;
}

/* "Z" or "+07:00", as minutes. */
static bool take_zone(slice *rest, int32_t *zone, struct fault *fault)
{
    slice at = *rest;
    int hours, minutes;
    *zone = 0;
    if (take_char(rest, 'Z'))
        return true;
    bool west = at.len > 0 && at.ptr[0] == '-';
    if ((!take_char(&at, '-') && !take_char(&at, '+')) || !take_number(&at, 2, 2, &hours) ||
        !take_char(&at, ':') || !take_number(&at, 2, 2, &minutes)) {
        *fault = (struct fault){.layout = "Z07:00", .rest = *rest};
        return false;
    }
    if (hours > 24 || minutes > 60) {
        *fault = (struct fault){.range = hours > 24 ? "time zone offset hour" : "time zone offset minute"};
        return false;
    }
    *rest = at;
    *zone = (hours * 60 + minutes) * (west ? -1 : 1);
    return true;
}

static int days_in_month(int year, int month)
{
    static const uint8_t days[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    bool leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    return days[month - 1] + (month == 2 && leap);
}

static bool parse(slice rest, struct js_time *t, struct fault *fault)
{
    int v[PARTS];
    for (size_t i = 0; i < PARTS; i++) {
        const struct part *p = &parts[i];
        v[i] = 0;
        if (p->most > 0 ? !take_number(&rest, p->least, p->most, &v[i]) : !take_char(&rest, p->layout[0])) {
            *fault = (struct fault){.layout = p->layout, .rest = rest};
            return false;
        }
        if (v[i] < p->low || v[i] > p->high) {
            *fault = (struct fault){.range = p->name};
            return false;
        }
    }
    t->nanos = take_fraction(&rest);
    if (!take_zone(&rest, &t->zone, fault))
        return false;
    *fault = (struct fault){.rest = rest};
    if (rest.len == 0 && (v[DAY] < 1 || v[DAY] > days_in_month(v[YEAR], v[MONTH])))
        fault->range = "day";
    struct tm tm = {.tm_year = v[YEAR] - 1900,
                    .tm_mon = v[MONTH] - 1,
                    .tm_mday = v[DAY],
                    .tm_hour = v[HOUR],
                    .tm_min = v[MINUTE],
                    .tm_sec = v[SECONDS]};
    t->seconds = timegm(&tm) - (int64_t)t->zone * 60;
    return rest.len == 0 && fault->range == NULL;
}

bool js_time_read(slice text, struct js_time *out)
{
    struct js_time t;
    struct fault fault;
    if (!parse(text, &t, &fault))
        return false;
    *out = t;
    return true;
}

void js_time_error(struct codec_out *out, slice text)
{
    struct js_time t;
    struct fault fault;
    if (parse(text, &t, &fault))
        return;
    codec_out_put(out, SLICE_LIT("parsing time "));
    codec_quote_ascii(out, text);
    if (fault.range != NULL) {
        codec_out_put(out, SLICE_LIT(": "));
        codec_out_put(out, slice_str(fault.range));
        codec_out_put(out, SLICE_LIT(" out of range"));
        return;
    }
    if (fault.layout == NULL) {
        codec_out_put(out, SLICE_LIT(": extra text: "));
        codec_quote_ascii(out, fault.rest);
        return;
    }
    codec_out_put(out, SLICE_LIT(" as \"" LAYOUT "\": cannot parse "));
    codec_quote_ascii(out, fault.rest);
    codec_out_put(out, SLICE_LIT(" as "));
    codec_quote_ascii(out, slice_str(fault.layout));
}

/* --------------------------------------------------------------------------------------- writing */

void js_time_write(struct codec_json_writer *w, struct js_time t)
{
    char text[TIME_TEXT_MAX];
    struct tm tm;
    time_t local = (time_t)(t.seconds + (int64_t)t.zone * 60);
    gmtime_r(&local, &tm);
    tm.tm_gmtoff = (long)t.zone * 60;
    codec_json_string(w, time_text_tm(&tm, t.nanos, text));
}

void js_time_put(struct codec_json_writer *w, const char *key, int64_t ns)
{
    codec_json_key(w, slice_str(key));
    js_time_write(w, js_time_at(ns));
}
