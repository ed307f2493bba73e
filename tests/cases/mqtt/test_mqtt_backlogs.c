/* MQTT on simulated servers: a session's queue, its window and its acknowledgements. */
#include "cases/mqtt/mqtt_rig.h"

/* ---- queues ---- */

static void a_wider_filter_inherits_only_the_backlog_of_the_old_one(void)
{
    add_server("max_ack_pending: 1", JETSTREAM);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    subscribe_and_leave(0, 'o', SLICE_LIT("\x82\6\0\1\0\1u\1"));
    struct sim_client *c = log_in(0, 'p', false);
    for (const char *byte = "1x2x3"; *byte != '\0'; byte++)
        publish(c, *byte == 'x' ? TO("u", 1) : TO("t", 1), *byte, 1);
    sim_client_put(log_in(0, 's', true), SLICE_LIT("\x82\6\0\1\0\1+\1\xa2\5\0\2\0\1t"));
    sim_server_run(servers[0], SECOND);
    publish(c, TO("u", 1), '4', 1);
    crash();
    CU_ASSERT_TRUE(receives(log_in(0, 's', true), "1234"));
    end();
}

static void filters_that_arrive_together_share_a_save(void)
{
    uint8_t packets[26][8];
    add_server("", JETSTREAM);
    struct sim_client *c = log_in(0, 's', false);
    for (uint8_t i = 0; i < 26; i++)
        memcpy(packets[i], (const uint8_t[]){0x82, 6, 0, 1, 0, 1, (uint8_t)('a' + i), 1}, 8);
    sim_client_put(c, slice_make(packets, sizeof packets));
    for (int i = 0; i < 26; i++)
        NEED(exchange(c, SLICE_EMPTY, SUBACK));
    CU_ASSERT_TRUE(
        api_says("$JS.API.STREAM.MSG.GET.$MQTT_sess", "{\"seq\":6,\"next_by_subj\":\">\"}", "10037"));
    end();
}

static void limits_and_purges_spare_the_entries_of_a_replicated_stream(void)
{
    grow_to(3);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    NEED(api_says("$JS.API.STREAM.UPDATE.$MQTT_msgs",
                  "{\"name\":\"$MQTT_msgs\",\"subjects\":[\"$MQTT.msgs.>\"],\"retention\":\"interest\","
                  "\"num_replicas\":3,\"max_msgs\":3,\"max_age\":20000000000}",
                  "\"max_msgs\":3"));
    struct sim_client *c = log_in(1, 'p', false);
    publish(c, TO("t", 1), '0', 1);
    sim_server_run(servers[0], 22 * SECOND);
    CU_ASSERT_TRUE(api_says(MESSAGES, "", "\"messages\":1,"));
    for (const char *byte = "12345"; *byte != '\0'; byte++)
        publish(c, TO("t", 1), *byte, 1);
    sim_server_run(servers[0], 2 * SECOND); /* The drops have written the entry twice. */
    CU_ASSERT_TRUE(api_says(MESSAGES, "", "\"messages\":4,") && api_says(MESSAGES, "", "\"last_seq\":9,"));
    CU_ASSERT_TRUE(api_says("$JS.API.STREAM.PURGE.$MQTT_msgs", "{\"keep\":2}", "\"purged\":1"));
    CU_ASSERT_TRUE(api_says(MESSAGES, "", "\"messages\":3,") && api_says(MESSAGES, "", "\"last_seq\":9,"));
    CU_ASSERT_TRUE(receives(log_in(2, 's', true), "45"));
    end();
}

/* The holders are a queue with two matching filters, on one server and on three, and a consumer. */
static void the_messages_that_a_limit_of_the_stream_takes_are_reported(void)
{
    static const struct {
        unsigned servers;
        const char *mqtt, *limit, *logged, *arrives;
    } cases[] = {
        {1, "max_queued_messages: 3", "\"max_msgs\":2", "2 queued messages, 3 in all: a limit of $MQTT_msgs",
         "45"},
        {1, "", "\"max_msgs_per_subject\":2", "2 queued messages, 3 in all: a limit of $MQTT_msgs", "45"},
        {3, "", "\"max_msgs\":2", "2 queued messages, 3 in all: a limit of $MQTT_msgs", "45"},
        {1, "session_form: consumers", "\"max_msgs\":2", "has removed 2 messages that its consumers needed",
         "4455"}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char update[256];
        if (cases[i].servers == 1)
            add_server(cases[i].mqtt, JETSTREAM "http: \"10.0.0.1:8222\"");
        else
            grow_to(3);
        struct sim_client *c = log_in(0, 's', false);
        NEED(exchange(c, SUBSCRIBE_T, SUBACK) && exchange(c, SLICE_LIT("\x82\6\0\1\0\1+\1"), SUBACK));
        sim_client_close(c);
        snprintf(update, sizeof update,
                 "{\"name\":\"$MQTT_msgs\",\"subjects\":[\"$MQTT.msgs.>\"],\"retention\":\"interest\","
                 "\"num_replicas\":%u,%s}",
                 cases[i].servers, cases[i].limit);
        NEED(api_says("$JS.API.STREAM.UPDATE.$MQTT_msgs", update, cases[i].limit));
        c = log_in(0, 'p', false);
        for (const char *byte = "12345"; *byte != '\0'; byte++) {
            publish(c, TO("t", 1), *byte, 1);
            sim_server_run(servers[0], *byte == '3' ? 2 * SECOND : 0);
        }
        sim_server_run(servers[0], 65 * SECOND);
        CU_ASSERT_TRUE(has_logged(cases[i].logged) && receives(log_in(0, 's', true), cases[i].arrives));
        if (cases[i].servers == 1) {
            c = sim_peer_new(servers[0], 8222);
            sim_client_send(c, "GET /varz HTTP/1.0\r\n\r\n");
            sim_client_expect(c, "\"midge_mqtt_dropped_msgs\": 3");
        }
        end();
    }
}

static void offline_sessions_collect_again_after_their_stream_was_deleted(void)
{
    add_server("", JETSTREAM);
    struct sim_client *c = log_in(0, 's', false);
    NEED(exchange(c, SUBSCRIBE_T, SUBACK));
    struct sim_client *publisher = log_in(0, 'p', false);
    for (int i = 0; i < 5; i++)
        publish(publisher, TO("t", 1), 'x', 1);
    sim_client_close(c);
    NEED(api_says("$JS.API.STREAM.DELETE.$MQTT_msgs", "", "\"success\":true"));
    publish(log_in(0, 'p', true), TO("t", 1), '1', 1);
    CU_ASSERT_TRUE(receives(log_in(0, 's', true), "1"));
    end();
}

