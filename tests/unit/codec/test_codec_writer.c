/* Events that a program builds or edits, the writers of whole messages, and the reasons for refusals. */
#include "unit.h"
#include <midge/all.h>

#define S(text) SLICE_LIT(text)

static uint8_t room[512];
static struct codec_out out;

static struct codec_out *fresh(void)
{
    out = codec_out_on(room, sizeof(room));
    return &out;
}

static bool wrote(enum codec_refusal why, slice bytes)
{
    return why == CODEC_ACCEPTED && slice_eq(codec_out_slice(&out), bytes);
}

#define WRITES(call, bytes) CU_ASSERT(wrote(call, S(bytes)))
#define REFUSES(call, why)  CU_ASSERT((call) == CODEC_REFUSED_##why && out.len == 0)

static struct codec_client_event parsed(slice in)
{
    struct codec_client parser;
    struct codec_client_event e;
    codec_client_init(&parser);
    parser.headers = true;
    CU_ASSERT_EQUAL(codec_client_next(&parser, &in, &e), CODEC_EVENT);
    return e;
}

static void test_a_payload_needs_no_flag_and_no_size(void)
{
    struct codec_client_event pub = {.kind = CODEC_CLIENT_PUB,
                                     .pub = {.subject = S("a"), .payload = S("hi")}};
    struct codec_server_event msg = {
        .kind = CODEC_SERVER_MSG, .msg = {.subject = S("a"), .sid = S("1"), .size = 2, .payload = S("hi")}};
    struct codec_mqtt_event mqtt = {
        .type = CODEC_MQTT_PUBLISH, .version = 4, .publish = {.topic = S("t"), .payload = S("hi")}};
    struct codec_fabric_event lmsg = {
        .kind = CODEC_FABRIC_MSG, .verb = CODEC_VERB_LMSG, .msg = {.subject = S("a"), .payload = S("hi")}};
    WRITES(codec_write_client(fresh(), &pub), "PUB a 2\r\nhi\r\n");
    WRITES(codec_write_server(fresh(), &msg), "MSG a 1 2\r\nhi\r\n");
    WRITES(codec_write_mqtt(fresh(), &mqtt), "\x30\5\0\1thi");
    CU_ASSERT(slice_eq_str(slice_make(room, codec_fabric_encode(CODEC_LEAF, &lmsg, room, sizeof(room))),
                           "LMSG a 2\r\nhi\r\n"));
    pub.pub.size = 3;
    REFUSES(codec_write_client(fresh(), &pub), PAYLOAD_SIZE);
}

static void test_edits_of_parsed_events(void)
{
    struct codec_client_event e = parsed(S("PUB a r 02\r\nhi\r\n"));
    WRITES(codec_write_client(fresh(), &e), "PUB a r 02\r\nhi\r\n");
    e.pub.reply = SLICE_EMPTY;
    e.pub.payload = S("hello");
    e.pub.size = 5;
    WRITES(codec_write_client(fresh(), &e), "PUB a 5\r\nhello\r\n");
    WRITES(codec_write_pub(fresh(), &e.pub, S("NATS/1.0\r\n\r\n"), S("x")),
           "HPUB a 12 13\r\nNATS/1.0\r\n\r\nx\r\n");
    REFUSES(codec_write_pub(fresh(), &e.pub, S("NATS/1.0\r\n"), S("x")), HEADER_BLOCK);
    e = parsed(S("UNSUB 1 5\r\n"));
    e.unsub.max = 6;
    WRITES(codec_write_client(fresh(), &e), "UNSUB 1 6\r\n");
    e.unsub.max = 0;
    e.unsub.has_max = false;
    WRITES(codec_write_client(fresh(), &e), "UNSUB 1\r\n");
}

