/* The small text helpers of the base: arena, paths, error texts, floats. */
#include "base/arena.h"
#include "base/errtext.h"
#include "base/float_text.h"
#include "base/path.h"
#include "base/text_file.h"
#include "base/time_text.h"
#include "unit.h"
#include <errno.h>
#include <stdalign.h>
#include <stdlib.h>
#include <time.h>

#define EQ(s, want) CU_ASSERT_TRUE(slice_eq_str((s), (want)))

static void test_arena(void)
{
    struct arena *a = arena_new(0);
    uint8_t *last = NULL;
    for (size_t i = 1; i < 3000; i += 37) {
        uint8_t *p = arena_alloc(a, i * 7);
        CU_ASSERT_PTR_NOT_NULL_FATAL(p);
        CU_ASSERT_EQUAL((uintptr_t)p % alignof(max_align_t), 0);
        CU_ASSERT_PTR_NOT_EQUAL(p, last);
        for (size_t k = 0; k < i * 7; k++)
            CU_ASSERT_EQUAL_FATAL(p[k], 0);
        memset(p, 0xff, i * 7);
        last = p;
    }
    EQ(arena_printf(a, "%d-%s", 5, "x"), "5-x");
    slice copy = arena_copy(a, SLICE_LIT("a\0b"));
    CU_ASSERT_EQUAL(copy.len, 3);
    CU_ASSERT_EQUAL(copy.ptr[3], '\0');
    slice parts[3] = {SLICE_LIT("a"), SLICE_EMPTY, SLICE_LIT("bc")};
    EQ(arena_concat(a, parts, 3), "abc");
    CU_ASSERT_FALSE(arena_failed(a));
    CU_ASSERT_PTR_NULL(arena_array(a, SIZE_MAX / 2, 3));
    CU_ASSERT_TRUE(arena_failed(a));
    arena_free(a);
    arena_free(NULL);
}

static void test_arena_limit(void)
{
    struct arena *a = arena_new(64);
    CU_ASSERT_PTR_NOT_NULL(arena_alloc(a, 48));
    CU_ASSERT_FALSE(arena_failed(a));
    CU_ASSERT_PTR_NULL(arena_alloc(a, 17));
    CU_ASSERT_TRUE(arena_failed(a));
    CU_ASSERT_PTR_NOT_NULL(arena_alloc(a, 16));
    CU_ASSERT_PTR_NULL(arena_copy(a, SLICE_LIT("x")).ptr);
    CU_ASSERT_PTR_NULL(arena_printf(a, "x").ptr);
    arena_free(a);
}

static void test_path(void)
{
    static const char *const clean[][2] = {
        {"", "."},       {"a", "a"},         {"a/./b//c/", "a/b/c"},
        {"a/../b", "b"}, {"../a", "../a"},   {"../../a", "../../a"},
        {"/../a", "/a"}, {"/", "/"},         {"//a", "/a"},
        {"a/..", "."},   {"a/../..", ".."},  {"/a/..", "/"},
        {"./x", "x"},    {"..a/b", "..a/b"}, {"a/b/../../c", "c"},
    };
    static const char *const join[][3] = {
        {"c.conf", "x.conf", "x.conf"},
        {"dir/c.conf", "x.conf", "dir/x.conf"},
        {"/etc/c.conf", "/x.conf", "/etc/x.conf"},
        {"dir/c.conf", "../x", "x"},
        {"./c.conf", "x", "x"},
        {"c.conf", "", "."},
    };
    struct arena *a = arena_new(0);
    for (size_t i = 0; i < sizeof clean / sizeof clean[0]; i++)
        EQ(path_clean(a, slice_str(clean[i][0])), clean[i][1]);
    for (size_t i = 0; i < sizeof join / sizeof join[0]; i++)
        EQ(path_join_dir(a, slice_str(join[i][0]), slice_str(join[i][1])), join[i][2]);
    EQ(path_base(SLICE_LIT("/a/b")), "b");
    EQ(path_base(SLICE_LIT("b")), "b");
    EQ(path_base(SLICE_LIT("a/")), "");
    arena_free(a);
}

static void test_errtext(void)
{
    char buf[ERRTEXT_MAX];
    CU_ASSERT_STRING_EQUAL(errtext(ENOENT, buf), "no such file or directory");
    CU_ASSERT_STRING_EQUAL(errtext(-EACCES, buf), "permission denied");
    CU_ASSERT_STRING_EQUAL(errtext(EADDRINUSE, buf), "address already in use");
    CU_ASSERT_STRING_EQUAL(errtext(EIO, buf), "input/output error");
    CU_ASSERT_STRING_EQUAL(errtext(ESRCH, buf), "no such process");
    CU_ASSERT_STRING_EQUAL(errtext(12345, buf), "errno 12345");
}

static void test_float_text(void)
{
    static const struct {
        double v;
        const char *want;
    } rows[] = {{0, "0"},
                {1, "1"},
                {-1.5, "-1.5"},
                {0.1, "0.1"},
                {100000.5, "100000.5"},
                {1000000, "1e+06"},
                {123456789, "1.23456789e+08"},
                {0.0001, "0.0001"},
                {0.00001, "1e-05"},
                {1e21, "1e+21"},
                {1.0 / 3, "0.3333333333333333"},
                {3.5, "3.5"},
                {999999, "999999"},
                {5e-324, "5e-324"},
                {1.7976931348623157e308, "1.7976931348623157e+308"}};
    char buf[FLOAT_TEXT_MAX];
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        CU_ASSERT_STRING_EQUAL(float_text(rows[i].v, buf), rows[i].want);
}

