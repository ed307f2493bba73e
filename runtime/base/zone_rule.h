/* zone_rule.h: a POSIX TZ rule such as "CET-1CEST,M3.5.0,M10.5.0/3", with the extensions of RFC 8536 3.3.1.
 *
 * Pure functions; any thread. */
#ifndef BASE_ZONE_RULE_H
#define BASE_ZONE_RULE_H

#include <midge/slice.h>

/* The moment of each year at which daylight saving time starts or ends. */
struct zone_change {
    enum {
        ZONE_DAY_OF_YEAR, /* "n": 0 to 365 */
        ZONE_JULIAN_DAY,  /* "Jn": 1 to 365, never counting 29 February */
        ZONE_WEEKDAY,     /* "Mm.w.d": week 5 is the month's last; day 0 is Sunday */
    } kind;
    int32_t month, week, day;
    int32_t time; /* seconds after local midnight; may be negative or above a day */
};

struct zone_rule {
    int32_t standard, daylight; /* seconds ahead of UTC */
    bool has_daylight;
    struct zone_change start, end;
};

/* Returns false when the text is not a rule, or names a daylight saving time without its dates. */
bool zone_rule_parse(slice text, struct zone_rule *);
/* Returns the seconds that clocks are ahead of UTC at a Unix time. */
int32_t zone_rule_offset(const struct zone_rule *, int64_t at);

#endif
