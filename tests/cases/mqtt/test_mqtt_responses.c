/* The responses to stored MQTT requests cross a service import without the memory of any server, and within
 * the terms of the export. */
#include "mqtt_rig.h"

enum { TOPIC = 256 };

#define STREAMED "response_type: stream, "
#define SERVICE  "{service: {account: A, subject: t}, to: u}"

static void run(int seconds)
{
    sim_server_run(servers[0], seconds * SECOND);
}

/* B imports "t" of A as "u", and "v" of C, which imports "t" of A in turn. */
static void start(const char *terms)
{
    add_server("",
               JETSTREAM "no_auth_user: b\naccounts {\n"
                         "A { jetstream: on, users: [{user: a, password: p}]\n"
                         "exports: [{%s service: t}, {service: other}] }\n"
                         "B { jetstream: on, users: [{user: b, password: p}]\n"
                         "imports: [" SERVICE "\n{service: {account: A, subject: other}}\n"
                         "{service: {account: C, subject: v}}] }\n"
                         "C { jetstream: on, users: [{user: c, password: p}], exports: [{service: v}]\n"
                         "imports: [{service: {account: A, subject: t}, to: v}] } }",
               terms);
}

/* Opens the persistent MQTT 5 session of a user. */
static struct sim_client *log_in_as(char user)
{
    char connect[] = "\x10\x19\0\4MQTT\5\xc0\0\0\5\x11\0\1\0\0\0\1v\0\1?\0\1p";
    *(char *)memchr(connect, '?', sizeof connect) = user;
    struct sim_client *c = sim_peer_new(servers[0], MQTT_PORT);
    NEED(exchange(c, slice_make(connect, sizeof connect - 1), SLICE_LIT("\x20")));
    sim_client_consume(c, 1u + sim_client_received(c).ptr[0]);
    return c;
}

/* Publishes one byte, with a Response Topic of one letter unless that is 0. */
static void send_to(struct sim_client *c, const char *topic, uint8_t qos, char byte, char response_topic)
{
    const char property[] = {CODEC_MQTT_RESPONSE_TOPIC, 0, 1, response_topic};
    uint8_t bytes[2 * TOPIC];
    const struct codec_mqtt_event e = {
        .type = CODEC_MQTT_PUBLISH,
        .version = 5,
        .publish = {.qos = qos,
                    .packet_id = qos > 0,
                    .topic = slice_str(topic),
                    .properties = slice_make(property, response_topic != 0 ? sizeof property : 0),
                    .payload = slice_make(&byte, 1),
                    .size = 1,
                    .payload_complete = true}};
    NEED(exchange(c, slice_make(bytes, codec_mqtt_encode(&e, bytes, sizeof bytes)),
                  qos == 0   ? SLICE_EMPTY
                  : qos == 1 ? PUBACK
                             : PUBREC));
    if (qos == 2)
        NEED(exchange(c, PUBREL, PUBCOMP));
}

/* Takes a PUBLISH of QoS 1, and copies its Response Topic. */
static void take_request(struct sim_client *c, char topic[TOPIC])
{
    struct codec_mqtt parser;
    struct codec_mqtt_event e;
    struct codec_mqtt_property p;
    run(1);
    slice in = sim_client_received(c);
    const size_t size = in.len;
    codec_mqtt_init(&parser, CODEC_MQTT_FROM_SERVER);
    parser.version = 5;
    NEED(codec_mqtt_next(&parser, &in, &e) == CODEC_EVENT && e.type == CODEC_MQTT_PUBLISH &&
         e.publish.qos == 1);
    NEED(codec_mqtt_property_next(&e.publish.properties, &p) && p.id == CODEC_MQTT_RESPONSE_TOPIC);
    snprintf(topic, TOPIC, "%.*s", (int)p.text.len, (const char *)p.text.ptr);
    sim_client_put(c, slice_make((const uint8_t[]){0x40, 2, 0, (uint8_t)e.publish.packet_id}, 4));
    sim_client_consume(c, size - in.len);
    run(1);
}

static struct sim_client *responder, *requester;

/* The requester sends to `to`, and the responder takes the request. */
static void ask(const char *to, char topic[TOPIC])
{
    responder = log_in_as('a');
    requester = log_in_as('b');
    sim_client_close(log_in_as('c'));
    NEED(exchange(responder, SLICE_LIT("\x82\x0b\0\1\0\0\1t\1\0\1s\1"), SLICE_LIT("\x90\5\0\1\0\1\1")) &&
         exchange(requester, SLICE_LIT("\x82\7\0\1\0\0\1r\1"), SLICE_LIT("\x90\4\0\1\0\1")));
    run(5);
    send_to(requester, to, 1, 'q', 'r');
    take_request(responder, topic);
}

static void restart(void)
{
    crash();
    run(1);
    responder = log_in_as('a');
    requester = log_in_as('b');
}