static void test_nats_writers(void)
{
    struct codec_header headers[] = {{S("A"), S("1")}, {S("My Key"), SLICE_EMPTY}};
    WRITES(codec_write_publish(fresh(), S("a"), S("r"), headers, 2, S("x")),
           "HPUB a r 28 29\r\nNATS/1.0\r\nA: 1\r\nMy Key: \r\n\r\nx\r\n");
    WRITES(codec_write_publish(fresh(), S("a"), SLICE_EMPTY, NULL, 0, SLICE_EMPTY), "PUB a 0\r\n\r\n");
    WRITES(codec_write_subscribe(fresh(), S("a.>"), S("q"), S("1")), "SUB a.> q 1\r\n");
    WRITES(codec_write_unsubscribe(fresh(), S("1"), 3), "UNSUB 1 3\r\n");
    WRITES(codec_write_pong(fresh()), "PONG\r\n");
    REFUSES(codec_write_publish(fresh(), S("a..b"), SLICE_EMPTY, NULL, 0, SLICE_EMPTY), SUBJECT);
    REFUSES(codec_write_publish(fresh(), S("a"), S("r\r"), NULL, 0, SLICE_EMPTY), REPLY);
    REFUSES(codec_write_subscribe(fresh(), S("a"), S("q q"), S("1")), QUEUE);
    REFUSES(codec_write_subscribe(fresh(), S("a"), SLICE_EMPTY, SLICE_EMPTY), SID);
    headers[1].value = S("x\r\nB: 2");
    REFUSES(codec_write_publish(fresh(), S("a"), SLICE_EMPTY, headers, 2, SLICE_EMPTY), HEADER_VALUE);
    headers[0].name = S("A:");
    REFUSES(codec_write_publish(fresh(), S("a"), SLICE_EMPTY, headers, 2, SLICE_EMPTY), HEADER_NAME);
}

static void test_a_message_that_does_not_fit_leaves_the_output(void)
{
    for (size_t cap = 6; cap < 6 + 13; cap++) {
        out = codec_out_on(room, cap);
        CU_ASSERT_EQUAL(codec_write_ping(&out), CODEC_ACCEPTED);
        CU_ASSERT_EQUAL(codec_write_publish(&out, S("a"), SLICE_EMPTY, NULL, 0, S("hi")),
                        CODEC_REFUSED_NO_ROOM);
        CU_ASSERT(slice_eq_str(codec_out_slice(&out), "PING\r\n"));
    }
}

static void test_connect(void)
{
    uint8_t strings[256];
    struct codec_arena arena = codec_arena_on(strings, sizeof(strings));
    struct codec_connect options = {.verbose = true};
    struct codec_info info = {.port = 0};
    CU_ASSERT_EQUAL(
        codec_write_connect(fresh(), &(struct codec_login){.user = S("u"), .password = S("\"\n")}),
        CODEC_ACCEPTED);
    CU_ASSERT(codec_connect_read(&options, parsed(codec_out_slice(&out)).text, &arena, NULL));
    CU_ASSERT(options.headers && options.echo && !options.verbose && slice_eq_str(options.pass, "\"\n"));
    CU_ASSERT(slice_eq_str(options.version, codec_version()) &&
              codec_version_number() == CODEC_VERSION_NUMBER);
    CU_ASSERT_EQUAL(codec_write_connect(fresh(), NULL), CODEC_ACCEPTED);
    REFUSES(codec_write_connect(fresh(), &(struct codec_login){.password = S("\xff")}), STRING);
    CU_ASSERT_FALSE(codec_info_read(&info, S("{"), &arena, NULL));

    WRITES(codec_write_json_member(fresh(), S("{\"Name\":1, \"new\":[1, {}],\"name\":2}"), S("name"),
                                   S("\"x\"")),
           "{\"new\":[1, {}],\"name\":\"x\"}");
    WRITES(codec_write_json_member(fresh(), S("{\"a\":1} "), S("a"), SLICE_EMPTY), "{}");
    REFUSES(codec_write_json_member(fresh(), S("[]"), S("a"), S("1")), JSON);
    REFUSES(codec_write_json_member(fresh(), S("{}"), S("a"), S("1,\"b\":2")), JSON);
}

static void test_header_writers(void)
{
    codec_headers_set(fresh(), S("NATS/1.0\r\nT: a\r\nB: 1\r\nT: b\r\n\r\n"), S("T"), S("mine"));
    WRITES(CODEC_ACCEPTED, "NATS/1.0\r\nB: 1\r\nT: mine\r\n\r\n");
    codec_headers_set(fresh(), S("NATS/1.0\r\nB: 1\nT: hidden\r\n\r\n"), S("T"), S("mine"));
    CU_ASSERT_FALSE(codec_out_ok(&out));
    codec_headers_field(fresh(), S("A"), S("1\r\nB: 2"));
    codec_headers_end(&out);
    CU_ASSERT_FALSE(codec_out_ok(&out));
    codec_headers_begin(fresh(), 503, S("x\r\nB: 2"));
    CU_ASSERT_FALSE(codec_out_ok(&out));
}

