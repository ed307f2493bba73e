/* An MQTT acknowledgement waits for the stream that captures the topic, wherever that stream is. */
#include "mqtt_rig.h"

#define R_INFO     "$JS.API.STREAM.INFO.R"
#define QOS1_TO_R  SLICE_LIT("\x32\6\0\1r\0\1x")
#define V5_TO_R    SLICE_LIT("\x32\7\0\1r\0\1\0x")
#define OVER_QUOTA SLICE_LIT("\x40\3\0\1\x97")

static void create(const char *more)
{
    char body[200];
    snprintf(body, sizeof body, "{\"name\":\"R\",\"subjects\":[\"r\"]%s}", more);
    NEED(api_says("$JS.API.STREAM.CREATE.R", body, "\"state\""));
    sim_server_run(servers[0], SECOND);
}

static void cut(unsigned from, unsigned to, bool on)
{
    sim_cut(sim_server_host(servers[from]), sim_server_host(servers[to]), on);
}

static struct sim_client *subscribe_to_r(unsigned server)
{
    struct sim_client *c = sim_client_new(servers[server], false);
    sim_client_send(c, "CONNECT {\"verbose\":false,\"headers\":true}\r\nSUB r 1\r\n");
    sim_server_run(servers[0], SECOND);
    return c;
}

static unsigned occurrences(const struct sim_client *c, const char *text)
{
    unsigned n = 0;
    for (const char *at = sim_client_text(c); (at = strstr(at, text)) != NULL; at++)
        n++;
    return n;
}

/* The leader's server stores the first messages, and its replies are lost. It never sees the next ones, and
 * the last ones reach its successor first. */
static void an_election_stores_each_message_once_and_in_order(void)
{
    grow_to(3);
    create(",\"num_replicas\":3");
    struct sim_client *c = log_in(0, 'p', false), *live = subscribe_to_r(1);
    move_leader("R", 2);
    move_leader("$MQTT_msgs", 0);
    move_leader("$MQTT_sess", 0);
    cut(2, 0, true);
    for (uint8_t id = 1; id <= 6; id++) {
        if (id == 3)
            sim_server_end(servers[2], SIM_END_KILL);
        if (id == 5)
            NEED(api_says(R_INFO, "", "\"leader\":\"s1\"") || api_says(R_INFO, "", "\"leader\":\"s2\""));
        sim_client_put(c, slice_make((const uint8_t[]){0x32, 6, 0, 1, 'r', 0, id, (uint8_t)('0' + id)}, 8));
        sim_server_run(servers[0], SECOND / 20);
    }
    sim_server_run(servers[0], 15 * SECOND);
    CU_ASSERT(!sim_client_is_closed(c) && sim_client_received(c).len == (size_t)6 * 4);
    CU_ASSERT(api_says(R_INFO, "", "\"messages\":6,"));
    for (unsigned seq = 1; seq <= 6; seq++) {
        static const char *const base64[] = {"MQ==", "Mg==", "Mw==", "NA==", "NQ==", "Ng=="};
        char body[32], wanted[32];
        snprintf(body, sizeof body, "{\"seq\":%u}", seq);
        snprintf(wanted, sizeof wanted, "\"data\":\"%s\"", base64[seq - 1]);
        CU_ASSERT(api_says("$JS.API.STREAM.MSG.GET.R", body, wanted));
    }
    CU_ASSERT_EQUAL(occurrences(live, "HMSG r 1 25 26\r\n"), 6);
    end();
}

