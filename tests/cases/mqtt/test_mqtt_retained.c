/* MQTT on simulated servers: the latest retained value wins, also across servers and domains. */
#include "cases/mqtt/mqtt_rig.h"

#define STORE      "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G"
#define PLAIN_HUB  STORE " }\n" HUB
#define EDGE       STORE ", domain: site }\n" LINK
#define RETAINED_T TO("t", 1, .retain = true)
#define VALUES     "$JS.API.STREAM.INFO.$MQTT_rmsgs"

static char configs[2][sizeof config];

static void run(int64_t seconds)
{
    sim_server_run(servers[0], seconds * SECOND);
}

static const char *const forms[] = {"", "session_form: consumers"};

/* Starts a hub and an edge server with these keys for MQTT, and a publisher on each. */
static void open_hub_and_edge_with(const char *keys, struct sim_client *publishers[2])
{
    for (unsigned i = 0; i < 2; i++) {
        add_server(i == 0 ? "" : keys, "%s", i == 0 ? PLAIN_HUB : EDGE);
        memcpy(configs[i], config, sizeof config);
    }
    for (unsigned i = 0; i < 2; i++)
        publishers[i] = log_in(i, 'p', false);
    run(5);
}

static void open_hub_and_edge(struct sim_client *publishers[2])
{
    open_hub_and_edge_with("", publishers);
}

/* Holds back what the last server and the others send to each other. */
static void silence_last_server(bool silent)
{
    for (unsigned i = 0; i + 1 < count; i++) {
        sim_cut(sim_server_host(servers[count - 1]), sim_server_host(servers[i]), silent);
        sim_cut(sim_server_host(servers[i]), sim_server_host(servers[count - 1]), silent);
    }
}

static void restart_hub(void)
{
    sim_server_end(servers[0], SIM_END_STOP);
    sim_server_again(servers[0], configs[0]);
    run(20);
}

/* Returns whether a new subscriber on each server gets this value of the topic. */
static bool all_servers_retain(const char *value)
{
    bool same = true;
    for (unsigned i = 0; i < count; i++) {
        struct sim_client *c = log_in_v5(i);
        sim_client_put(c, SLICE_LIT("\x82\7\0\1\0\0\1t\0"));
        same = receives(c, value) && same;
        sim_client_close(c);
    }
    return same;
}

/* ---- a client that moves ---- */

static void a_value_that_was_in_flight_during_a_takeover_replaces_no_later_one(void)
{
    grow_to(3);
    struct sim_client *old = log_in(2, 'd', false);
    NEED(exchange(old, SLICE_LIT("\x82\6\0\1\0\1u\1"), SUBACK));
    move_leader("$MQTT_msgs", 0);
    move_leader("$MQTT_rmsgs", 0);
    move_leader("$MQTT_sess", 0);
    silence_last_server(true);
    sim_client_put(old, SLICE_LIT("\x31\4\0\1vo\x33\6\0\1t\0\1o"));
    publish(log_in(0, 'd', true), RETAINED_T, 'n', 1);
    silence_last_server(false);
    run(5);
    CU_ASSERT_TRUE(all_servers_retain("n"));
    CU_ASSERT_TRUE(api_says(VALUES, "", "\"messages\":2,")); /* The value of the other topic is kept. */
    end();
}

/* The sequences of the session records start again, so that the new connection looks like an earlier one. */
static void a_client_retains_values_after_the_sessions_were_deleted(void)
{
    grow_to(3);
    for (char id = 'a'; id < 'd'; id++)
        subscribe_and_leave(0, id, SUBSCRIBE_T);
    struct sim_client *c = log_in(2, 'd', false);
    publish(c, RETAINED_T, '1', 1);
    sim_client_close(c);
    run(1);
    NEED(api_says("$JS.API.STREAM.DELETE.$MQTT_sess", "", "\"success\":true"));
    sim_server_end(servers[2], SIM_END_STOP);
    sim_server_again(servers[2], config);
    run(5);
    publish(log_in(2, 'd', false), RETAINED_T, '2', 1);
    CU_ASSERT_TRUE(all_servers_retain("2"));
    end();
}

enum ending { EDGE_CRASHES, LINK_IS_UP, LINK_IS_SILENT, LINK_IS_LOST, ENDINGS };

/* The device has its will on the edge server. The client `writer` publishes on the hub, before the edge
 * server notices that the device has gone. */
