/* Packets that midge cannot store, or that only MQTT 3.1 allows, do not end the connection. */
#include "cases/mqtt/mqtt_rig.h"

#define ACCEPTED SLICE_LIT("\x20\2\0\0")

/* Publishes on "t" with two user properties of `size` bytes each, and returns whether this reply comes. */
static bool with_properties(struct sim_client *c, uint8_t qos, bool retain, size_t size, slice reply)
{
    static uint8_t text[40000], properties[90000], packet[91000];
    const struct codec_mqtt_property pair = {.id = CODEC_MQTT_USER_PROPERTY,
                                             .value = CODEC_MQTT_PAIR,
                                             .text = SLICE_LIT("k"),
                                             .pair = slice_make(memset(text, 'v', size), size)};
    size_t len = codec_mqtt_property_encode(&pair, properties, sizeof properties);
    len += codec_mqtt_property_encode(&pair, properties + len, sizeof properties - len);
    const struct codec_mqtt_event e = {.type = CODEC_MQTT_PUBLISH,
                                       .version = 5,
                                       .publish = {.topic = SLICE_LIT("t"),
                                                   .qos = qos,
                                                   .retain = retain,
                                                   .packet_id = 1,
                                                   .properties = slice_make(properties, len),
                                                   .payload = SLICE_LIT("x"),
                                                   .size = 1,
                                                   .payload_complete = true}};
    return exchange(c, slice_make(packet, codec_mqtt_encode(&e, packet, sizeof packet)), reply);
}

static void properties_that_cannot_be_stored_are_refused_in_the_ack(void)
{
    add_server("", JETSTREAM);
    struct sim_client *reader = log_in(0, 'r', false), *c = log_in_v5(0);
    NEED(exchange(reader, SUBSCRIBE_T, SUBACK));
    for (int retain = 0; retain < 2; retain++) {
        for (size_t size = 32760; size <= 40000; size += 7240) {
            CU_ASSERT_TRUE(with_properties(c, 1, retain, size, SLICE_LIT("\x40\3\0\1\x83")));
            CU_ASSERT_TRUE(with_properties(c, 2, retain, size, SLICE_LIT("\x50\3\0\1\x83")));
        }
        CU_ASSERT_TRUE(receives(reader, ""));
        CU_ASSERT_TRUE(with_properties(c, 1, retain, 32400, PUBACK));
        CU_ASSERT_TRUE(with_properties(c, 2, retain, 32400, PUBREC) && exchange(c, PUBREL, PUBCOMP));
        CU_ASSERT_TRUE(receives(reader, "xx"));
    }
    end();
}

static bool is_accepted(slice connect)
{
    return exchange(sim_peer_new(servers[0], MQTT_PORT), connect, ACCEPTED);
}

#define OLD(length, flags, rest) SLICE_LIT("\x10" length "\0\6MQIsdp\3" flags "\0\0\0\1i" rest)

static void the_length_of_an_old_connect_overrules_its_flags(void)
{
    add_server("", JETSTREAM);
    CU_ASSERT_TRUE(is_accepted(OLD("\x0f", "\x82", "")));           /* no user name */
    CU_ASSERT_TRUE(is_accepted(OLD("\x0f", "\xc2", "")));           /* nor a password */
    CU_ASSERT_TRUE(is_accepted(OLD("\x12", "\xc2", "\0\1u")));      /* no password */
    CU_ASSERT_TRUE(is_accepted(OLD("\x15", "\x86", "\0\1w\0\1m"))); /* no user name after the will */
    CU_ASSERT_TRUE(is_accepted(OLD("\x0f", "\x2b", ""))); /* the reserved flag, and those of an absent will */
    CU_ASSERT_FALSE(is_accepted(OLD("\x11", "\x82", "\0\1")));
    CU_ASSERT_FALSE(is_accepted(SLICE_LIT("\x10\x0d\0\4MQTT\4\x82\0\0\0\1i")));
    end();
    add_server("", JETSTREAM "authorization { user: u, password: p }");
    CU_ASSERT_FALSE(is_accepted(OLD("\x12", "\xc2", "\0\1u")));
    CU_ASSERT_TRUE(is_accepted(OLD("\x15", "\xc2", "\0\1u\0\1p")));
    end();
}

static const struct unit_test tests[] = {
    UNIT_TEST(properties_that_cannot_be_stored_are_refused_in_the_ack),
    UNIT_TEST(the_length_of_an_old_connect_overrules_its_flags),
};
UNIT_MAIN("MQTT unusual packets", tests)