/* The route loses one message. Later ones reach the same leader over the next route, before the repeat. */
static void a_message_that_a_route_has_lost_keeps_its_place(void)
{
    enum { SENT = 26 };
    grow_to(3);
    create(",\"num_replicas\":3");
    struct sim_client *c = log_in(0, 'p', false);
    move_leader("R", 2);
    for (uint8_t n = 0; n < SENT; n++) {
        cut(0, 2, n == 1);
        sim_client_put(c,
                       slice_make((const uint8_t[]){0x32, 8, 0, 1, 'r', 0, (uint8_t)(n + 1), 0, 0, n}, 10));
        sim_server_run(servers[0], SECOND / 10);
        if (n == 1)
            sim_reset(sim_server_host(servers[0]), sim_server_host(servers[2]));
    }
    sim_server_run(servers[0], 15 * SECOND);
    CU_ASSERT_EQUAL(sim_client_received(c).len, (size_t)SENT * 4);
    for (int n = 0; n < SENT; n++) {
        char body[32], wanted[32];
        snprintf(body, sizeof body, "{\"seq\":%d}", n + 1);
        snprintf(wanted, sizeof wanted, "\"data\":\"AAA%c\"", 'A' + n);
        NEED(api_says("$JS.API.STREAM.MSG.GET.R", body, wanted));
    }
    end();
}

static void subscribers_see_the_response_topic_on_every_server(void)
{
    struct sim_client *subscribers[4];
    grow_to(3);
    add_server("", "jetstream { store_dir: \"/data\", domain: site }\n" LINK);
    create(",\"num_replicas\":3");
    for (unsigned i = 0; i < count; i++)
        subscribers[i] = subscribe_to_r(i);
    publish(log_in_v5(1), TO("r", 1, .properties = SLICE_LIT("\x08\0\3a/b")), 'x', 1);
    publish(log_in(1, 'p', false), TO("r", 1), 'x', 1);
    sim_server_run(servers[0], SECOND);
    for (unsigned i = 0; i < count; i++) {
        CU_ASSERT_EQUAL(occurrences(subscribers[i], "HMSG r 1 a.b "), 1);
        CU_ASSERT_EQUAL(occurrences(subscribers[i], "HMSG r 1 25 26\r\n"), 1);
    }
    CU_ASSERT(api_says(R_INFO, "", "\"messages\":2,"));
    end();
}

static void a_response_topic_in_the_api_is_no_reply_subject_on_any_server(void)
{
    grow_to(2);
    create("");
    struct sim_client *near = subscribe_to_r(0), *far = subscribe_to_r(1);
    publish(log_in_v5(0), TO("r", 1, .properties = SLICE_LIT("\x08\0\x0c$JS/API/INFO")), 'x', 1);
    sim_server_run(servers[0], SECOND);
    CU_ASSERT(occurrences(near, "HMSG r 1 ") == 1 && occurrences(near, "HMSG r 1 $") == 0);
    CU_ASSERT(occurrences(far, "HMSG r 1 ") == 1 && occurrences(far, "HMSG r 1 $") == 0);
    end();
}

/* Other servers turn that header into the reply subject only for an MQTT publisher. */
static void a_nats_client_passes_no_reply_subject_through_the_header(void)
{
    grow_to(2);
    struct sim_client *live = subscribe_to_r(1), *forger = subscribe_to_r(0);
    sim_client_send(forger, "HPUB r $MQTT.JSA.12345678.C1._.MS.aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.x 45 45\r\n"
                            "NATS/1.0\r\nNmqtt-Pub:1\r\nNmqtt-Reply:secret\r\n\r\n\r\n");
    sim_server_run(servers[0], SECOND);
    CU_ASSERT(occurrences(live, "HMSG r 1 $MQTT.JSA.") == 1 && occurrences(live, "HMSG r 1 secret") == 0);
    end();
}

/* One is a leaf node, and the other a member of the cluster. */
static void a_server_without_jetstream_waits_too(void)
{
    for (int is_leaf = 0; is_leaf < 2; is_leaf++) {
        grow_to(3);
        create(",\"max_msgs\":1,\"discard\":\"new\"");
        log_in(0, 'n', false);
        add_server(
            is_leaf ? "js_domain: hub" : "", "%s",
            is_leaf ? LINK
                    : "cluster { name: c, listen: \"10.0.0.4:6222\", routes: [\"nats://10.0.0.1:6222\"] }");
        sim_server_run(servers[0], 5 * SECOND);
        struct sim_client *c = log_in_v5(3);
        CU_ASSERT(exchange(c, V5_TO_R, PUBACK) && exchange(c, V5_TO_R, OVER_QUOTA));
        CU_ASSERT(exchange(c, SLICE_LIT("\x32\7\0\1o\0\1\0x"), PUBACK));
        end();
    }
}