static void end_device_after_write(enum ending how, char writer)
{
    struct sim_client *publishers[2];
    open_hub_and_edge(publishers);
    struct sim_client *device = sim_peer_new(servers[1], MQTT_PORT);
    NEED(exchange(device, CONNECT_WITH_WILL, SLICE_LIT("\x20\2\0\0")));
    publish(device, RETAINED_T, '1', 1);
    run(1);
    if (how == EDGE_CRASHES)
        sim_server_end(servers[1], SIM_END_KILL);
    silence_last_server(how >= LINK_IS_SILENT);
    publish(log_in(0, writer, false), RETAINED_T, '2', 1);
    run(1);
    if (how == EDGE_CRASHES)
        sim_server_again(servers[1], configs[1]);
    else
        sim_client_close(device);
    run(1);
    if (how == LINK_IS_LOST)
        sim_reset(sim_server_host(servers[0]), sim_server_host(servers[1]));
    silence_last_server(false);
    run(20);
}

static void a_will_replaces_no_value_of_its_device_in_another_domain(void)
{
    for (enum ending how = 0; how < ENDINGS; how++) {
        end_device_after_write(how, 'd');
        CU_ASSERT_TRUE(all_servers_retain("2"));
        end();
    }
}

static void a_will_replaces_the_value_of_another_client(void)
{
    for (enum ending how = 0; how < ENDINGS; how++) {
        end_device_after_write(how, 'o');
        CU_ASSERT_TRUE(all_servers_retain("w"));
        end();
    }
}

/* ---- a hub that forgets ---- */

static void a_value_stays_removed_although_the_hub_restarts_during_the_outage(void)
{
    enum { REMOVED, REPLACED_AND_REMOVED, REMOVED_AFTER_A_RESTART, SUCCESSOR_EXPIRES, CASES };
    for (unsigned how = 0; how < CASES; how++) {
        struct sim_client *publishers[2];
        open_hub_and_edge(publishers);
        publish(publishers[1], RETAINED_T, '1', 1);
        run(1);
        sim_server_end(servers[1], SIM_END_STOP);
        if (how == SUCCESSOR_EXPIRES)
            publish(log_in_v5(0), TO("t", 1, .retain = true, .properties = SLICE_LIT("\2\0\0\0\1")), '2', 1);
        else if (how != REMOVED)
            publish(publishers[0], RETAINED_T, '2', 1);
        if (how == REMOVED_AFTER_A_RESTART)
            restart_hub();
        if (how != SUCCESSOR_EXPIRES)
            publish(log_in(0, 'r', false), RETAINED_T, 0, 0);
        run(20);
        restart_hub();
        restart_hub();
        sim_server_again(servers[1], configs[1]);
        run(20);
        CU_ASSERT_TRUE(all_servers_retain(""));
        CU_ASSERT_TRUE(api_says(VALUES, "", "\"messages\":0,"));
        end();
    }
}

/* A NATS client puts the earlier value back, as the restore of a backup would. */
static void a_restored_hub_gets_its_later_values_back(void)
{
    struct sim_client *publishers[2];
    char domain[9] = "", hdr[128];
    open_hub_and_edge(publishers);
    subscribe_and_leave(1, 's', SUBSCRIBE_T);
    publish(publishers[0], RETAINED_T, '2', 1);
    run(10);
    sim_server_end(servers[1], SIM_END_STOP);
    hash_name8(SLICE_EMPTY, domain);
    int size = snprintf(hdr, sizeof hdr, "NATS/1.0\r\nNmqtt-RFlags:3\r\nNmqtt-RStamp:%s.1\r\n\r\n", domain);
    sim_client_send(sim_client_new(servers[0], true), "HPUB $MQTT.rmsgs.t %d %d\r\n%s1\r\n", size, size + 1,
                    hdr);
    run(1);
    restart_hub();
    struct sim_client *c = log_in(0, 'c', false);
    NEED(exchange(c, SUBSCRIBE_T, SUBACK) && receives(c, "1"));
    sim_server_again(servers[1], configs[1]);
    run(20);
    CU_ASSERT_TRUE(all_servers_retain("2"));
    end();
}

/* No client has used the filter for so long that only the consumers ask for its retained values. */
static void all_sleeping_sessions_with_consumers_get_a_value_from_an_outage(void)
{
    add_server("", PLAIN_HUB);
    add_server("session_form: consumers", EDGE);
    struct sim_client *publisher = log_in(0, 'p', false);
    subscribe_and_leave(1, 'a', SUBSCRIBE_T);
    subscribe_and_leave(1, 'b', SUBSCRIBE_T);
    run(700);
    sim_server_end(servers[1], SIM_END_STOP);
    publish(publisher, RETAINED_T, '1', 1);
    sim_server_again(servers[1], config);
    run(20);
    CU_ASSERT_TRUE(receives(log_in(1, 'a', true), "1"));
    CU_ASSERT_TRUE(receives(log_in(1, 'b', true), "1"));
    end();
}