static void test_mqtt_writers(void)
{
    const struct codec_mqtt_property type[] = {{.id = CODEC_MQTT_CONTENT_TYPE, .text = S("c")},
                                               {.id = CODEC_MQTT_CONTENT_TYPE}};
    struct codec_mqtt_filter filter = {.filter = S("a/#"), .qos = 1};
    struct codec_mqtt_publish p = {.topic = S("t"), .qos = 1, .packet_id = 2, .payload = S("x")};
    WRITES(codec_write_mqtt_connect(fresh(), 4, S("i"), SLICE_EMPTY, SLICE_EMPTY, 9),
           "\x10\x0d\0\4MQTT\4\2\0\x09\0\1i");
    WRITES(codec_write_mqtt_subscribe(fresh(), 5, 1, &filter, 1), "\x82\x09\0\1\0\0\3a/#\1");
    WRITES(codec_write_mqtt_unsubscribe(fresh(), 4, 1, &filter, 1), "\xa2\7\0\1\0\3a/#");
    WRITES(codec_write_mqtt_publish(fresh(), 5, &p, type, 1), "\x32\x0b\0\1t\0\2\4\3\0\1cx");
    WRITES(codec_write_mqtt_publish(fresh(), 4, &p, type, 1), "\x32\6\0\1t\0\2x");
    WRITES(codec_write_mqtt_ack(fresh(), CODEC_MQTT_PUBREL, 2), "\x62\2\0\2");
    REFUSES(codec_write_mqtt_publish(fresh(), 5, &p, type, 2), PROPERTY);
    REFUSES(codec_write_mqtt_publish(fresh(), 0, &p, NULL, 0), VERSION);
    REFUSES(codec_write_mqtt_bare(fresh(), CODEC_MQTT_PUBLISH), KIND);
    p.packet_id = 0;
    REFUSES(codec_write_mqtt_publish(fresh(), 4, &p, NULL, 0), PACKET_ID);
    p.topic = S("lang/c++");
    REFUSES(codec_write_mqtt_publish(fresh(), 4, &p, NULL, 0), TOPIC);
    p.topic = S("caf\xe9");
    REFUSES(codec_write_mqtt_publish(fresh(), 4, &p, NULL, 0), STRING);
    filter.filter = S("a/#/b");
    REFUSES(codec_write_mqtt_subscribe(fresh(), 4, 1, &filter, 1), FILTER);
}

static struct codec_mqtt_event read_packet(slice in, size_t cap)
{
    static uint8_t buffer[64];
    struct codec_reader r;
    struct codec_mqtt_event e;
    codec_reader_for_mqtt(&r, buffer, cap, CODEC_MQTT_FROM_ANY, 4);
    r.skip_large = true;
    CU_ASSERT_EQUAL(codec_read_mqtt(&r, &in, &e), CODEC_EVENT);
    return e;
}

static void test_a_message_without_its_payload_is_refused(void)
{
    struct codec_mqtt_event mqtt = read_packet(S("\x30\x0c\0\1t123456789"), 8);
    REFUSES(codec_write_mqtt(fresh(), &mqtt), NO_PAYLOAD);
    REFUSES(codec_write_mqtt_publish(fresh(), 5, &mqtt.publish, NULL, 0), NO_PAYLOAD);
    mqtt.publish.payload = S("x");
    WRITES(codec_write_mqtt_publish(fresh(), 4, &mqtt.publish, NULL, 0), "\x30\4\0\1tx");
    struct codec_client_event pub = parsed(S("PUB a 9\r\n"));
    REFUSES(codec_write_client(fresh(), &pub), NO_PAYLOAD);
    REFUSES(codec_write_pub(fresh(), &pub.pub, SLICE_EMPTY, pub.pub.payload), NO_PAYLOAD);
    WRITES(codec_write_pub(fresh(), &pub.pub, SLICE_EMPTY, S("x")), "PUB a 1\r\nx\r\n");
    pub.pub.size = 0;
    WRITES(codec_write_client(fresh(), &pub), "PUB a 0\r\n\r\n");
    struct codec_server_event msg = {.kind = CODEC_SERVER_MSG,
                                     .msg = {.subject = S("a"), .sid = S("1"), .size = 9}};
    REFUSES(codec_write_server(fresh(), &msg), NO_PAYLOAD);
    REFUSES(codec_write_msg(fresh(), &msg.msg, SLICE_EMPTY, msg.msg.payload), NO_PAYLOAD);
    msg.msg.size = 0;
    WRITES(codec_write_server(fresh(), &msg), "MSG a 1 0\r\n\r\n");
    REFUSES(codec_write_client(fresh(), &(struct codec_client_event){.kind = CODEC_CLIENT_PAYLOAD}), KIND);
    REFUSES(codec_write_server(fresh(), &(struct codec_server_event){.kind = CODEC_SERVER_PAYLOAD}), KIND);
    REFUSES(codec_write_mqtt(fresh(), &(struct codec_mqtt_event){.type = CODEC_MQTT_PAYLOAD}), KIND);
}

