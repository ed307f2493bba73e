/* Topics and subjects: the tables of docs/spec/mqtt.md, 7.1 and 7.2.
 * covers: MQ-115 MQ-116 MQ-117 MQ-119 */
#include "mqtt/format/topic.h"
#include "unit.h"

#include <midge/subject.h>

static const struct {
    const char *topic, *subject;
} topics[] = {{"foo", "foo"},
              {"/", "/./"},
              {"/foo", "/.foo"},
              {"//", "/././"},
              {"foo/", "foo./"},
              {"///", "/./././"},
              {"foo/bar", "foo.bar"},
              {"//foo", "/./.foo"},
              {"foo//bar", "foo./.bar"},
              {"foo//", "foo././"},
              {"foo///bar", "foo././.bar"},
              {"/foo/", "/.foo./"},
              {".", "//"},
              {"..", "////"},
              {"./", "//./"},
              {"/.", "/.//"},
              {"a.b/c", "a//b.c"},
              {"foo/./bar", "foo.//.bar"},
              {".//.", "//././/"},
              {"//.foo.//", "/././/foo//././"},
              {"foo./bar", "foo//.bar"},
              {"foo/.bar", "foo.//bar"}},
  filters[] = {{"#", ">"},
               {"+", "*"},
               {"/#", "/.>"},
               {"/+", "/.*"},
               {"foo/#", "foo.>"},
               {"+/", "*./"},
               {"foo//#", "foo./.>"},
               {"foo//+//bar", "foo./.*./.bar"},
               {"foo.bar/#", "foo//bar.>"},
               {"foo/*/bar/>", "foo./2A.bar./3E"}},
  lossy[] = {{"foobar", "foo/bar"}, {"foo", "foo/"},         {"foo", "/foo"},
             {"abc", "a/b/c"},      {"foo/bar", "foo/.bar"}, {"a.b", "a///b"}};

#define EACH(list) for (size_t i = 0; i < sizeof(list) / sizeof(list)[0]; i++)

static bool becomes(const char *topic, bool filter, const char *subject)
{
    uint8_t out[64];
    return slice_eq_str(slice_make(out, mqtt_subject_of(slice_str(topic), filter, out)), subject);
}

static bool comes_from(const char *topic, const char *subject)
{
    uint8_t out[64];
    size_t n = mqtt_topic_of(slice_str(subject), out);
    return n == mqtt_topic_of(slice_str(subject), NULL) && slice_eq_str(slice_make(out, n), topic);
}

static void test_topics(void)
{
    EACH(topics)
    {
        CU_ASSERT_TRUE(becomes(topics[i].topic, false, topics[i].subject));
        CU_ASSERT_TRUE(comes_from(topics[i].topic, topics[i].subject));
    }
    EACH(filters)
    CU_ASSERT_TRUE(becomes(filters[i].topic, true, filters[i].subject));
    EACH(lossy)
    CU_ASSERT_TRUE(comes_from(lossy[i].topic, lossy[i].subject));
}

static void test_escapes(void)
{
    CU_ASSERT_TRUE(becomes("Living Room/*/a*b/\t\x7f", false, "Living/20Room./2A.a*b./09/7F"));
    CU_ASSERT_TRUE(becomes("a/+", false, "") && becomes("#", false, ""));
    CU_ASSERT_TRUE(comes_from("a41", "a/41")); /* no escape: as lossy as with the Go server */
    /* Every topic of up to five of these characters comes back from a subject without wildcards or blanks. */
    static const char letters[] = "/. *>20";
    for (unsigned n = 1; n < 8 * 8 * 8 * 8 * 8; n++) {
        char topic[6] = "", subject[MQTT_SUBJECT_ROOM(5) + 1] = "";
        for (unsigned rest = n, i = 0; rest > 0; rest /= 8)
            topic[i++] = letters[rest % 8 % 7];
        slice s = slice_make(subject, mqtt_subject_of(slice_str(topic), false, (uint8_t *)subject));
        CU_ASSERT_TRUE_FATAL(codec_subject_is_literal(s) && mqtt_has_topic(s) && comes_from(topic, subject));
    }
    static const char *const no_topics[] = {
        "", "/", "c++", "a.#", "a\xff", "cmd.op/en", "cmd./open", "cmd.open/", "cmd/.open", "a/41", "a/2A"};
    EACH(no_topics)
    CU_ASSERT_FALSE(mqtt_has_topic(slice_str(no_topics[i])));
}

static void test_filters_of_5(void)
{
    static const char *const valid[] = {"#",  "+",          "a/+/b",      "+/a/#", "/",
                                        "a/", "$share/g/a", "$share/g/#", "$share"};
    static const char *const not[] = {"a+",      "+a",        "a/#/b",     "a#",          "#/a",
                                      "$share/", "$share//a", "$share/g/", "$share/g+/a", "$share/g/a+"};
    EACH(valid)
    CU_ASSERT_TRUE(mqtt_filter_is_valid(slice_str(valid[i])));
    EACH(not)
    CU_ASSERT_FALSE(mqtt_filter_is_valid(slice_str(not[i])));
}

static void test_kinds(void)
{
    CU_ASSERT_TRUE(slice_eq_str(mqtt_parent_of(SLICE_LIT("foo.>")), "foo"));
    CU_ASSERT_EQUAL(mqtt_parent_of(SLICE_LIT(">")).len, 0);
    CU_ASSERT_EQUAL(mqtt_parent_of(SLICE_LIT("foo")).len, 0);
    CU_ASSERT_TRUE(mqtt_starts_with_wildcard(SLICE_LIT(">")) && mqtt_starts_with_wildcard(SLICE_LIT("*")) &&
                   mqtt_starts_with_wildcard(SLICE_LIT("*.a")));
    CU_ASSERT_FALSE(mqtt_starts_with_wildcard(SLICE_LIT("$SYS.>")) ||
                    mqtt_starts_with_wildcard(SLICE_LIT("a.*")));
}

static const struct unit_test tests[] = {UNIT_TEST(test_topics), UNIT_TEST(test_escapes),
                                         UNIT_TEST(test_filters_of_5), UNIT_TEST(test_kinds)};
UNIT_MAIN("mqtt topics", tests)
