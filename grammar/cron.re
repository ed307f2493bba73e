/* cron.re: six fields, each a list of values, ranges and steps. */
#include "base/cron.h"

#include <strings.h>

/*!include:re2c "whole_text.inc" */

enum { STEP_MAX = 10000009 }; /* Stored schedules may have a step of up to this size. */

struct field {
    uint64_t *bits;
    int min, max;
    const char *names; /* three letters for each value from `min` on */
    bool any;          /* it has a star without a step */
};

/* Returns the value of the number or name at a tag, or -1 for an unknown name. */
static int64_t value_at(const struct cursor *in, size_t at, const struct field *f)
{
    const char *text = (const char *)in->text.ptr + at;
    if (*text <= '9')
        return number_at(in, at + (*text == '+'));
    for (int i = 0; f->names[3 * i] != '\0'; i++) {
        if (strncasecmp(text, f->names + 3 * i, 3) == 0)
            return f->min + i;
    }
    return -1;
}

static bool read_entry(slice text, struct field *f)
{
    struct cursor in = {.text = text};
    size_t from, to, by;
    /*!stags:re2c format = "size_t @@ = UNSET;"; */
    /*!local:re2c
    number = "+"? digit+;
    value  = number | [a-zA-Z]{3};
    star   = [*?] ("-" (byte \ "/")*)?; // The upper bound of a star is ignored.

    (star | @from value ("-" @to value)?) ("/" @by number)? end { goto valid; }
    *                                                           { return false; }
    */
valid:;
    int64_t first = from == UNSET ? f->min : value_at(&in, from, f);
    int64_t last = to != UNSET ? value_at(&in, to, f) : from == UNSET || by != UNSET ? f->max : first;
    int64_t step = by == UNSET ? 1 : value_at(&in, by, f);
    if (first < f->min || last > f->max || first > last || step == 0 || step > STEP_MAX)
        return false;
    for (int64_t v = first; v <= last; v += step)
        *f->bits |= UINT64_C(1) << v;
    f->any |= from == UNSET && step == 1;
    return true;
}

static bool read_field(slice text, struct field *f)
{
    struct cursor in = {.text = text};
    for (;;) {
        size_t start = in.at;
        /*!local:re2c
        (byte \ ",")+ { if (read_entry(between(&in, start, in.at), f)) continue; return false; }
        ","           { continue; }
        *             { return true; }
        */
    }
}

static bool read_fields(slice text, struct field *f, const struct field *after_last)
{
    struct cursor in = {.text = text};
    for (;;) {
        size_t start = in.at;
        /*!local:re2c
        (byte \ space)+ { if (f < after_last && read_field(between(&in, start, in.at), f++)) continue; return false; }
        space           { continue; }
        *               { return f == after_last; }
        */
    }
}

static slice expand_alias(slice text)
{
    struct cursor in = {.text = text};
    /*!local:re2c
    ("@yearly" | "@annually") end { return SLICE_LIT("0 0 0 1 1 *"); }
    "@monthly" end                { return SLICE_LIT("0 0 0 1 * *"); }
    "@weekly" end                 { return SLICE_LIT("0 0 0 * * 0"); }
    ("@daily" | "@midnight") end  { return SLICE_LIT("0 0 0 * * *"); }
    "@hourly" end                 { return SLICE_LIT("0 0 * * * *"); }
    *                             { return text; }
    */
}

bool cron_read(slice text, struct cron *out)
{
    enum { SECOND, MINUTE, HOUR, DAY, MONTH, WEEKDAY, FIELDS };
    struct field fields[FIELDS] = {
        [SECOND] = {&out->second, 0, 59, "", false},
        [MINUTE] = {&out->minute, 0, 59, "", false},
        [HOUR] = {&out->hour, 0, 23, "", false},
        [DAY] = {&out->day, 1, 31, "", false},
        [MONTH] = {&out->month, 1, 12, "janfebmaraprmayjunjulaugsepoctnovdec", false},
        [WEEKDAY] = {&out->weekday, 0, 6, "sunmontuewedthufrisat", false},
    };
    *out = (struct cron){0};
    bool valid = read_fields(expand_alias(text), fields, fields + FIELDS);
    out->any_day = fields[DAY].any;
    out->any_weekday = fields[WEEKDAY].any;
    return valid;
}