static void test_no_edit_is_ignored(void)
{
    struct codec_mqtt_filter f;
    slice list = S("\0\1t\2");
    CU_ASSERT_FATAL(codec_mqtt_filter_next(&list, true, &f));
    WRITES(codec_write_mqtt_subscribe(fresh(), 4, 1, &f, 1), "\x82\6\0\1\0\1t\2");
    f.qos = 0;
    uint8_t entry[4];
    CU_ASSERT(codec_mqtt_filter_encode(&f, true, entry, sizeof entry) == 4 && entry[3] == 0);
    WRITES(codec_write_mqtt_subscribe(fresh(), 4, 1, &f, 1), "\x82\6\0\1\0\1t\0");

    struct codec_mqtt_event e = read_packet(S("\x10\x19\0\4MQTT\4\xc6\0\0\0\1i\0\1w\0\1m\0\1u\0\1p"), 64);
    bool *const flags[] = {&e.connect.has_will, &e.connect.has_user, &e.connect.has_password};
    for (size_t i = 0; i < 3; i++) {
        *flags[i] = false;
        REFUSES(codec_write_mqtt(fresh(), &e), PARTIAL_EDIT);
        CU_ASSERT_EQUAL(codec_mqtt_encode(&e, NULL, 0), 0);
        *flags[i] = true;
    }
    e.connect.has_password = false;
    e.connect.password = SLICE_EMPTY;
    WRITES(codec_write_mqtt(fresh(), &e), "\x10\x16\0\4MQTT\4\x86\0\0\0\1i\0\1w\0\1m\0\1u");
}

static void test_an_empty_response_topic_is_refused(void)
{
    const struct codec_mqtt_property empty = {.id = CODEC_MQTT_RESPONSE_TOPIC},
                                     type = {.id = CODEC_MQTT_CONTENT_TYPE};
    struct codec_mqtt_publish p = {.topic = S("t")};
    REFUSES(codec_write_mqtt_publish(fresh(), 5, &p, &empty, 1), TOPIC);
    p.properties = S("\x08\0\0");
    REFUSES(codec_write_mqtt_publish(fresh(), 5, &p, NULL, 0), TOPIC);
    REFUSES(codec_write_mqtt_publish(fresh(), 5, &p, &type, 1), TOPIC);
    const struct codec_mqtt_event e = {.type = CODEC_MQTT_PUBLISH, .version = 5, .publish = p};
    CU_ASSERT_EQUAL(codec_mqtt_encode(&e, NULL, 0), 0);
    WRITES(codec_write_mqtt_publish(fresh(), 4, &p, NULL, 0), "\x30\3\0\1t");
}

