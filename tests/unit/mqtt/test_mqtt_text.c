/* Sparkplug's subjects and deaths; properties of MQTT 5 as headers and back. */
#include "mqtt/format/properties.h"
#include "mqtt/format/sparkplug.h"
#include "unit.h"

#include <midge/headers.h>
#include <stdlib.h>

static void test_sparkplug_subjects(void)
{
    struct sparkplug k = sparkplug_of(SLICE_LIT("spBv1//0.G.NBIRTH.N"));
    CU_ASSERT_TRUE(k.birth && !k.death && !k.certificate);
    k = sparkplug_of(SLICE_LIT("spBv1//0.G.DDEATH.N.D"));
    CU_ASSERT_TRUE(k.death && !k.birth);
    k = sparkplug_of(SLICE_LIT("$sparkplug.certificates.spBv1//0.G.DBIRTH.N.D"));
    CU_ASSERT_TRUE(k.birth && k.certificate);
    static const char *const others[] = {"spBv1//0.G.NDATA.N", "spBv1//0.G.NBIRTH", "spBv1//0.G.NBIRTH.N.D.X",
                                         "spBv1//0",           "x.G.NBIRTH.N",      ""};
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        k = sparkplug_of(slice_str(others[i]));
        CU_ASSERT_FALSE(k.birth || k.death);
    }
}

static void check_death(slice payload, slice want)
{
    uint8_t out[64];
    size_t n = sparkplug_death(payload, 300, out);
    CU_ASSERT_TRUE(slice_eq(slice_make(out, n), want));
}

static void test_deaths(void)
{
    check_death(SLICE_EMPTY, SLICE_LIT("\x08\xac\x02"));
    /* the time there is replaced, what stands around it stays */
    check_death(SLICE_LIT("\x12\x01z\x08\x05\x18\x07"), SLICE_LIT("\x12\x01z\x08\xac\x02\x18\x07"));
    check_death(SLICE_LIT("\x18\x07"), SLICE_LIT("\x18\x07\x08\xac\x02"));
    /* no protobuf: an unknown kind of field, a length beyond the end, field 0, a number without end */
    check_death(SLICE_LIT("\x0b\x01"), SLICE_EMPTY);
    check_death(SLICE_LIT("\x12\x05z"), SLICE_EMPTY);
    check_death(slice_make("\x00\x01", 2), SLICE_EMPTY);
    check_death(SLICE_LIT("\x08\xff"), SLICE_EMPTY);
}

static bool grow(struct codec_out *out, size_t need)
{
    uint8_t *p = realloc(out->ptr, need);
    if (p == NULL)
        return false;
    out->ptr = p;
    out->cap = need;
    return true;
}

/* What a subscriber gets of what a publisher said. */
static void test_properties(void)
{
    static const char props[] = "\x26\0\x01k\0\x01v" /* k: v */
                                "\x26\0\x02"
                                "a:\0\x01x" /* no header has such a name */
                                "\x26\0\x01n\0\x03"
                                "1\r\n" /* nor such a value */
                                "\x08\0\x03r/t\x09\0\x02\x01\x02\x02\0\0\0\x0a";
    slice in = slice_make(props, sizeof props - 1), value;
    struct codec_out lines = {.grow = grow}, reply = {.grow = grow}, hdr = {.grow = grow},
                     out = {.grow = grow};
    mqtt_properties_read(in, 1000, &lines, &reply);
    CU_ASSERT_TRUE(slice_eq_str(codec_out_slice(&reply), "r.t"));
    CU_ASSERT_TRUE(slice_eq_str(codec_out_slice(&lines),
                                "k:v\r\nNmqtt-Property:YTo=,eA==\r\nNmqtt-Property:bg==,MQ0K\r\nNmqtt-Reply:"
                                "r.t\r\nNmqtt-Correlation:AQI=\r\n"
                                "Nmqtt-Expires:11000\r\n"));
    codec_out_put(&hdr, SLICE_LIT("NATS/1.0\r\nNmqtt-Pub:1\r\n"));
    codec_out_put(&hdr, codec_out_slice(&lines));
    codec_out_put(&hdr, SLICE_LIT("\r\n"));
    slice block = codec_out_slice(&hdr);
    CU_ASSERT_TRUE(codec_headers_get(block, SLICE_LIT("k"), &value));
    CU_ASSERT_FALSE(mqtt_has_expired(block, 10999));
    CU_ASSERT_TRUE(mqtt_has_expired(block, 11000));
    mqtt_properties_write(block, SLICE_EMPTY, true, 9500, &out);
    static const char want[] = "\x08\0\x03r/t\x26\0\x01k\0\x01v\x26\0\x02"
                               "a:\0\x01x\x26\0\x01n\0\x03"
                               "1\r\n\x09\0\x02\x01\x02\x02\0\0\0\x02";
    CU_ASSERT_TRUE(slice_eq(codec_out_slice(&out), slice_make(want, sizeof want - 1)));
    free(lines.ptr);
    free(reply.ptr);
    free(hdr.ptr);
    free(out.ptr);
}

