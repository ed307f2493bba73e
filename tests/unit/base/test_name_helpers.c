/* Escapes of names, lower case and the bound of durations. */
#include "base/duration.h"
#include "base/letter_case.h"
#include "base/name_escape.h"
#include "unit.h"

#include <math.h>

static void test_names_are_escaped_and_read_back(void)
{
    static const struct {
        const char *name;
        enum name_place place;
        const char *text;
    } rows[] = {
        {"a.b", NAME_IN_SUBJECT, "a.b"},     {"a.b", NAME_AS_TOKEN, "a%2Eb"},
        {"5%", NAME_AS_TOKEN, "5%"},         {"5 %.", NAME_IN_SUBJECT, "5%20%25%2E"},
        {"a.>", NAME_IN_SUBJECT, "a%2E%3E"}, {"a*", NAME_AS_TOKEN, "a*"},
        {"PING", NAME_AS_TOKEN, "%50ING"},   {"a/b", NAME_AS_FILE, "a%2Fb"},
        {"..", NAME_AS_FILE, "%2E%2E"},      {"a. b", NAME_AS_FILE, "a. b"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char text[64], name[64];
        struct codec_out escaped = codec_out_on(text, sizeof text), back = codec_out_on(name, sizeof name);
        bool stays = strcmp(rows[i].name, rows[i].text) == 0;
        name_put(&escaped, slice_str(rows[i].name), rows[i].place);
        CU_ASSERT_TRUE(slice_eq_str(codec_out_slice(&escaped), rows[i].text));
        CU_ASSERT_EQUAL(name_unescape(&back, slice_str(rows[i].text), rows[i].place), !stays);
        CU_ASSERT_TRUE(stays || slice_eq_str(codec_out_slice(&back), rows[i].name));
    }
}

/* Otherwise two texts would stand for one name. */
static void test_only_the_written_form_is_read(void)
{
    static const char *const texts[] = {"", "%", "%2", "%2e", "%41", "%41%2E", "a.%20", "%2G"};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        char name[16];
        struct codec_out out = codec_out_on(name, sizeof name);
        CU_ASSERT_FALSE(name_unescape(&out, slice_str(texts[i]), NAME_AS_TOKEN));
    }
}

static void test_lower_case(void)
{
    uint8_t text[] = "ZONE:\xc3\x96\xc5\x81\xc5\xb8\xce\xa9\xd0\xaf\xe1\xba\xa0\xc3\x97\xc4";
    const slice lower = SLICE_LIT("zone:\xc3\xb6\xc5\x82\xc3\xbf\xcf\x89\xd1\x8f\xe1\xba\xa1\xc3\x97\xc4");
    CU_ASSERT_TRUE(text_equal_lower(slice_make(text, sizeof text - 1), lower));
    text_to_lower(text, sizeof text - 1);
    CU_ASSERT_TRUE(slice_eq(slice_make(text, sizeof text - 1), lower));
    CU_ASSERT_FALSE(text_equal_lower(SLICE_LIT("\xc4"), SLICE_LIT("\xe4")));
    CU_ASSERT_FALSE(text_equal_lower(SLICE_LIT("\xc3\xb6"), SLICE_LIT("oe")));
}

static void test_durations_saturate(void)
{
    CU_ASSERT_EQUAL(duration_clamp(INT64_MAX), DURATION_MAX);
    CU_ASSERT_EQUAL(duration_times(NS_PER_SECOND, INT64_MIN), -DURATION_MAX);
    CU_ASSERT_EQUAL(duration_times(NS_PER_SECOND, 3), 3 * NS_PER_SECOND);
    CU_ASSERT_EQUAL(duration_of_seconds(1e30), DURATION_MAX);
    CU_ASSERT_EQUAL(duration_of_seconds(0.5), 500 * NS_PER_MS);
    CU_ASSERT_EQUAL(duration_of_seconds(NAN), 0);
}

static const struct unit_test tests[] = {UNIT_TEST(test_names_are_escaped_and_read_back),
                                         UNIT_TEST(test_only_the_written_form_is_read),
                                         UNIT_TEST(test_lower_case), UNIT_TEST(test_durations_saturate)};

UNIT_MAIN("name helpers", tests)