/* ---- the order in one session ---- */

/* The client takes longer for each message than retained ones wait for a backlog that is late. */
static void a_retained_value_of_a_new_filter_follows_the_backlog(void)
{
    static const char *const keys[] = {"max_ack_pending: 1", "max_ack_pending: 1\nsession_form: consumers",
                                       "session_form: consumers"};
    for (size_t i = 0; i < 3; i++) {
        add_server(keys[i], JETSTREAM);
        struct sim_client *publisher = log_in(0, 'p', false);
        subscribe_and_leave(0, 's', SUBSCRIBE_T);
        for (char n = '1'; n < '4'; n++)
            publish(publisher, TO("t", 1), n, 1);
        sim_client_put(publisher, SLICE_LIT("\x31\4\0\1t4"));
        run(1);
        struct sim_client *c = sim_peer_new(servers[0], MQTT_PORT);
        sim_client_put(c, SLICE_LIT("\x10\x0d\0\4MQTT\4\0\0\0\0\1s\x82\6\0\1\0\1+\1"));
        run(3);
        CU_ASSERT_TRUE(receives(c, "1234"));
        end();
    }
}

static void a_retained_value_waits_only_briefly_for_a_backlog_that_was_purged(void)
{
    add_server("max_ack_pending: 1\nsession_form: consumers", JETSTREAM);
    struct sim_client *publisher = log_in(0, 'p', false);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    publish(publisher, TO("t", 1), '1', 1);
    publish(publisher, TO("t", 1), '2', 1);
    publish(publisher, TO("u", 1, .retain = true), 'r', 1);
    struct sim_client *c = log_in(0, 's', true);
    NEED(exchange(c, SLICE_EMPTY,
                  SLICE_LIT("\x32\6\0\1t\0\1"
                            "1")));
    NEED(exchange(c, SLICE_LIT("\x82\6\0\1\0\1u\1"), SUBACK));
    NEED(api_says("$JS.API.STREAM.PURGE.$MQTT_msgs", "", "\"purged\""));
    sim_client_put(c, PUBACK);
    run(2);
    CU_ASSERT_TRUE(receives(c, "r"));
    end();
}

/* The SUBSCRIBE waits for the silent hub while the messages are published. */
static void live_messages_follow_the_retained_ones_of_a_waiting_subscribe(void)
{
    for (size_t i = 0; i < 2; i++) {
        struct sim_client *publishers[2];
        open_hub_and_edge_with(forms[i], publishers);
        publish(publishers[1], RETAINED_T, 'r', 1);
        struct sim_client *c = log_in(1, 's', false);
        silence_last_server(true);
        sim_client_put(c, SLICE_LIT("\x82\6\0\1\0\1+\0"));
        sim_server_run(servers[0], SECOND / 10);
        sim_client_put(publishers[1], SLICE_LIT("\x30\4\0\1ta\x31\4\0\1ub\x31\4\0\1uc"));
        sim_server_run(servers[0], SECOND / 10);
        silence_last_server(false);
        CU_ASSERT_TRUE(exchange(c, SLICE_EMPTY, SLICE_LIT("\x90\3\0\1\0")));
        CU_ASSERT_TRUE(receives(c, "rabc"));
        end();
    }
}

/* The hub is so slow for the first filter that the second does not wait. Then it answers again, so the third
 * waits while the value for the second arrives. */
static void a_late_value_reaches_a_client_whose_next_subscribe_waits(void)
{
    struct sim_client *publishers[2];
    open_hub_and_edge(publishers);
    publish(publishers[0], RETAINED_T, 'x', 1);
    run(5);
    struct sim_client *c = log_in(1, 's', false);
    sim_delay(sim_server_host(servers[0]), sim_server_host(servers[1]), 3 * SECOND);
    NEED(exchange(c, SLICE_LIT("\x82\6\0\1\0\1u\1"), SUBACK) && exchange(c, SUBSCRIBE_T, SUBACK));
    sim_delay(sim_server_host(servers[0]), sim_server_host(servers[1]), 3 * SECOND / 2);
    run(1);
    sim_client_put(c, SLICE_LIT("\x82\6\0\1\0\1v\1"));
    sim_server_run(servers[0], SECOND / 10);
    NEED(sim_client_received(c).len == 0);
    run(5);
    CU_ASSERT_TRUE(receives(c, "x"));
    end();
}