static void sessions_and_queues_without_a_record_expire_without_a_login(void)
{
    add_server("session_expiry: \"20s\"", JETSTREAM);
    subscribe_and_leave(0, 'o', SUBSCRIBE_T);
    NEED(api_says("$JS.API.STREAM.PURGE.$MQTT_sess", "", "\"purged\":1"));
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    crash();
    sim_server_run(servers[0], 30 * SECOND);
    CU_ASSERT_TRUE(api_says(MESSAGES, "", "\"messages\":0,"));
    end();
}

static void a_session_with_consumers_keeps_to_the_limit(void)
{
    add_server("session_form: consumers, max_queued_messages: 2", JETSTREAM);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    struct sim_client *c = log_in(0, 'p', false);
    for (const char *byte = "1234"; *byte != '\0'; byte++)
        publish(c, TO("t", 1), *byte, 1);
    sim_server_run(servers[0], 8 * SECOND);
    CU_ASSERT_TRUE(receives(log_in(0, 's', true), "34"));
    end();
}

static void an_expired_message_displaces_no_other(void)
{
    add_server("max_queued_messages: 2", JETSTREAM);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    struct sim_client *c = log_in(0, 'p', false), *v5 = sim_peer_new(servers[0], MQTT_PORT);
    sim_client_put(v5, SLICE_LIT("\x10\x0e\0\4MQTT\5\2\0\0\0\0\1v"));
    NEED(receives(v5, ""));
    publish(c, TO("t", 1), '1', 1);
    publish(v5, TO("t", 1, .properties = SLICE_LIT("\2\0\0\0\1")), 'x', 1);
    sim_server_run(servers[0], 3 * SECOND);
    publish(c, TO("t", 1), '2', 1);
    CU_ASSERT_TRUE(receives(log_in(0, 's', true), "12"));
    end();
}

static void an_offline_queue_gives_way_when_the_disk_is_smaller_than_the_limit(void)
{
    add_server(GIVE_WAY, JETSTREAM);
    sim_disk_limit(sim_server_disk(servers[0]), 40 << 20, 0);
    crash();
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    struct sim_client *c = log_in(0, 'p', false);
    for (int i = 0; i < 100 && !sim_client_is_closed(c); i++)
        publish(c, TO("t", 1), 'x', 450000);
    log_in(0, 'n', false);
    CU_ASSERT_TRUE(has_logged("the store is nearly full"));
    end();
}

static void a_burst_waits_until_offline_queues_have_made_room(void)
{
    enum { BURST = 300 };
    static const uint8_t packet[10003] = {0x32, 0x90, 0x4e, 0, 1, 't', 0, 1};
    add_server(GIVE_WAY, "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1M }");
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    struct sim_client *c = log_in(0, 'p', false);
    sim_server_stall(servers[0], SIM_STALL_JOBS);
    for (int i = 0; i < BURST; i++)
        sim_client_put(c, slice_make(packet, sizeof packet));
    sim_server_run(servers[0], SECOND);
    sim_server_stall(servers[0], SIM_STALL_NONE);
    sim_server_run(servers[0], 10 * SECOND);
    CU_ASSERT_EQUAL(sim_client_received(c).len, 4 * BURST);
    end();
}

static void a_member_that_joins_while_the_last_one_leaves_misses_nothing(void)
{
    const slice join = SLICE_LIT("\x82\x0f\0\1\0\x0a$share/g/t\1"),
                leave = SLICE_LIT("\xa2\x0e\0\1\0\x0a$share/g/t");
    add_server("", JETSTREAM "mappings { \"$JS.API.CONSUMER.DELETE.$MQTT_msgs.*\": lost }");
    struct sim_client *last = log_in(0, 'a', false), *next = log_in(0, 'b', false),
                      *c = log_in(0, 'p', false);
    NEED(exchange(last, join, SUBACK));
    sim_client_put(last, leave);
    sim_server_run(servers[0], SECOND);
    sim_client_put(next, join);
    sim_server_run(servers[0], SECOND);
    *strstr(config, "mappings") = '#';
    NEED(sim_server_reload(servers[0], config) && exchange(next, SLICE_EMPTY, SUBACK));
    sim_client_close(next);
    publish(c, TO("t", 1), '1', 1);
    sim_server_run(servers[0], SECOND);
    CU_ASSERT_TRUE(receives(log_in(0, 'b', true), "1"));
    end();
}

/* The deletion is lost, and meanwhile a message of another filter needs a save of the record. */
static void a_crash_during_an_unsubscribe_leaves_no_consumer(void)
{
    const slice subscribes[] = {SUBSCRIBE_T, SLICE_LIT("\x82\x0f\0\1\0\x0a$share/g/t\1")},
                unsubscribes[] = {SLICE_LIT("\xa2\5\0\1\0\1t"), SLICE_LIT("\xa2\x0e\0\1\0\x0a$share/g/t")};
    for (int shared = 0; shared < 2; shared++) {
        add_server(shared ? "" : "session_form: consumers",
                   JETSTREAM "mappings { \"$JS.API.CONSUMER.DELETE.$MQTT_msgs.*\": lost }");
        struct sim_client *c = log_in(0, 's', false), *publisher = log_in(0, 'p', false);
        NEED(exchange(c, subscribes[shared], SUBACK) && exchange(c, SLICE_LIT("\x82\6\0\1\0\1u\1"), SUBACK));
        sim_client_put(c, unsubscribes[shared]);
        sim_server_run(servers[0], SECOND / 10);
        publish(publisher, TO("u", 1), '1', 1);
        sim_server_run(servers[0], 2 * SECOND);
        *strstr(config, "mappings") = '#';
        crash();
        c = log_in(0, 's', true);
        CU_ASSERT_TRUE(receives(c, "1") && exchange(c, unsubscribes[shared], SLICE_LIT("\xb0\2\0\1")));
        CU_ASSERT_TRUE(api_says(MESSAGES, "", shared ? "\"consumer_count\":0" : "\"consumer_count\":1"));
        end();
    }
}