static void test_reason_codes(void)
{
    struct codec_mqtt_event e = {
        .type = CODEC_MQTT_CONNACK, .version = 5, .connack.reason = CODEC_MQTT_RC_NOT_AUTHORIZED};
    WRITES(codec_write_mqtt(fresh(), &e), "\x20\3\0\x87\0");
    e.version = 4;
    REFUSES(codec_write_mqtt(fresh(), &e), REASON_CODE);
    CU_ASSERT_EQUAL(codec_mqtt_encode(&e, NULL, 0), 0);
    e.connack.reason = 0x10; /* The Go server sends this code. */
    WRITES(codec_write_mqtt(fresh(), &e), "\x20\2\0\x10");
    e.connack.reason = CODEC_MQTT_V4_NOT_AUTHORIZED;
    WRITES(codec_write_mqtt(fresh(), &e), "\x20\2\0\5");
    e.version = 5;
    REFUSES(codec_write_mqtt(fresh(), &e), REASON_CODE);
    e.connack = (struct codec_mqtt_connack){.session_present = true, .reason = CODEC_MQTT_RC_BANNED};
    REFUSES(codec_write_mqtt(fresh(), &e), FLAGS);

    e = (struct codec_mqtt_event){
        .type = CODEC_MQTT_SUBACK, .version = 4, .codes = {.packet_id = 1, .codes = S("\2\x87")}};
    REFUSES(codec_write_mqtt(fresh(), &e), REASON_CODE);
    e.codes.codes = S("\2\x80");
    WRITES(codec_write_mqtt(fresh(), &e), "\x90\4\0\1\2\x80");
    e = (struct codec_mqtt_event){.type = CODEC_MQTT_PUBACK,
                                  .version = 4,
                                  .ack = {.packet_id = 1, .reason = CODEC_MQTT_RC_QUOTA_EXCEEDED}};
    REFUSES(codec_write_mqtt(fresh(), &e), REASON_CODE);
    e.ack.reason = CODEC_MQTT_RC_NO_MATCHING_SUBSCRIBERS;
    WRITES(codec_write_mqtt(fresh(), &e), "\x40\2\0\1");

    CU_ASSERT_STRING_EQUAL(codec_mqtt_reason_text(4, CODEC_MQTT_CONNACK, 2), "identifier rejected");
    CU_ASSERT_STRING_EQUAL(codec_mqtt_reason_text(4, CODEC_MQTT_SUBACK, 2), "granted QoS 2");
    CU_ASSERT_STRING_EQUAL(codec_mqtt_reason_text(5, CODEC_MQTT_DISCONNECT, 0x8e), "session taken over");
    CU_ASSERT_STRING_EQUAL(codec_mqtt_reason_text(5, CODEC_MQTT_CONNACK, 0x8e), "unknown reason code");
    /* How many codes MQTT 5 lists for each type of packet. */
    static const unsigned counts[] = {0, 0, 22, 0, 9, 9, 2, 2, 0, 12, 0, 7, 0, 0, 30, 3, 0};
    for (unsigned type = 0; type <= CODEC_MQTT_PAYLOAD; type++) {
        unsigned n = 0;
        for (unsigned code = 0; code < 256; code++)
            n += codec_mqtt_reason_is_valid(5, (enum codec_mqtt_type)type, (uint8_t)code);
        CU_ASSERT_EQUAL(n, counts[type]);
    }
}

static void test_user_properties_as_headers(void)
{
    static const struct {
        const char *name, *value, *header_name, *header_value;
    } cases[] = {{"k", "a: b", "k", "a: b"},
                 {"Nats", "", "Nats", ""},
                 {"a:", "x", "Nmqtt-Property", "YTo=,eA=="},
                 {"n", "1\r\n", "Nmqtt-Property", "bg==,MQ0K"},
                 {"", "", "Nmqtt-Property", ","},
                 {"NATS-x", "", "Nmqtt-Property", "TkFUUy14,"},
                 {"Nmqtt-", "", "Nmqtt-Property", "Tm1xdHQt,"}};
    uint8_t decoded[16];
    struct codec_mqtt_property p;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        slice name = slice_str(cases[i].header_name), value = SLICE_EMPTY;
        codec_headers_begin(fresh(), 0, SLICE_EMPTY);
        codec_user_property_to_header(&out, slice_str(cases[i].name), slice_str(cases[i].value));
        codec_headers_end(&out);
        CU_ASSERT(codec_headers_block_is_valid(codec_out_slice(&out)));
        CU_ASSERT(codec_headers_get(codec_out_slice(&out), name, &value) &&
                  slice_eq_str(value, cases[i].header_value));
        CU_ASSERT(codec_user_property_from_header(name, value, decoded, &p) &&
                  p.id == CODEC_MQTT_USER_PROPERTY);
        CU_ASSERT(slice_eq_str(p.text, cases[i].name) && slice_eq_str(p.pair, cases[i].value));
    }
    CU_ASSERT_FALSE(codec_user_property_from_header(S("Nmqtt-Pub"), S("1"), decoded, &p));
    CU_ASSERT_FALSE(codec_user_property_from_header(S("Nmqtt-Property"), S("eA=="), decoded, &p));
    CU_ASSERT_FALSE(codec_user_property_from_header(S("Nmqtt-Property"), S("eA==,e"), decoded, &p));
}