static void a_stream_that_is_away_ends_the_wait_when_it_returns_or_is_deleted(void)
{
    enum { RETURNS, IS_DELETED, STAYS_AWAY, IS_WAIVED, KINDS };
    for (int kind = RETURNS; kind < KINDS; kind++) {
        while (count < 3)
            add_server(kind == IS_WAIVED ? "ack_when_stream_full: true" : "",
                       JETSTREAM
                       "server_tags: [t%u]\n"
                       "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }",
                       count + 1, count + 1, count == 0 ? 2u : 1u);
        grow_to(3);
        create(",\"placement\":{\"tags\":[\"t3\"]}");
        struct sim_client *c = log_in(0, 'p', false);
        sim_server_end(servers[2], SIM_END_STOP);
        CU_ASSERT_FALSE(exchange(c, QOS1_TO_R, PUBACK) || sim_client_is_closed(c));
        if (kind == RETURNS)
            sim_server_again(servers[2], config);
        if (kind == IS_DELETED)
            sim_client_send(sim_client_new(servers[0], true), "PUB $JS.API.STREAM.DELETE.R a 0\r\n\r\n");
        sim_server_run(servers[0], (kind < STAYS_AWAY ? 5 : 15) * SECOND);
        CU_ASSERT_EQUAL(exchange(c, SLICE_EMPTY, PUBACK), kind != STAYS_AWAY);
        CU_ASSERT_EQUAL(sim_client_is_closed(c), kind == STAYS_AWAY);
        CU_ASSERT(kind != RETURNS || api_says(R_INFO, "", "\"messages\":1,"));
        end();
    }
}

static void the_id_does_not_make_a_message_too_large(void)
{
    grow_to(3);
    create(",\"max_msg_size\":26");
    publish(log_in(0, 'p', false), TO("r", 1), 'x', 1);
    CU_ASSERT(api_says(R_INFO, "", "\"messages\":1,"));
    end();
}

/* The device sends its unacknowledged messages on each connection. Only the second one is captured. */
static void a_refused_message_does_not_pile_up_in_the_queues(void)
{
    const slice first = SLICE_LIT("\x32\6\0\1o\0\1"
                                  "1"),
                all = SLICE_LIT("\x32\6\0\1o\0\1"
                                "1"
                                "\x32\6\0\1r\0\2"
                                "2"
                                "\x32\6\0\1o\0\3"
                                "3"),
                rest = slice_from(all, first.len);
    for (unsigned kind = 0; kind < 2; kind++) {
        if (kind == 0)
            add_server("", JETSTREAM);
        else
            grow_to(3);
        create(",\"max_msgs\":1,\"discard\":\"new\"");
        publish(log_in(0, 'f', false), TO("r", 1), 'f', 1);
        subscribe_and_leave(0, 's', SLICE_LIT("\x82\6\0\1\0\1+\1"));
        for (unsigned attempt = 0; attempt < 5; attempt++) {
            struct sim_client *c = log_in(0, 'p', attempt > 0);
            CU_ASSERT(attempt > 0 || exchange(c, all, PUBACK));
            CU_ASSERT(!exchange(c, attempt > 0 ? rest : SLICE_EMPTY, SLICE_LIT("\x40")) &&
                      sim_client_is_closed(c));
        }
        NEED(api_says("$JS.API.STREAM.PURGE.R", "", "\"purged\""));
        CU_ASSERT(exchange(log_in(0, 'p', true), rest, SLICE_LIT("\x40\2\0\2\x40\2\0\3")));
        CU_ASSERT(api_says(R_INFO, "", "\"last_seq\":2,") && receives(log_in(0, 's', true), "123"));
        end();
    }
}