/* The third server repeats its request for the consumer after a clean start elsewhere has deleted that. */
static void a_server_that_has_lost_the_session_leaves_no_consumer(void)
{
    while (count < 3)
        add_server("session_form: consumers",
                   JETSTREAM
                   "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }\n%s",
                   count + 1, count == 0 ? 2u : 1u,
                   count == 2 ? "mappings { \"$JS.API.CONSUMER.DURABLE.CREATE.>\": \"lost.>\" }" : "");
    grow_to(3);
    struct sim_client *hole = sim_client_new(servers[2], true);
    sim_client_send(hole, "SUB lost.> 1\r\n");
    sim_client_put(log_in(2, 's', false), SUBSCRIBE_T);
    sim_client_expect(hole, "durable_name");
    NEED(exchange(sim_peer_new(servers[0], MQTT_PORT), SLICE_LIT("\x10\x0d\0\4MQTT\4\2\0\0\0\1s"),
                  SLICE_LIT("\x20\2\0\0")));
    *strstr(config, "mappings") = '#';
    NEED(sim_server_reload(servers[2], config));
    sim_server_run(servers[0], 20 * SECOND);
    CU_ASSERT_TRUE(api_says(MESSAGES, "", "\"consumer_count\":0"));
    end();
}

/* ---- windows and acknowledgements ---- */

static void large_messages_within_the_window_do_not_count_against_the_limit(void)
{
    enum { SIZE = 500000, BURST = 16 };
    add_server("max_queued_bytes: 1M", JETSTREAM);
    struct sim_client *c = log_in(0, 's', false), *publisher = log_in(0, 'p', false);
    NEED(exchange(c, SUBSCRIBE_T, SUBACK));
    sim_client_pause(c, true);
    for (int i = 0; i < BURST; i++)
        publish(publisher, TO("t", 1), 'x', SIZE);
    sim_client_pause(c, false);
    sim_server_run(servers[0], 10 * SECOND);
    CU_ASSERT_EQUAL(sim_client_received(c).len, BURST * (SIZE + 9));
    end();
}

static void a_burst_of_qos2_waits_until_offline_queues_have_made_room(void)
{
    enum { BURST = 30 };
    uint8_t packet[10003] = {0x34, 0x90, 0x4e, 0, 1, 't'};
    add_server(GIVE_WAY, "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1M }");
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    struct sim_client *c = log_in(0, 'p', false);
    for (int i = 0; i < 85; i++)
        publish(c, TO("t", 1), 'x', 10000);
    for (packet[7] = 1; packet[7] <= BURST; packet[7]++)
        sim_client_put(c, slice_make(packet, sizeof packet));
    sim_server_run(servers[0], 10 * SECOND);
    CU_ASSERT_EQUAL(sim_client_received(c).len, 4 * BURST);
    end();
}

static void pings_are_answered_while_a_subscribe_waits_for_the_store(void)
{
    add_server("", JETSTREAM);
    struct sim_client *c = log_in(0, 's', false);
    sim_server_stall(servers[0], SIM_STALL_JOBS);
    sim_client_put(c, SUBSCRIBE_T);
    for (int i = 0; i < 2; i++)
        CU_ASSERT_TRUE(exchange(c, SLICE_LIT("\xc0\0"), SLICE_LIT("\xd0\0")));
    sim_client_put(c, SLICE_LIT("\x30\4\0\1tx"));
    sim_server_run(servers[0], SECOND);
    sim_server_stall(servers[0], SIM_STALL_NONE);
    CU_ASSERT_TRUE(exchange(c, SLICE_EMPTY, SUBACK) && receives(c, "x"));
    end();
}

static void a_repeated_subscribe_gets_the_retained_value_after_the_backlog(void)
{
    add_server("max_ack_pending: 1", JETSTREAM);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    struct sim_client *c = log_in(0, 'p', false);
    for (const char *byte = "123"; *byte != '\0'; byte++)
        publish(c, TO("t", 1, .retain = true), *byte, 1);
    sim_client_put(c, SLICE_LIT("\x31\4\0\1t4"));
    sim_server_run(servers[0], SECOND);
    c = sim_peer_new(servers[0], MQTT_PORT);
    sim_client_put(c, SLICE_LIT("\x10\x0d\0\4MQTT\4\0\0\0\0\1s\x82\6\0\1\0\1t\1"));
    CU_ASSERT_TRUE(receives(c, "1234"));
    end();
}

static void a_crash_changes_no_packet_id(void)
{
    static const unsigned acknowledged[] = {0, 1, 2, 31, 32, 40};
    for (size_t i = 0; i < sizeof acknowledged / sizeof acknowledged[0]; i++) {
        uint8_t id[2];
        add_server("max_ack_pending: 1", JETSTREAM);
        subscribe_and_leave(0, 's', SUBSCRIBE_T);
        struct sim_client *publisher = log_in(0, 'p', false), *c = log_in(0, 's', true);
        for (unsigned n = 0; n <= acknowledged[i]; n++) {
            publish(publisher, TO("t", 1), (char)n, 1);
            NEED(exchange(c, SLICE_EMPTY, SLICE_LIT("\x32\6\0\1t")));
            memcpy(id, sim_client_received(c).ptr, 2);
            sim_client_consume(c, 3);
            if (n < acknowledged[i])
                sim_client_put(c, slice_make((const uint8_t[]){0x40, 2, id[0], id[1]}, 4));
        }
        crash();
        c = log_in(0, 's', true);
        sim_server_run(servers[0], SECOND);
        CU_ASSERT_TRUE(slice_eq(slice_from(sim_client_received(c), 5),
                                slice_make((const uint8_t[]){id[0], id[1], (uint8_t)acknowledged[i]}, 3)));
        end();
    }
}

static void a_crash_changes_no_packet_id_of_a_retained_message(void)
{
    static const unsigned acknowledged[] = {0, 1, 31, 32, 40};
    for (size_t i = 0; i < sizeof acknowledged / sizeof acknowledged[0]; i++) {
        uint8_t packets[41][10];
        add_server("max_ack_pending: 1", JETSTREAM);
        struct sim_client *publisher = log_in(0, 'p', false), *c = log_in(0, 's', false);
        for (char n = 0; n < 50; n++) {
            const slice topic = slice_make((const char[]){'t', '/', (char)('A' + n)}, 3);
            publish(publisher, (struct codec_mqtt_publish){.topic = topic, .qos = 1, .retain = true}, n, 1);
        }
        NEED(exchange(c, SLICE_LIT("\x82\10\0\1\0\3t/+\1"), SUBACK));
        for (unsigned n = 0; n <= acknowledged[i]; n++) {
            NEED(exchange(c, SLICE_EMPTY, SLICE_LIT("\x33")));
            memcpy(packets[n] + 1, sim_client_received(c).ptr, 9);
            sim_client_consume(c, 9);
            if (n < acknowledged[i])
                sim_client_put(c, slice_make((const uint8_t[]){0x40, 2, packets[n][7], packets[n][8]}, 4));
        }
        crash();
        c = log_in(0, 's', true);
        for (unsigned n = UINT8_MAX; n != acknowledged[i];) { /* The crash can have undone some PUBACKs. */
            sim_server_run(servers[0], SECOND);
            NEED(sim_client_received(c).len == 10);
            n = sim_client_received(c).ptr[9];
            NEED(n <= acknowledged[i] && memcmp(sim_client_received(c).ptr + 1, packets[n] + 1, 9) == 0);
            sim_client_consume(c, 10);
            sim_client_put(c, slice_make((const uint8_t[]){0x40, 2, packets[n][7], packets[n][8]}, 4));
        }
        end();
    }
}