static void test_portable_text(void)
{
    static const char *const portable[] = {
        "", " ~", "\xc2\xa0", "\xef\xb7\x8f", "\xef\xb7\xb0", "\xef\xbf\xbd", "\xf4\x8f\xbf\xbd"};
    static const char *const others[] = {"a\t",          "\x1f",         "\x7f",
                                         "\xc2\x80",     "\xc2\x9f",     "\xef\xb7\x90",
                                         "\xef\xb7\xaf", "\xef\xbf\xbe", "\xf0\x9f\xbf\xbf",
                                         "\xed\xa0\x80", "\xc3",         "\xff"};
    for (size_t i = 0; i < sizeof(portable) / sizeof(portable[0]); i++)
        CU_ASSERT(codec_mqtt_text_is_portable(slice_str(portable[i])));
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++)
        CU_ASSERT_FALSE(codec_mqtt_text_is_portable(slice_str(others[i])));
    CU_ASSERT_FALSE(codec_mqtt_text_is_portable(S("a\0")));
}

static void test_topics(void)
{
    WRITES(codec_topic_to_subject(fresh(), S("/v1.2/my room//*")), "/.v1//2.my/20room././2A");
    WRITES(codec_topic_filter_to_subject(fresh(), S("a/+/#")), "a.*.>");
    WRITES(codec_subject_to_topic(fresh(), S("v1//2.my/20room")), "v1.2/my room");
    WRITES(codec_subject_to_topic_filter(fresh(), S("a.*.>")), "a/+/#");
    REFUSES(codec_topic_to_subject(fresh(), S("a/+")), TOPIC);
    REFUSES(codec_subject_to_topic(fresh(), S("lang.c++")), NO_TOPIC);
    REFUSES(codec_subject_to_topic(fresh(), S("a/b")), NO_TOPIC);
    REFUSES(codec_subject_to_topic(fresh(), S("a.*")), NO_TOPIC);
    out = codec_out_on(room, 2);
    REFUSES(codec_topic_to_subject(&out, S("a/b")), NO_ROOM);
}

static void test_every_byte_at_every_place_of_a_topic(void)
{
    for (size_t len = 1; len < 20; len++) {
        for (size_t i = 0; i < len * 256; i++) {
            uint8_t topic[20], byte = (uint8_t)i;
            memset(topic, ',', len);
            topic[i / 256] = byte;
            CU_ASSERT_EQUAL(codec_topic_is_valid(slice_make(topic, len)),
                            byte != 0 && byte != '+' && byte != '#' && byte < 0x80);
        }
    }
}

static void test_every_refusal_has_a_sentence(void)
{
    for (int why = CODEC_ACCEPTED; why <= CODEC_REFUSED_PARTIAL_EDIT; why++)
        CU_ASSERT_STRING_NOT_EQUAL(codec_refusal_text((enum codec_refusal)why), "unknown error");
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_a_payload_needs_no_flag_and_no_size),
    UNIT_TEST(test_edits_of_parsed_events),
    UNIT_TEST(test_nats_writers),
    UNIT_TEST(test_a_message_that_does_not_fit_leaves_the_output),
    UNIT_TEST(test_connect),
    UNIT_TEST(test_header_writers),
    UNIT_TEST(test_mqtt_writers),
    UNIT_TEST(test_a_message_without_its_payload_is_refused),
    UNIT_TEST(test_no_edit_is_ignored),
    UNIT_TEST(test_an_empty_response_topic_is_refused),
    UNIT_TEST(test_reason_codes),
    UNIT_TEST(test_user_properties_as_headers),
    UNIT_TEST(test_portable_text),
    UNIT_TEST(test_topics),
    UNIT_TEST(test_every_byte_at_every_place_of_a_topic),
    UNIT_TEST(test_every_refusal_has_a_sentence),
};
UNIT_MAIN("codec_writer", tests)