static void a_device_that_leaves_without_its_acknowledgement_reaches_the_sessions(void)
{
    add_server("", JETSTREAM);
    create("");
    subscribe_and_leave(0, 's', SLICE_LIT("\x82\6\0\1\0\1r\1"));
    struct sim_client *c = log_in(0, 'p', false);
    sim_client_put(c, QOS1_TO_R);
    sim_client_put(c, SLICE_LIT("\xe0\0"));
    NEED(sim_client_closed(c));
    CU_ASSERT(receives(log_in(0, 's', true), "x"));
    end();
}

/* The first PUBREL fails at the capturing stream, or at the stream of the sessions. */
static void a_repeated_pubrel_reaches_each_subscriber_once(void)
{
#define MSGS(limit)                                                                                    \
    "{\"name\":\"$MQTT_msgs\",\"subjects\":[\"$MQTT.msgs.>\"],\"retention\":\"interest\",\"discard\":" \
    "\"new\","                                                                                         \
    "\"max_msgs\":" limit "}"
    for (int is_captor_full = 0; is_captor_full < 2; is_captor_full++) {
        add_server("", JETSTREAM);
        create(is_captor_full ? ",\"max_msgs\":1,\"discard\":\"new\"" : "");
        subscribe_and_leave(0, 's', SLICE_LIT("\x82\6\0\1\0\1r\1"));
        struct sim_client *c = log_in(0, 'p', false);
        publish(c, TO("r", 1), '1', 1);
        NEED(is_captor_full || api_says("$JS.API.STREAM.UPDATE.$MQTT_msgs", MSGS("1"), "\"state\""));
        struct sim_client *live = subscribe_to_r(0);
        publish(c, TO("r", 2), '2', 1);
        NEED(!exchange(c, PUBREL, PUBCOMP) && sim_client_is_closed(c));
        NEED(api_says("$JS.API.STREAM.UPDATE.$MQTT_msgs", MSGS("-1"), "\"state\""));
        NEED(api_says("$JS.API.STREAM.PURGE.R", "", "\"purged\""));
        CU_ASSERT(exchange(log_in(0, 'p', true), PUBREL, PUBCOMP));
        CU_ASSERT_EQUAL(occurrences(live, "HMSG r 1 "), 1);
        CU_ASSERT(api_says(R_INFO, "", "\"last_seq\":2,") && receives(log_in(0, 's', true), "12"));
        end();
    }
}

/* $MQTT_msgs forgets the ID of the first release while the device is away. */
static void a_pubrel_after_a_long_outage_reaches_only_the_capturing_stream(void)
{
    enum { RELEASES_KEPT = 16384 };
    add_server("", JETSTREAM);
    create(",\"max_msgs\":1,\"discard\":\"new\"");
    subscribe_and_leave(0, 's', SLICE_LIT("\x82\6\0\1\0\1r\1"));
    struct sim_client *c = log_in(0, 'p', false);
    publish(c, TO("r", 1), '1', 1);
    publish(c, TO("r", 2, .retain = true), '2', 1);
    NEED(!exchange(c, PUBREL, PUBCOMP) && sim_client_is_closed(c));
    c = log_in(0, 'p', true);
    NEED(!exchange(c, PUBREL, PUBCOMP) && sim_client_is_closed(c));
    crash();
    sim_server_run(servers[0], 130 * SECOND);
    struct sim_client *others = sim_client_new(servers[0], true);
    for (int i = 0; i <= RELEASES_KEPT; i++)
        sim_client_send(others, "HPUB $MQTT.msgs.o 36 36\r\nNATS/1.0\r\nNats-Msg-Id:q2-%05d-a\r\n\r\n\r\n",
                        i);
    sim_server_run(servers[0], 130 * SECOND);
    sim_client_put(log_in(0, 'o', false), SLICE_LIT("\x31\4\0\1rn"));
    NEED(api_says("$JS.API.STREAM.PURGE.R", "", "\"purged\""));
    struct sim_client *live = subscribe_to_r(0);
    c = log_in(0, 'p', true);
    CU_ASSERT(exchange(c, PUBREL, PUBCOMP) && api_says(R_INFO, "", "\"last_seq\":2,"));
    CU_ASSERT_EQUAL(occurrences(live, "HMSG r 1 "), 0);
    struct sim_client *late = log_in(0, 'l', false);
    CU_ASSERT(exchange(late, SLICE_LIT("\x82\6\0\1\0\1r\1"), SUBACK) && receives(late, "n"));
    NEED(api_says("$JS.API.STREAM.PURGE.R", "", "\"purged\""));
    publish(c, TO("r", 2), '3', 1); /* It has the same packet id. */
    CU_ASSERT(exchange(c, PUBREL, PUBCOMP) && receives(log_in(0, 's', true), "123"));
    end();
}