/* Acknowledges the messages on "t" with one byte that have arrived, and returns their number. */
static unsigned acknowledge_all(struct sim_client *c)
{
    slice in = sim_client_received(c);
    struct byte_buf acks = {0};
    unsigned n = (unsigned)(in.len / 8);
    for (; in.len >= 8; in = slice_from(in, 8))
        buf_bytes(&acks, (const uint8_t[]){0x40, 2, in.ptr[5], in.ptr[6]}, 4);
    sim_client_consume(c, (size_t)8 * n);
    if (n > 0)
        sim_client_put(c, buf_view(&acks));
    buf_free(&acks);
    return n;
}

static void a_message_that_is_never_acknowledged_stops_no_later_one(void)
{
    enum { BURST = 1000, BURSTS = 133 };
    unsigned arrived = 0;
    add_server("ack_wait: \"1h\"", JETSTREAM);
    struct sim_client *c = log_in(0, 's', false), *publisher = sim_client_new(servers[0], false);
    NEED(exchange(c, SUBSCRIBE_T, SUBACK));
    publish(log_in(0, 'p', false), TO("t", 1), 'x', 1);
    NEED(exchange(c, SLICE_EMPTY, SLICE_LIT("\x32\6\0\1t\0\1x")));
    sim_client_send(publisher, "CONNECT {\"headers\":true,\"verbose\":false}\r\n");
    for (unsigned i = 0; i < 2 * BURSTS; i++) {
        for (unsigned n = 0; i < BURSTS && n < BURST; n++)
            sim_client_put(publisher,
                           SLICE_LIT("HPUB $MQTT.msgs.t 25 26\r\nNATS/1.0\r\nNmqtt-Pub:1\r\n\r\ny\r\n"));
        sim_server_run(servers[0], SECOND / 20);
        arrived += acknowledge_all(c);
    }
    CU_ASSERT_EQUAL(arrived, BURST * BURSTS);
    end();
}

static void a_shared_message_waits_for_a_member_that_takes_its_size(void)
{
    add_server("", JETSTREAM);
    struct sim_client *small = sim_peer_new(servers[0], MQTT_PORT);
    sim_client_put(
        small, SLICE_LIT("\x10\x13\0\4MQTT\5\2\0\0\5\x27\0\0\0\x20\0\1v\x82\x10\0\1\0\0\x0a$share/g/t\1"));
    NEED(receives(small, ""));
    publish(log_in(0, 'p', false), TO("t", 1), 'x', 100);
    sim_server_run(servers[0], 200 * SECOND);
    struct sim_client *large = log_in(0, 'l', false);
    NEED(exchange(large, SLICE_LIT("\x82\x0f\0\1\0\x0a$share/g/t\1"), SUBACK));
    sim_server_run(servers[0], 20 * SECOND);
    CU_ASSERT_TRUE(receives(large, "x") && receives(small, ""));
    end();
}

static void a_pubrel_that_is_repeated_after_a_reconnect_succeeds(void)
{
    add_server("", JETSTREAM);
    for (int i = 0; i < 2; i++) {
        struct sim_client *c = sim_peer_new(servers[0], MQTT_PORT);
        sim_client_put(c, SLICE_LIT("\x10\x13\0\4MQTT\5\0\0\0\5\x11\0\1\0\0\0\1v"));
        NEED(receives(c, ""));
        if (i == 0)
            publish(c, TO("t", 2, .properties = SLICE_LIT("\1\0")), 'x', 1);
        CU_ASSERT_TRUE(exchange(c, PUBREL, PUBCOMP)); /* A reason would make it longer. */
    }
    end();
}

/* ---- messages that the user may not read ---- */

#define USER_DENIED \
    "no_auth_user: a\nauthorization { users: [{user: a, permissions: {subscribe: {deny: [\"%s\"]}}}] }"

static void publish_allowed_and_forbidden(struct sim_client *c)
{
    for (const char *byte = "12abcd"; *byte != '\0'; byte++)
        publish(c, *byte < 'a' ? TO("t", 1) : TO("u", 1), *byte, 1);
}

static void a_forbidden_filter_has_a_limit_of_its_own(void)
{
    for (int stays = 0; stays < 2; stays++) {
        add_server("max_queued_messages: 2", JETSTREAM USER_DENIED, "?");
        char *denied = strchr(config, '?');
        struct sim_client *c = log_in(0, 's', false);
        NEED(exchange(c, SUBSCRIBE_T, SUBACK) && exchange(c, SLICE_LIT("\x82\6\0\1\0\1u\1"), SUBACK));
        *denied = 'u';
        NEED(sim_server_reload(servers[0], config) && receives(c, ""));
        if (!stays)
            crash();
        publish_allowed_and_forbidden(log_in(0, 'p', false));
        c = stays ? c : log_in(0, 's', true);
        CU_ASSERT_TRUE(receives(c, "12") && api_says(MESSAGES, "", "\"messages\":3,"));
        *denied = '?';
        CU_ASSERT_TRUE(sim_server_reload(servers[0], config) && receives(c, "cd"));
        end();
    }
}

static void new_permissions_that_cut_a_backlog_are_logged(void)
{
    for (int variant = 0; variant < 3; variant++) {
        bool has_backlog = variant > 0, restarts = variant == 2;
        add_server("", JETSTREAM USER_DENIED, "?");
        subscribe_and_leave(0, 's', SLICE_LIT("\x82\6\0\1\0\1+\1"));
        if (has_backlog)
            publish_allowed_and_forbidden(log_in(0, 'p', false));
        *strchr(config, '?') = 'u';
        if (restarts)
            crash();
        else
            NEED(sim_server_reload(servers[0], config));
        CU_ASSERT_TRUE(receives(log_in(0, 's', true), has_backlog ? "12" : ""));
        CU_ASSERT_EQUAL(has_logged("session \"s\" has new permissions, and drops"), has_backlog);
        end();
    }
}

