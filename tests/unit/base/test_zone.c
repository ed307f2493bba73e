/* Zone files, their POSIX rules, and cron patterns on the nights when daylight saving time changes. */
#include "unit.h"

#include "base/zone.h"
#include "base/zone_rule.h"
#include "jetstream/config/js_time.h"
#include "jetstream/stream/schedule.h"
#include "store/format/bytes.h"

#include <stdlib.h>
#include <time.h>

#define NS     INT64_C(1000000000)
#define BERLIN "CET-1CEST,M3.5.0,M10.5.0/3"

static int64_t seconds_of(const char *text)
{
    struct js_time t;
    CU_ASSERT_FATAL(js_time_read(slice_str(text), &t));
    return js_time_ns(t) / NS;
}

static void put_be32(struct byte_buf *b, uint32_t v)
{
    for (int shift = 24; shift >= 0; shift -= 8)
        buf_u8(b, (uint8_t)(v >> shift));
}

/* A compact zone file: offset 100 until the Unix time 1000, then the rule. */
static struct byte_buf compact_file(const char *rule)
{
    struct byte_buf b = {0};
    for (uint32_t times = 0; times <= 1; times++) {
        const uint32_t header[] = {0, 0, 0, 0, 0, 0, times, 1, 4};
        buf_slice(&b, SLICE_LIT("TZif2\0\0\0"));
        for (size_t i = 0; i < sizeof header / sizeof header[0]; i++)
            put_be32(&b, header[i]);
        if (times > 0) {
            put_be32(&b, 0);
            put_be32(&b, 1000);
            buf_u8(&b, 0);
        }
        put_be32(&b, 100);
        buf_slice(&b, SLICE_LIT("\0\0STD\0"));
    }
    buf_u8(&b, '\n');
    buf_slice(&b, slice_str(rule));
    buf_u8(&b, '\n');
    return b;
}

static struct zone *zone_of(const char *rule)
{
    struct byte_buf file = compact_file(rule);
    struct zone *z = zone_parse(buf_view(&file));
    buf_free(&file);
    CU_ASSERT_PTR_NOT_NULL_FATAL(z);
    return z;
}

/* The C library reads the same rules from $TZ. */
static void test_rules_agree_with_libc(void)
{
    static const char *const rules[] = {BERLIN,
                                        "EST5EDT,M3.2.0,M11.1.0",
                                        "AEST-10AEDT,M10.1.0,M4.1.0/3",
                                        "<+1030>-10:30<+11>-11,M10.1.0,M4.1.0",
                                        "IST-1GMT0,M10.5.0,M3.5.0/1",
                                        "<-02>2<-01>,M3.5.0/-1,M10.5.0/0",
                                        "IST-2IDT,M3.4.4/26,M10.5.0",
                                        "STD3DST,J60,J300",
                                        "STD3DST,59,299/1:30:15",
                                        "<+0545>-5:45"};
    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++) {
        struct zone *z = zone_of(rules[i]);
        size_t wrong = 0;
        setenv("TZ", rules[i], 1);
        tzset();
        for (int64_t at = seconds_of("2027-01-01T00:00:00Z"); at < seconds_of("2029-01-01T00:00:00Z");
             at += 1800) {
            struct tm tm;
            time_t t = (time_t)at;
            wrong += localtime_r(&t, &tm)->tm_gmtoff != zone_offset(z, at);
        }
        CU_ASSERT_EQUAL(wrong, 0);
        CU_ASSERT_EQUAL(zone_offset(z, 999), 100);
        zone_free(z);
    }
}

static void test_daylight_all_year(void)
{
    struct zone *z = zone_of("EST5EDT,0/0,J365/25");
    CU_ASSERT_EQUAL(zone_offset(z, seconds_of("2027-01-01T05:00:00Z")), -4 * 3600);
    CU_ASSERT_EQUAL(zone_offset(z, seconds_of("2027-01-01T04:59:59Z")), -4 * 3600);
    CU_ASSERT_EQUAL(zone_offset(z, INT64_MAX), -4 * 3600);
    zone_free(z);
}