#define BYTES(s)                            \
    {                                       \
        (const uint8_t *)(s), sizeof(s) - 1 \
    }

static void test_text_file(void)
{
    struct arena *a = arena_new(0);
    slice out;
    static const struct {
        slice raw;
        const char *text; /* NULL: cannot be read */
    } cases[] = {
        {BYTES("port: 1"), "port: 1"},
        {BYTES("\xef\xbb\xbfport: 1"), "port: 1"},
        {BYTES(""), ""},
        {BYTES("\xff\xfe"), ""},
        {BYTES("\xff\xfe"
               "a\0\xe9\0\xac\x20\x3d\xd8\x00\xde"),
         "a\u00e9\u20ac\U0001f600"},
        {BYTES("\xfe\xff"
               "\0a\0\xe9\x20\xac\xd8\x3d\xde\x00"),
         "a\u00e9\u20ac\U0001f600"},
        {BYTES("\xfe\xff\x20\xac"), "\u20ac"},
        {BYTES("\xfe\xff\xff\xff\xdb\xff\xdf\xff"), "\xef\xbf\xbf\xf4\x8f\xbf\xbf"},
        {BYTES("\xfe\xff\xdc\x00\xdc\x00"), NULL},
        {BYTES("\xff\xfe\0\0p\0\0\0"), NULL}, /* UTF-32 */
        {BYTES("\xff\xfe"
               "a"),
         NULL},
        {BYTES("\xff\xfe"
               "\x3d\xd8"),
         NULL},
        {BYTES("\xff\xfe"
               "\x3d\xd8"
               "a\0"),
         NULL},
        {BYTES("\xff\xfe"
               "\x00\xde"),
         NULL},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        int rc = text_file_decode(cases[i].raw, a, &out);
        CU_ASSERT_EQUAL(rc, cases[i].text == NULL ? -EILSEQ : 0);
        if (rc == 0) {
            EQ(out, cases[i].text);
            CU_ASSERT_EQUAL(out.ptr[out.len], '\0');
        }
    }
    arena_free(a);
}

static void test_times(void)
{
    static const struct {
        int64_t ns;
        const char *utc, *india;
    } cases[] = {
        {0, "1970-01-01T00:00:00Z", "1970-01-01T05:30:00+05:30"},
        {1, "1970-01-01T00:00:00.000000001Z", "1970-01-01T05:30:00.000000001+05:30"},
        {-1, "1969-12-31T23:59:59.999999999Z", "1970-01-01T05:29:59.999999999+05:30"},
        {INT64_C(1709251199120000000), "2024-02-29T23:59:59.12Z", "2024-03-01T05:29:59.12+05:30"},
        {INT64_MAX, "2262-04-11T23:47:16.854775807Z", "2262-04-12T05:17:16.854775807+05:30"},
        {INT64_MIN, "1677-09-21T00:12:43.145224192Z", NULL}, /* whose zone was another one then */
    };
    char text[TIME_TEXT_MAX];
    struct tm tm = {.tm_year = 99999999 - 1900, .tm_mon = 11, .tm_mday = 31, .tm_gmtoff = -90L * 60};
    EQ(time_text_tm(&tm, 999999999, text), "99999999-12-31T00:00:00.999999999-01:30"); /* the longest */
    tm.tm_year++;
    EQ(time_text_tm(&tm, 0, text), "");
    tm.tm_year = -1 - 1900;
    EQ(time_text_tm(&tm, 0, text), "");
    EQ(time_text_optional(INT64_MIN, text), "0001-01-01T00:00:00Z");
    EQ(time_text_optional(0, text), "1970-01-01T00:00:00Z");
    EQ(time_text_http(INT64_C(1709251199120000000), text), "Thu, 29 Feb 2024 23:59:59 GMT");
    setenv("TZ", "IST-5:30", 1);
    tzset();
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        EQ(time_text(cases[i].ns, text), cases[i].utc);
        if (cases[i].india != NULL)
            EQ(time_text_local(cases[i].ns, text), cases[i].india);
    }
    setenv("TZ", "NST3:30", 1);
    tzset();
    EQ(time_text_local(0, text), "1969-12-31T20:30:00-03:30");
    setenv("TZ", "UTC0", 1);
    tzset();
    EQ(time_text_local(0, text), "1970-01-01T00:00:00Z");
}

/* time_text has its own calendar. It agrees with the C library's on every day, each at another time. */
static void test_every_day(void)
{
    char text[TIME_TEXT_MAX], expected[TIME_TEXT_MAX];
    const int64_t last = sizeof(time_t) < 8 ? INT32_MAX : INT64_MAX / 1000000000;
    unsigned wrong = 0;
    for (int64_t seconds = -last; seconds <= last; seconds += 86399) {
        struct tm tm;
        time_t t = (time_t)seconds;
        wrong +=
            !slice_eq(time_text(seconds * 1000000000, text), time_text_tm(gmtime_r(&t, &tm), 0, expected));
    }
    CU_ASSERT_EQUAL(wrong, 0);
}

static const struct unit_test tests[] = {UNIT_TEST(test_arena),      UNIT_TEST(test_arena_limit),
                                         UNIT_TEST(test_path),       UNIT_TEST(test_errtext),
                                         UNIT_TEST(test_float_text), UNIT_TEST(test_text_file),
                                         UNIT_TEST(test_times),      UNIT_TEST(test_every_day)};

UNIT_MAIN("base text", tests)