static void a_queue_that_is_made_without_its_client_keeps_to_the_permissions(void)
{
    for (int converts = 0; converts < 2; converts++) {
        add_server(converts ? "max_queued_messages: 2\nsession_form: consumers\n" : "max_queued_messages: 2",
                   JETSTREAM USER_DENIED, "u");
        subscribe_and_leave(0, 's', SLICE_LIT("\x82\6\0\1\0\1+\1"));
        if (converts)
            memcpy(strstr(config, "consumers"), "queues   ",
                   9); // NOLINT(bugprone-not-null-terminated-result)
        else
            NEED(api_says("$JS.API.STREAM.DELETE.$MQTT_msgs", "", "\"success\":true"));
        crash();
        struct sim_client *c = log_in(0, 'p', false);
        sim_server_run(servers[0], 5 * SECOND);
        publish_allowed_and_forbidden(c);
        CU_ASSERT_TRUE(receives(log_in(0, 's', true), "12"));
        end();
    }
}

/* Adds subjects of 200 bytes after this prefix to the deny list of the last server. */
static void lengthen_deny_list(const char *prefix, int entries)
{
    struct byte_buf text = {0};
    char entry[256];
    const char *denied = strstr(config, "u\"]");
    buf_bytes(&text, config, (size_t)(denied - config));
    for (int i = 0; i < entries; i++)
        buf_bytes(&text, entry, (size_t)snprintf(entry, sizeof entry, "%s%0200d\",\"", prefix, i));
    buf_bytes(&text, denied, strlen(denied) + 1);
    NEED(sim_server_reload(servers[count - 1], (const char *)text.ptr));
    buf_free(&text);
}

static void a_wide_filter_is_refused_if_its_queue_cannot_have_the_rules(void)
{
    add_server("max_queued_messages: 2", JETSTREAM USER_DENIED, "u");
    lengthen_deny_list("", 21000);
    CU_ASSERT_TRUE(exchange(log_in(0, 's', false), SLICE_LIT("\x82\x0a\0\1\0\1+\1\0\1t\1"),
                            SLICE_LIT("\x90\4\0\1\x80\1")));
    end();
}

/* The rules come from the login, from the entry after a restart, or from the record of a lost queue. A leaf
 * node has to send them in parts. */
static void a_queue_keeps_to_rules_that_exceed_a_request(void)
{
    enum { STAYS, RESTARTS, IS_RESTORED, KINDS };
    for (int variant = 0; variant < 3 * KINDS; variant++) {
        const unsigned at = variant >= KINDS;
        const bool has_equal_limits = variant / KINDS == 1;
        char first[sizeof config];
        if (at == 0)
            add_server("max_queued_messages: 2", JETSTREAM USER_DENIED, "u");
        else
            add_server("max_queued_messages: 2", JETSTREAM HUB "max_payload: %d",
                       has_equal_limits ? 4096 : 32768);
        memcpy(first, config, sizeof first);
        if (at == 1)
            add_server("js_domain: hub", "%s" LINK USER_DENIED, has_equal_limits ? "max_payload: 4096\n" : "",
                       "u");
        lengthen_deny_list("", 400);
        sim_server_run(servers[0], 5 * SECOND);
        subscribe_and_leave(at, 's', SLICE_LIT("\x82\6\0\1\0\1+\1"));
        if (variant % KINDS == IS_RESTORED)
            NEED(api_says("$JS.API.STREAM.DELETE.$MQTT_msgs", "", "\"success\":true"));
        if (variant % KINDS != STAYS) {
            sim_server_end(servers[0], SIM_END_KILL);
            sim_server_again(servers[0], first);
        }
        struct sim_client *c = log_in(0, 'p', false);
        sim_server_run(servers[0], 20 * SECOND);
        publish_allowed_and_forbidden(c);
        CU_ASSERT_TRUE(receives(log_in(at, 's', true), "12"));
        end();
    }
}

/* The rules exceed a sixteenth of max_payload, which a route does not enforce. */
static void a_restored_queue_of_a_cluster_keeps_to_long_permissions(void)
{
    char denied[400];
    snprintf(denied, sizeof denied, "%0300d\",\"u", 0);
    while (count < 2)
        add_server("max_queued_messages: 2",
                   JETSTREAM USER_DENIED
                   "\nmax_payload: 4096\n"
                   "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }",
                   denied, count + 1, 2 - count);
    sim_server_run(servers[0], 15 * SECOND);
    subscribe_and_leave(0, 's', SLICE_LIT("\x82\6\0\1\0\1+\1"));
    NEED(api_says("$JS.API.STREAM.DELETE.$MQTT_msgs", "", "\"success\":true"));
    crash();
    sim_server_run(servers[0], 15 * SECOND);
    struct sim_client *c = log_in(1, 'p', false);
    sim_server_run(servers[0], 10 * SECOND);
    publish_allowed_and_forbidden(c);
    CU_ASSERT_TRUE(receives(log_in(1, 's', true), "12"));
    end();
}

static void a_queue_gets_the_part_of_a_long_list_that_its_filters_need(void)
{
    add_server("max_queued_messages: 2", JETSTREAM USER_DENIED, "u");
    lengthen_deny_list("other.", 400);
    subscribe_and_leave(0, 's', SLICE_LIT("\x82\6\0\1\0\1+\1"));
    publish_allowed_and_forbidden(log_in(0, 'p', false));
    CU_ASSERT_TRUE(receives(log_in(0, 's', true), "12"));
    end();
}

/* ---- costs ---- */

static void a_new_store_is_not_searched_for_lost_queues(void)
{
    add_server("", JETSTREAM);
    NEED(exchange(log_in(0, 's', false), SUBSCRIBE_T, SUBACK));
    struct sim_client *c = sim_client_new(servers[0], true);
    sim_client_send(c, "SUB $JS.API.STREAM.MSG.GET.* 1\r\n");
    sim_server_run(servers[0], 10 * SECOND);
    CU_ASSERT_PTR_NULL(memmem(slice_ptr(sim_client_received(c)), sim_client_received(c).len, "MSG", 3));
    end();
}