static bool only_own(void *ctx, slice destination)
{
    (void)ctx;
    return slice_eq_str(destination, "own");
}

static bool has_text(const struct codec_out *out, const char *text)
{
    return out->len > 0 && memmem(out->ptr, out->len, text, strlen(text)) != NULL;
}

/* The properties that a subscriber gets of these lines must be `want`. */
static void check_arrives(slice lines, bool stored, slice want)
{
    struct codec_out hdr = {.grow = grow}, out = {.grow = grow};
    codec_out_put(&hdr, SLICE_LIT("NATS/1.0\r\n"));
    codec_out_put(&hdr, lines);
    codec_out_put(&hdr, SLICE_LIT("\r\n"));
    mqtt_properties_write(codec_out_slice(&hdr), SLICE_EMPTY, stored, 0, &out);
    CU_ASSERT_TRUE(slice_eq(codec_out_slice(&out), want));
    free(hdr.ptr);
    free(out.ptr);
}

/* Every user property arrives unchanged, none steers a shared stream, and only harmless ones act live. */
static void test_user_properties(void)
{
    static const struct {
        const char *name, *value;
        bool acts_live;
    } all[] = {{"Nats-Msg-Id", "1", true},
               {"Nats-TTL", "1s", true},
               {"nats-rollup", "all", true},
               {"Nats-Trace-Dest", "own", true},
               {"Nats-Trace-Dest", "not", false},
               {"Nats-Trace-Hop", "1", false},
               {"Nats-Request-Info", "{}", false},
               {"Nats-X", "1\r\nNats-Y:2", false},
               {"Nmqtt-Pub", "2", false},
               {"", "", false},
               {"a b", " c ", false},
               {"gr\xc3\xb6n", "\t", false}};
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        const struct codec_mqtt_property p = {.id = CODEC_MQTT_USER_PROPERTY,
                                              .value = CODEC_MQTT_PAIR,
                                              .text = slice_str(all[i].name),
                                              .pair = slice_str(all[i].value)};
        struct codec_out sent = {.grow = grow}, lines = {.grow = grow}, live = {.grow = grow};
        mqtt_property_put(&sent, &p);
        mqtt_properties_read(codec_out_slice(&sent), 0, &lines, NULL);
        CU_ASSERT_TRUE(slice_starts(codec_out_slice(&lines), SLICE_LIT("Nmqtt-Property:")));
        mqtt_properties_expose(codec_out_slice(&lines), only_own, NULL, &live);
        CU_ASSERT_EQUAL(has_text(&live, "ats-"), all[i].acts_live);
        check_arrives(codec_out_slice(&lines), true, codec_out_slice(&sent));
        check_arrives(codec_out_slice(&live), false, codec_out_slice(&sent));
        free(sent.ptr);
        free(lines.ptr);
        free(live.ptr);
    }
}

/* Headers of a NATS publisher cannot make an invalid packet. */
static void test_foreign_headers(void)
{
    check_arrives(SLICE_LIT("a:\xff\r\nNmqtt-Reply:c++\r\nNmqtt-Content-Type:\xc3\r\nNmqtt-Property:x\r\n"),
                  false, SLICE_EMPTY);
    check_arrives(SLICE_LIT("Nmqtt-Format:1\r\nNmqtt-Format:1\r\n"), false, SLICE_LIT("\x01\x01"));
}

static void test_only_a_device_sends_a_device_control_characters(void)
{
    check_arrives(SLICE_LIT("A:x\ty\r\nB:\xc2\x85\r\nC:\xef\xbf\xbe\r\nD\xc2\x9f:1\r\nE:\xc3\xbc\r\n"
                            "Nmqtt-Content-Type:a\tb\r\n"),
                  true, SLICE_LIT("\x26\0\1E\0\2\xc3\xbc"));
    const slice own = SLICE_LIT("\x26\0\1k\0\3x\ty\3\0\3x\ty");
    struct codec_out lines = {.grow = grow}, reply = {.grow = grow};
    mqtt_properties_read(own, 0, &lines, &reply);
    check_arrives(codec_out_slice(&lines), true, own);
    free(lines.ptr);
}

static const struct unit_test tests[] = {UNIT_TEST(test_only_a_device_sends_a_device_control_characters),
                                         UNIT_TEST(test_user_properties),
                                         UNIT_TEST(test_foreign_headers),
                                         UNIT_TEST(test_sparkplug_subjects),
                                         UNIT_TEST(test_deaths),
                                         UNIT_TEST(test_properties)};
UNIT_MAIN("mqtt texts", tests)