static void test_bad_input(void)
{
    static const char *const rules[] = {
        "",          "CET",      "CET-1CEST",   "CET-25",      "<CET-1", "A1B,M13.1.0,M1.1.0",
        "A1B,J0,J1", "A1B,1,2x", "A1B,1/168,2", "A99999999999"};
    static const char *const names[] = {"../zoneinfo/UTC", "/etc/localtime", "Etc//UTC", "Etc", "No/Where"};
    struct zone_rule rule;
    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++)
        CU_ASSERT_FALSE(zone_rule_parse(slice_str(rules[i]), &rule));
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        CU_ASSERT_PTR_NULL(zone_load(slice_str(names[i])));
    struct byte_buf file = compact_file(BERLIN);
    for (size_t i = 0; i < file.len; i++) {
        CU_ASSERT_PTR_NULL(zone_parse(slice_make(file.ptr, i)));
        file.ptr[i] ^= 0xff;
        struct zone *z = zone_parse(buf_view(&file));
        CU_ASSERT(z == NULL || abs(zone_offset(z, 2000000000)) < 26 * 3600);
        zone_free(z);
        file.ptr[i] ^= 0xff;
    }
    buf_free(&file);
}

static int32_t ahead(void *zone, int64_t at)
{
    return zone_offset(zone, at);
}

static void check_next(const char *rule, const char *pattern, const char *after, const char *want)
{
    struct schedule p;
    struct zone *zone = zone_of(rule);
    const struct schedule_zone z = {ahead, zone};
    int64_t due = 0, last = seconds_of(after) * NS;
    CU_ASSERT(schedule_read(slice_str(pattern), &p) && schedule_next(&p, &z, last, last, &due));
    if (due != seconds_of(want) * NS)
        fprintf(stderr, "%s after %s is not due at %s\n", pattern, after, want);
    CU_ASSERT_EQUAL(due, seconds_of(want) * NS);
    zone_free(zone);
}

static void test_skipped_time_fires_at_the_transition(void)
{
    check_next(BERLIN, "0 30 2 * * *", "2027-03-27T02:30:00+01:00", "2027-03-28T03:00:00+02:00");
    check_next(BERLIN, "0 30 2 * * *", "2027-03-28T01:59:59+01:00", "2027-03-28T03:00:00+02:00");
    check_next(BERLIN, "0 30 2 * * *", "2027-03-28T03:00:00+02:00", "2027-03-29T02:30:00+02:00");
    check_next(BERLIN, "0 */10 2 * * *", "2027-03-28T03:00:00+02:00", "2027-03-29T02:00:00+02:00");
    check_next(BERLIN, "0 30 2 * * 1", "2027-03-27T02:30:00+01:00", "2027-03-29T02:30:00+02:00");
    check_next(BERLIN, "0 30 * * * *", "2027-03-28T01:30:00+01:00", "2027-03-28T03:30:00+02:00");
    check_next(BERLIN, "0 0 3 * * *", "2027-03-27T03:00:00+01:00", "2027-03-28T03:00:00+02:00");
    check_next(BERLIN, "* * * * * *", "2027-03-28T01:59:59+01:00", "2027-03-28T03:00:00+02:00");
    check_next(BERLIN, "0 0 12 1 7 *", "2027-01-01T00:00:00+01:00", "2027-07-01T12:00:00+02:00");
    /* Midnight itself is skipped. */
    check_next("CST5CDT,M3.2.0/0,M11.1.0/1", "@daily", "2027-03-13T00:00:00-05:00",
               "2027-03-14T01:00:00-04:00");
}

static void test_repeated_time_fires_once(void)
{
    check_next(BERLIN, "0 30 2 * * *", "2027-10-30T02:30:00+02:00", "2027-10-31T02:30:00+02:00");
    check_next(BERLIN, "0 30 2 * * *", "2027-10-31T02:30:00+02:00", "2027-11-01T02:30:00+01:00");
    check_next(BERLIN, "0 30 2 * * *", "2027-10-31T02:10:00+01:00", "2027-11-01T02:30:00+01:00");
    check_next(BERLIN, "0 30 2,3 * * *", "2027-10-31T02:30:00+02:00", "2027-10-31T03:30:00+01:00");
    check_next(BERLIN, "0 30 * * * *", "2027-10-31T02:30:00+02:00", "2027-10-31T02:30:00+01:00");
    /* The hour before midnight is repeated. */
    check_next("CST5CDT,M3.2.0/0,M11.1.0/0", "0 30 23 * * *", "2027-11-06T23:30:00-04:00",
               "2027-11-07T23:30:00-05:00");
    check_next(BERLIN, "0 * * * * *", "2027-10-31T02:59:00+02:00", "2027-10-31T02:00:00+01:00");
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_rules_agree_with_libc),
    UNIT_TEST(test_daylight_all_year),
    UNIT_TEST(test_bad_input),
    UNIT_TEST(test_skipped_time_fires_at_the_transition),
    UNIT_TEST(test_repeated_time_fires_once),
};
UNIT_MAIN("zone", tests)