static void a_start_after_a_kill_does_not_read_a_block_for_each_commit(void)
{
    enum { COMMITS = 200, SIZE = 2000 };
    add_server("", JETSTREAM);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    struct sim_client *c = log_in(0, 'p', false);
    for (int i = 0; i < COMMITS; i++)
        publish(c, TO("t", 1, .retain = true), 'x', SIZE);
    const struct sim_disk_counts *counts = sim_disk_counts(sim_server_disk(servers[0]));
    uint64_t before = counts->bytes_read;
    crash();
    CU_ASSERT_TRUE(api_says(MESSAGES, "", "\"messages\":201,"));
    printf("%llu bytes were read\n", (unsigned long long)(counts->bytes_read - before));
    CU_ASSERT_TRUE(counts->bytes_read - before < (uint64_t)40 * COMMITS * SIZE);
    end();
}

static void a_queue_whose_entry_is_damaged_is_restored_with_its_messages(void)
{
    add_server("", JETSTREAM);
    struct sim_client *c = log_in(0, 's', false), *publisher = log_in(0, 'p', false);
    NEED(exchange(c, SUBSCRIBE_T, SUBACK));
    subscribe_and_leave(0, 'o', SLICE_LIT("\x82\6\0\1\0\1u\1"));
    publish(publisher, TO("t", 1), '1', 1);
    NEED(receives(c, "1"));
    sim_client_close(c);
    sim_server_run(servers[0], SECOND);
    publish(publisher, TO("t", 1), '2', 1);
    sim_server_end(servers[0], SIM_END_STOP);
    NEED(sim_disk_flip(sim_server_disk(servers[0]), "/data/jetstream/$G/streams/$MQTT_msgs/msgs/1.blk", 45,
                       0xff) == 0);
    sim_server_again(servers[0], config);
    publish(log_in(0, 'p', true), TO("t", 1), '3', 1);
    CU_ASSERT_TRUE(has_logged("Restored 1 lost MQTT queues") && receives(log_in(0, 's', true), "23"));
    end();
}

static void the_backlog_of_a_blocked_socket_stays_in_the_store(void)
{
    enum { PIECES = 64, SIZE = 60000 };
    add_server("", JETSTREAM);
    struct sim_client *c = log_in(0, 's', false), *publisher = log_in(0, 'p', false);
    struct sim_client *observer = sim_client_new(servers[0], true);
    sim_client_send(observer, "SUB $MQTT.sub.* 1\r\n");
    NEED(exchange(c, SUBSCRIBE_T, SUBACK));
    sim_client_pause(c, true);
    for (int i = 0; i < PIECES; i++)
        publish(publisher, TO("t", 1), 'x', SIZE);
    size_t delivered = sim_client_received(observer).len;
    CU_ASSERT_TRUE(delivered > SIZE && delivered < (size_t)PIECES * SIZE / 4);
    sim_client_pause(c, false);
    sim_server_run(servers[0], 10 * SECOND);
    CU_ASSERT_TRUE(sim_client_received(c).len > (size_t)PIECES * SIZE);
    end();
}

static void a_subscriber_of_qos0_may_stall_within_its_keep_alive(void)
{
    enum { SIZE = 800000 };
    add_server("", JETSTREAM);
    struct sim_client *c = sim_peer_new(servers[0], MQTT_PORT);
    NEED(exchange(c, SLICE_LIT("\x10\x0d\0\4MQTT\4\2\0\x78\0\1s"), SLICE_LIT("\x20\2\0\0")));
    NEED(exchange(c, SLICE_LIT("\x82\6\0\1\0\1t\0"), SLICE_LIT("\x90\3\0\1\0")));
    sim_client_pause(c, true);
    publish(log_in(0, 'p', false), TO("t", 1), 'x', SIZE);
    sim_server_run(servers[0], 25 * SECOND);
    sim_client_pause(c, false);
    sim_server_run(servers[0], SECOND);
    CU_ASSERT_TRUE(!sim_client_is_closed(c) && sim_client_received(c).len > SIZE);
    end();
}

static void a_member_that_has_left_gets_no_message_beside_a_wide_filter(void)
{
    const slice join = SLICE_LIT("\x82\x0f\0\1\0\x0a$share/g/t\1");
    grow_to(3);
    struct sim_client *c = log_in(0, 's', false), *publisher = log_in(0, 'p', false);
    NEED(exchange(c, join, SUBACK));
    for (unsigned i = 0; i < 3; i++) {
        NEED(exchange(log_in(i, (char)('a' + i), false), SLICE_LIT("\x82\6\0\1\0\1#\1"), SUBACK));
        subscribe_and_leave(i, (char)('x' + i), join);
        publish(publisher, TO("t", 1), '1', 1);
        publish(publisher, TO("t", 1), '2', 1);
        CU_ASSERT_TRUE(receives(c, "12"));
    }
    end();
}

static void a_live_message_follows_the_retained_ones(void)
{
    add_server("", JETSTREAM);
    struct sim_client *c = log_in(0, 's', false), *publisher = log_in(0, 'p', false);
    for (uint8_t name = 'a'; name <= 'z'; name++)
        publish(publisher,
                (struct codec_mqtt_publish){.topic = slice_make(&name, 1), .qos = 1, .retain = true}, 'x',
                60000);
    sim_client_put(c, SLICE_LIT("\x82\6\0\1\0\1#\0\x30\4\0\1t!"));
    sim_server_run(servers[0], 5 * SECOND);
    slice in = sim_client_received(c);
    CU_ASSERT_TRUE(in.len > (size_t)26 * 60000 && in.ptr[in.len - 1] == '!');
    end();
}

/* ---- readers that are steady, but too slow ---- */

#define JOIN_T SLICE_LIT("\x82\x0f\0\1\0\x0a$share/g/t\1")

enum { PAYLOAD = 1000, PACKET = PAYLOAD + 8 };

/* Acknowledges up to `most` of the messages on "t" that have arrived, and returns their number. */
static unsigned acknowledge_some(struct sim_client *c, unsigned most)
{
    unsigned n = 0;
    for (slice in; n < most && (in = sim_client_received(c)).len >= PACKET; n++) {
        sim_client_put(c, slice_make((const uint8_t[]){0x40, 2, in.ptr[6], in.ptr[7]}, 4));
        sim_client_consume(c, PACKET);
        for (int i = 0; i < 5 && sim_client_received(c).len < PACKET; i++)
            sim_server_run(servers[0], SECOND / 100);
    }
    return n;
}