static void store_other_ids(unsigned first)
{
    struct sim_client *others = sim_client_new(servers[0], true);
    for (unsigned i = first; i < first + 17000; i++)
        sim_client_send(others, "HPUB $MQTT.msgs.o 36 36\r\nNATS/1.0\r\nNats-Msg-Id:q2-%05u-a\r\n\r\n\r\n",
                        i);
    sim_server_run(servers[0], 130 * SECOND);
}

/* The server is killed while it tries to delete the staged copy, so the record has no note. Another device
 * has not sent its PUBREL yet. The other IDs come at once after the restart. */
static void a_pubrel_that_a_crash_has_interrupted_is_recognized_at_any_time(void)
{
#define STAGED "$JS.API.STREAM.INFO.$MQTT_qos2in"
    add_server("", JETSTREAM "mappings { \"$JS.API.STREAM.MSG.DELETE.$MQTT_qos2in\": lost }");
    subscribe_and_leave(0, 's', SLICE_LIT("\x82\6\0\1\0\1r\1"));
    struct sim_client *c = log_in(0, 'p', false);
    publish(log_in(0, 'q', false), TO("r", 2), '2', 1);
    publish(c, TO("r", 2), '1', 1);
    sim_client_put(c, PUBREL);
    sim_server_run(servers[0], SECOND);
    NEED(sim_client_received(c).len == 0 && !sim_client_is_closed(c));
    *strstr(config, "mappings") = '#';
    crash();
    sim_server_run(servers[0], 130 * SECOND);
    store_other_ids(0);
    struct sim_client *live = subscribe_to_r(0);
    CU_ASSERT(exchange(log_in(0, 'p', true), PUBREL, PUBCOMP));
    CU_ASSERT(exchange(log_in(0, 'q', true), PUBREL, PUBCOMP));
    CU_ASSERT(receives(log_in(0, 's', true), "12"));
    CU_ASSERT_EQUAL(occurrences(live, "HMSG r 1 "), 1);
    store_other_ids(20000);
    CU_ASSERT(api_says(STAGED, "", "\"messages\":0,"));
    end();
}

static const struct unit_test tests[] = {
    UNIT_TEST(an_election_stores_each_message_once_and_in_order),
    UNIT_TEST(a_message_that_a_route_has_lost_keeps_its_place),
    UNIT_TEST(subscribers_see_the_response_topic_on_every_server),
    UNIT_TEST(a_response_topic_in_the_api_is_no_reply_subject_on_any_server),
    UNIT_TEST(a_nats_client_passes_no_reply_subject_through_the_header),
    UNIT_TEST(a_server_without_jetstream_waits_too),
    UNIT_TEST(a_stream_that_is_away_ends_the_wait_when_it_returns_or_is_deleted),
    UNIT_TEST(the_id_does_not_make_a_message_too_large),
    UNIT_TEST(a_refused_message_does_not_pile_up_in_the_queues),
    UNIT_TEST(a_device_that_leaves_without_its_acknowledgement_reaches_the_sessions),
    UNIT_TEST(a_repeated_pubrel_reaches_each_subscriber_once),
    UNIT_TEST(a_pubrel_after_a_long_outage_reaches_only_the_capturing_stream),
    UNIT_TEST(a_pubrel_that_a_crash_has_interrupted_is_recognized_at_any_time),
};

UNIT_MAIN("MQTT messages that a stream captures", tests)