/* In the last rounds the request passes two imports. */
static void a_response_outlasts_the_server_and_waits_for_its_requester(void)
{
    char topic[TOPIC];
    for (unsigned kind = 0; kind < 8; kind++) {
        start("");
        ask(kind < 4 ? "u" : "v", topic);
        if (kind & 2)
            restart();
        sim_client_close(requester);
        run(2);
        send_to(responder, topic, (uint8_t)(1 + kind % 2), 'a', 0);
        restart();
        CU_ASSERT(receives(requester, "a") && receives(responder, ""));
        end();
    }
}

static void a_singleton_takes_one_response(void)
{
    char topic[TOPIC];
    for (unsigned kind = 0; kind < 6; kind++) {
        start("response_threshold: \"1h\", ");
        ask("u", topic);
        send_to(responder, topic, (uint8_t)(kind % 3), '1', 0);
        if (kind < 3)
            send_to(responder, topic, 1, '2', 0);
        CU_ASSERT(receives(requester, "1"));
        run(300);
        restart();
        send_to(responder, topic, 2, '3', 0);
        CU_ASSERT(receives(requester, ""));
        end();
    }
}

/* The time counts at which the exporter has stored the response, not that at which the importer takes it. */
static void the_threshold_holds_after_a_restart(void)
{
    char topic[TOPIC];
    for (unsigned is_late = 0; is_late < 2; is_late++) {
        start("response_threshold: \"20s\", ");
        ask("u", topic);
        restart();
        run(is_late ? 20 : 10);
        NEED(api_says("$JS.API.STREAM.UPDATE.$MQTT_msgs",
                      "{\"name\":\"$MQTT_msgs\",\"subjects\":[\"$MQTT.msgs.>\"],\"retention\":\"interest\","
                      "\"discard\":\"new\",\"max_bytes\":-1,\"max_msgs\":1}",
                      "\"created\""));
        sim_client_close(requester);
        NEED(api_says("$MQTT.msgs.r", "f", "\"seq\""));
        send_to(responder, topic, 1, 'a', 0);
        run(60);
        requester = log_in_as('b');
        CU_ASSERT(receives(requester, is_late ? "f" : "fa") || (!is_late && receives(requester, "a")));
        CU_ASSERT_EQUAL(has_logged("response_threshold"), is_late);
        end();
    }
}

/* Responses of QoS 0 count too. They need the server that has stored the request. */
static void each_streamed_response_moves_the_deadline(void)
{
    char topic[TOPIC];
    start(STREAMED "response_threshold: \"20s\", ");
    ask("u", topic);
    for (uint8_t i = 0; i < 6; i++) {
        run(10);
        send_to(responder, topic, i / 2, 'a', 0);
        CU_ASSERT(receives(requester, "a"));
        if (i > 0)
            restart();
    }
    run(21);
    send_to(responder, topic, 1, 'z', 0);
    CU_ASSERT(receives(requester, ""));
    restart();
    send_to(responder, topic, 1, 'z', 0);
    CU_ASSERT(receives(requester, ""));
    end();
}

static void a_withdrawn_import_ends_the_responses(void)
{
    char topic[TOPIC];
    start(STREAMED);
    ask("u", topic);
    send_to(responder, topic, 1, '1', 0);
    CU_ASSERT(receives(requester, "1"));
    memset(strstr(config, SERVICE), ' ', sizeof SERVICE - 1);
    NEED(sim_server_reload(servers[0], config));
    send_to(responder, topic, 1, '2', 0);
    CU_ASSERT(receives(requester, ""));
    end();
}

/* The responder changes each letter of the last token in turn. Then another exporter uses the topic. */
static void only_the_unchanged_topic_of_its_exporter_reaches_the_requester(void)
{
    char topic[TOPIC], changed[TOPIC];
    start(STREAMED);
    ask("u", topic);
    restart();
    NEED(exchange(requester, SLICE_LIT("\x82\7\0\1\0\0\1#\1"), SLICE_LIT("\x90\4\0\1\0\1")));
    for (size_t i = (size_t)(strrchr(topic, '/') - topic) + 1; topic[i] != '\0'; i++) {
        memcpy(changed, topic, sizeof changed);
        changed[i] = topic[i] == 'A' ? 'Q' : 'A';
        send_to(responder, changed, 1, 'x', 0);
    }
    send_to(log_in_as('c'), topic, 1, 'c', 0);
    send_to(responder, topic, 1, 'a', 0);
    CU_ASSERT(receives(requester, "a"));
    end();
}

static void a_response_may_ask_for_a_response(void)
{
    char topic[TOPIC];
    start("");
    ask("u", topic);
    send_to(responder, topic, 1, 'a', 's');
    take_request(requester, topic);
    restart();
    send_to(requester, topic, 1, 'b', 0);
    CU_ASSERT(receives(responder, "b"));
    end();
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_response_outlasts_the_server_and_waits_for_its_requester),
    UNIT_TEST(a_singleton_takes_one_response),
    UNIT_TEST(the_threshold_holds_after_a_restart),
    UNIT_TEST(each_streamed_response_moves_the_deadline),
    UNIT_TEST(a_withdrawn_import_ends_the_responses),
    UNIT_TEST(only_the_unchanged_topic_of_its_exporter_reaches_the_requester),
    UNIT_TEST(a_response_may_ask_for_a_response),
};

UNIT_MAIN("MQTT responses through service imports", tests)