/* In each half second, so many messages are published and read. Returns the number that the reader got. */
static unsigned trickle(struct sim_client *publisher, unsigned published, struct sim_client *reader,
                        unsigned read, unsigned seconds)
{
    static const uint8_t packet[PACKET] = {0x32, 0xed, 7, 0, 1, 't', 0, 1};
    unsigned got = 0;
    for (unsigned i = 0; i < 2 * seconds && !sim_client_is_closed(publisher); i++) {
        for (unsigned n = 0; n < published; n++)
            sim_client_put(publisher, slice_make(packet, sizeof packet));
        got += acknowledge_some(reader, read);
        sim_server_run(servers[0], SECOND / 2);
    }
    return got;
}

/* The holders are a queue, a group, and a session with consumers. */
static struct sim_client *start_holder(unsigned kind, const char *keys, const char *store)
{
    char mqtt[128];
    snprintf(mqtt, sizeof mqtt, "max_ack_pending: 2, %s%s", kind == 2 ? "session_form: consumers, " : "",
             keys);
    add_server(mqtt, "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: %s }", store);
    struct sim_client *c = log_in(0, 's', false);
    NEED(exchange(c, kind == 1 ? JOIN_T : SUBSCRIBE_T, SUBACK));
    return c;
}

static void a_slow_reader_gives_way_in_a_store_that_is_nearly_full(void)
{
    for (unsigned kind = 0; kind < 3; kind++) {
        struct sim_client *c = start_holder(kind, GIVE_WAY, "1M"), *publisher = log_in(0, 'p', false);
        trickle(publisher, 10, c, 1, 90);
        CU_ASSERT_FALSE(sim_client_is_closed(publisher) || sim_client_is_closed(c));
        CU_ASSERT_TRUE(has_logged(kind == 0 ? "session \"s\" has dropped" : "\"t\" has dropped"));
        end();
    }
}

static void a_reader_that_is_only_briefly_behind_loses_nothing_in_a_full_store(void)
{
    for (unsigned kind = 0; kind < 3; kind++) {
        struct sim_client *c = start_holder(kind, GIVE_WAY, "1M"), *publisher = log_in(0, 'p', false);
        unsigned got = trickle(publisher, 1, c, 1, 40);
        got += trickle(publisher, 45, c, 1, 10);
        CU_ASSERT_EQUAL(got + trickle(publisher, 0, c, 100, 15), 80 + 900);
        end();
    }
}

/* The absent session has only messages that the reader holds too. */
static void an_absent_session_drops_nothing_in_vain(void)
{
    for (unsigned kind = 0; kind < 4; kind++) {
        struct sim_client *c = start_holder(kind % 2, GIVE_WAY, "1M"), *publisher = log_in(0, 'p', false);
        unsigned read = kind / 2;
        trickle(publisher, 80, c, read, 5);
        subscribe_and_leave(0, 'o', SUBSCRIBE_T);
        trickle(publisher, 10, c, read, 10);
        CU_ASSERT_FALSE(has_logged("has dropped"));
        end();
    }
}

static void a_slow_reader_keeps_to_the_limit(void)
{
    for (unsigned kind = 0; kind < 3; kind++) {
        struct sim_client *c = start_holder(kind, "max_queued_messages: 100", "1G"),
                          *publisher = log_in(0, 'p', false);
        trickle(publisher, 10, c, 1, 30);
        unsigned left = trickle(publisher, 0, c, 100, 10);
        CU_ASSERT_TRUE(left >= 99 && left <= (kind == 0 ? 166u : 104u)); /* A queue sends 64 ahead. */
        end();
    }
}

/* The consumer's acks remove messages that the group's queue has only counted. */
static void a_group_with_a_steady_backlog_below_the_limit_drops_nothing(void)
{
    add_server("max_ack_pending: 100, max_queued_messages: 1000", JETSTREAM);
    struct sim_client *c = log_in(0, 's', false), *publisher = log_in(0, 'p', false);
    NEED(exchange(c, JOIN_T, SUBACK));
    unsigned got = trickle(publisher, 400, c, 1, 1);
    got += trickle(publisher, 200, c, 200, 15);
    CU_ASSERT_FALSE(has_logged("has dropped"));
    got += trickle(publisher, 400, c, 200, 5);
    CU_ASSERT_TRUE(has_logged("has dropped") && got > 6000);
    unsigned left = trickle(publisher, 0, c, 1000, 5);
    CU_ASSERT_TRUE(left >= 800 && left <= 1500);
    end();
}

/* The burst may arrive before the queue's next tick has seen that the consumer has caught up. */
static void a_reader_that_has_just_caught_up_gets_all_of_a_burst(void)
{
    for (unsigned round = 0; round < 8; round++) {
        add_server(round % 2 == 0 ? "max_ack_pending: 10, max_queued_messages: 2"
                                  : "max_ack_pending: 10, max_queued_messages: 2, session_form: consumers",
                   JETSTREAM);
        subscribe_and_leave(0, 's', round % 2 == 0 ? JOIN_T : SUBSCRIBE_T);
        struct sim_client *publisher = log_in(0, 'p', false);
        for (int i = 0; i < 5; i++)
            publish(publisher, TO("t", 1), 'o', PAYLOAD);
        sim_server_run(servers[0], 6 * SECOND + round * SECOND / 8);
        struct sim_client *c = log_in(0, 's', true);
        sim_server_run(servers[0], SECOND / 10);
        for (int i = 0; i < 20; i++)
            publish(publisher, TO("t", 1), 'n', PAYLOAD);
        CU_ASSERT_EQUAL(trickle(publisher, 0, c, 100, 5), 2 + 20);
        end();
    }
}

/* The session has 65 messages for a window of one, and the limit is reached only with the expired one. */
static void an_expired_message_displaces_none_of_a_connected_client(void)
{
    for (unsigned before = 65; before <= 66; before++) {
        add_server("max_ack_pending: 1, max_queued_messages: 5", JETSTREAM);
        struct sim_client *c = log_in(0, 's', false), *publisher = log_in(0, 'p', false), *v5 = log_in_v5(0);
        NEED(exchange(c, SUBSCRIBE_T, SUBACK));
        for (unsigned i = 0; i < 70; i++) {
            if (i == before) {
                publish(v5, TO("t", 1, .properties = SLICE_LIT("\2\0\0\0\1")), 'x', 1);
                sim_server_run(servers[0], 3 * SECOND);
            }
            publish(publisher, TO("t", 1), 'm', 1);
        }
        sim_server_run(servers[0], SECOND);
        CU_ASSERT_TRUE(api_says(MESSAGES, "", "\"messages\":71,"));
        end();
    }
}