/* The client stays, or leaves before the value arrives. */
static void a_late_value_has_the_qos_of_its_subscription(void)
{
    for (size_t i = 0; i < 4; i++) {
        struct sim_client *publishers[2];
        open_hub_and_edge_with(forms[i % 2], publishers);
        publish(publishers[0], RETAINED_T, 'x', 1);
        run(5);
        struct sim_client *c = log_in(1, 's', false);
        silence_last_server(true);
        NEED(exchange(c, SUBSCRIBE_T, SUBACK));
        if (i >= 2)
            sim_client_close(c);
        run(1);
        silence_last_server(false);
        run(10);
        c = i >= 2 ? log_in(1, 's', true) : c;
        CU_ASSERT_TRUE(exchange(c, SLICE_EMPTY, SLICE_LIT("\x33\6\0\1t\0\1x")));
        sim_client_close(c);
        run(1);
        c = log_in(1, 's', true);
        CU_ASSERT_TRUE(exchange(c, SLICE_EMPTY, SLICE_LIT("\x3b\6\0\1t\0\1x")));
        sim_client_put(c, PUBACK);
        CU_ASSERT_TRUE(receives(c, ""));
        sim_client_close(c);
        run(1);
        CU_ASSERT_TRUE(receives(log_in(1, 's', true), ""));
        end();
    }
}

/* The values of the two filters alternate, and the window admits only the first. */
static void late_values_of_several_filters_outlast_a_disconnect(void)
{
    struct sim_client *publishers[2];
    open_hub_and_edge_with("max_ack_pending: 1", publishers);
    publish(publishers[0], TO("a/x", 1, .retain = true), '1', 1);
    publish(publishers[0], TO("b/x", 1, .retain = true), '2', 1);
    publish(publishers[0], TO("c/y", 1, .retain = true), '3', 1);
    publish(publishers[0], TO("d/x", 1, .retain = true), '4', 1);
    run(5);
    struct sim_client *c = log_in(1, 's', false);
    silence_last_server(true);
    NEED(exchange(c, SLICE_LIT("\x82\x0e\0\1\0\3+/x\1\0\3+/y\1"), SLICE_LIT("\x90\4\0\1\1\1")));
    silence_last_server(false);
    run(10);
    NEED(exchange(c, SLICE_EMPTY,
                  SLICE_LIT("\x33\x08\0\3"
                            "a/x\0\1"
                            "1")));
    sim_client_close(c);
    run(1);
    c = log_in(1, 's', true);
    unsigned seen[4] = {0};
    for (run(1); sim_client_received(c).len >= 10; run(1)) {
        const slice in = sim_client_received(c);
        seen[(in.ptr[9] - '1') & 3]++;
        sim_client_put(c, slice_make((const uint8_t[]){0x40, 2, in.ptr[7], in.ptr[8]}, 4));
        sim_client_consume(c, 10);
    }
    CU_ASSERT_TRUE(seen[0] == 1 && seen[1] == 1 && seen[2] == 1 && seen[3] == 1);
    end();
}

static void a_value_that_is_fetched_before_the_suback_comes_once(void)
{
    for (size_t i = 0; i < 2; i++) {
        struct sim_client *publishers[2];
        open_hub_and_edge_with(forms[i], publishers);
        publish(publishers[0], RETAINED_T, 'x', 1);
        run(5);
        struct sim_client *c = log_in(1, 's', false);
        CU_ASSERT_TRUE(exchange(c, SUBSCRIBE_T, SUBACK) && receives(c, "x"));
        end();
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_value_that_was_in_flight_during_a_takeover_replaces_no_later_one),
    UNIT_TEST(a_client_retains_values_after_the_sessions_were_deleted),
    UNIT_TEST(a_will_replaces_no_value_of_its_device_in_another_domain),
    UNIT_TEST(a_will_replaces_the_value_of_another_client),
    UNIT_TEST(a_value_stays_removed_although_the_hub_restarts_during_the_outage),
    UNIT_TEST(a_restored_hub_gets_its_later_values_back),
    UNIT_TEST(all_sleeping_sessions_with_consumers_get_a_value_from_an_outage),
    UNIT_TEST(a_retained_value_of_a_new_filter_follows_the_backlog),
    UNIT_TEST(a_retained_value_waits_only_briefly_for_a_backlog_that_was_purged),
    UNIT_TEST(live_messages_follow_the_retained_ones_of_a_waiting_subscribe),
    UNIT_TEST(a_late_value_reaches_a_client_whose_next_subscribe_waits),
    UNIT_TEST(a_late_value_has_the_qos_of_its_subscription),
    UNIT_TEST(late_values_of_several_filters_outlast_a_disconnect),
    UNIT_TEST(a_value_that_is_fetched_before_the_suback_comes_once),
};

UNIT_MAIN("MQTT, retained values", tests)