static void a_message_that_expires_in_a_session_displaces_no_other_after_it_has_left(void)
{
    add_server("max_ack_pending: 1, max_queued_messages: 2", JETSTREAM);
    struct sim_client *c = log_in(0, 's', false), *publisher = log_in(0, 'p', false);
    NEED(exchange(c, SUBSCRIBE_T, SUBACK));
    publish(publisher, TO("t", 1), '1', 1);
    publish(log_in_v5(0), TO("t", 1, .properties = SLICE_LIT("\2\0\0\0\1")), 'x', 1);
    sim_server_run(servers[0], 3 * SECOND);
    sim_client_close(c);
    sim_server_run(servers[0], SECOND);
    publish(publisher, TO("t", 1), '2', 1);
    CU_ASSERT_TRUE(receives(log_in(0, 's', true), "12"));
    end();
}

static void a_session_keeps_its_queue_if_it_cannot_have_its_consumers(void)
{
    add_server("#session_form: consumers\n",
               JETSTREAM "no_auth_user: a\naccounts { A { users: [{user: a, password: p}]\n"
                         "jetstream { max_consumers: 2 } } }");
    struct sim_client *c = log_in(0, 's', false);
    NEED(exchange(c, SUBSCRIBE_T, SUBACK) && exchange(c, SLICE_LIT("\x82\6\0\1\0\1u\1"), SUBACK));
    NEED(exchange(c, SLICE_LIT("\x82\6\0\1\0\1v\1"), SUBACK));
    sim_client_close(c);
    sim_server_run(servers[0], SECOND);
    c = log_in(0, 'p', false);
    publish(c, TO("t", 1), '1', 1);
    publish(c, TO("u", 1), '2', 1);
    *strchr(config, '#') = ' ';
    crash();
    c = log_in(0, 's', true);
    publish(log_in(0, 'p', true), TO("u", 1), '3', 1);
    CU_ASSERT_TRUE(receives(c, "123") && has_logged("keeps its queue"));
    sim_client_close(c);
    sim_server_run(servers[0], SECOND);
    publish(log_in(0, 'p', true), TO("t", 1), '4', 1);
    strstr(config, "max_consumers: 2")[15] = '9';
    crash();
    CU_ASSERT_TRUE(receives(log_in(0, 's', true), "4"));
    CU_ASSERT_TRUE(api_says(MESSAGES, "", "\"consumer_count\":3"));
    end();
}

static const struct unit_test tests[] = {
    UNIT_TEST(the_messages_that_a_limit_of_the_stream_takes_are_reported),
    UNIT_TEST(a_server_that_has_lost_the_session_leaves_no_consumer),
    UNIT_TEST(a_crash_during_an_unsubscribe_leaves_no_consumer),
    UNIT_TEST(a_slow_reader_gives_way_in_a_store_that_is_nearly_full),
    UNIT_TEST(a_reader_that_is_only_briefly_behind_loses_nothing_in_a_full_store),
    UNIT_TEST(an_absent_session_drops_nothing_in_vain),
    UNIT_TEST(a_slow_reader_keeps_to_the_limit),
    UNIT_TEST(a_reader_that_has_just_caught_up_gets_all_of_a_burst),
    UNIT_TEST(a_group_with_a_steady_backlog_below_the_limit_drops_nothing),
    UNIT_TEST(an_expired_message_displaces_none_of_a_connected_client),
    UNIT_TEST(a_message_that_expires_in_a_session_displaces_no_other_after_it_has_left),
    UNIT_TEST(a_session_keeps_its_queue_if_it_cannot_have_its_consumers),
    UNIT_TEST(a_live_message_follows_the_retained_ones),
    UNIT_TEST(the_backlog_of_a_blocked_socket_stays_in_the_store),
    UNIT_TEST(a_subscriber_of_qos0_may_stall_within_its_keep_alive),
    UNIT_TEST(a_member_that_has_left_gets_no_message_beside_a_wide_filter),
    UNIT_TEST(a_wider_filter_inherits_only_the_backlog_of_the_old_one),
    UNIT_TEST(filters_that_arrive_together_share_a_save),
    UNIT_TEST(limits_and_purges_spare_the_entries_of_a_replicated_stream),
    UNIT_TEST(offline_sessions_collect_again_after_their_stream_was_deleted),
    UNIT_TEST(sessions_and_queues_without_a_record_expire_without_a_login),
    UNIT_TEST(a_session_with_consumers_keeps_to_the_limit),
    UNIT_TEST(an_expired_message_displaces_no_other),
    UNIT_TEST(an_offline_queue_gives_way_when_the_disk_is_smaller_than_the_limit),
    UNIT_TEST(a_burst_waits_until_offline_queues_have_made_room),
    UNIT_TEST(a_member_that_joins_while_the_last_one_leaves_misses_nothing),
    UNIT_TEST(large_messages_within_the_window_do_not_count_against_the_limit),
    UNIT_TEST(a_burst_of_qos2_waits_until_offline_queues_have_made_room),
    UNIT_TEST(pings_are_answered_while_a_subscribe_waits_for_the_store),
    UNIT_TEST(a_repeated_subscribe_gets_the_retained_value_after_the_backlog),
    UNIT_TEST(a_crash_changes_no_packet_id),
    UNIT_TEST(a_crash_changes_no_packet_id_of_a_retained_message),
    UNIT_TEST(a_message_that_is_never_acknowledged_stops_no_later_one),
    UNIT_TEST(a_shared_message_waits_for_a_member_that_takes_its_size),
    UNIT_TEST(a_pubrel_that_is_repeated_after_a_reconnect_succeeds),
    UNIT_TEST(a_forbidden_filter_has_a_limit_of_its_own),
    UNIT_TEST(new_permissions_that_cut_a_backlog_are_logged),
    UNIT_TEST(a_queue_that_is_made_without_its_client_keeps_to_the_permissions),
    UNIT_TEST(a_wide_filter_is_refused_if_its_queue_cannot_have_the_rules),
    UNIT_TEST(a_restored_queue_of_a_cluster_keeps_to_long_permissions),
    UNIT_TEST(a_queue_keeps_to_rules_that_exceed_a_request),
    UNIT_TEST(a_queue_gets_the_part_of_a_long_list_that_its_filters_need),
    UNIT_TEST(a_new_store_is_not_searched_for_lost_queues),
    UNIT_TEST(a_start_after_a_kill_does_not_read_a_block_for_each_commit),
    UNIT_TEST(a_queue_whose_entry_is_damaged_is_restored_with_its_messages),
};

UNIT_MAIN("MQTT, scripted backlogs", tests)
