/* MQTT on simulated servers: replicas, failed requests, wills and full stores. */
#include "base/memory_budget.h"
#include "cases/mqtt/mqtt_rig.h"

/* ---- replicas ---- */

static void three_servers_survive_each_one(void)
{
    for (unsigned down = 0; down < 3; down++) {
        grow_to(3);
        sim_client_close(log_in(0, 'a', false));
        sim_server_end(servers[down], SIM_END_STOP);
        sim_server_run(servers[0], 15 * SECOND);
        log_in((down + 1) % 3, 'a', true);
        CU_ASSERT_FALSE(has_logged("too few replicas"));
        end();
    }
}

static void a_leaf_node_uses_the_size_of_its_hub(void)
{
    grow_to(3);
    add_server("js_domain: hub", "leafnodes { remotes: [{url: \"nats://10.0.0.1:7422\"}] }");
    sim_server_run(servers[0], 5 * SECOND);
    log_in(3, 'a', false);
    CU_ASSERT_TRUE(api_says("$JS.API.STREAM.INFO.$MQTT_rmsgs", "", "\"num_replicas\":3"));
    end();
}

static void a_cluster_that_has_grown_warns(void)
{
    grow_to(2);
    /* The operator, the Go server or an earlier release has chosen these replicas. */
    NEED(api_says("$JS.API.STREAM.CREATE.$MQTT_msgs",
                  "{\"name\":\"$MQTT_msgs\",\"subjects\":[\"$MQTT.msgs.>\"],\"retention\":\"interest\",\"num_"
                  "replicas\":2}",
                  "did_create"));
    log_in(0, 'a', false);
    CU_ASSERT_FALSE(has_logged("too few replicas"));
    grow_to(3);
    log_in(2, 'b', false);
    CU_ASSERT_TRUE(has_logged("$MQTT_msgs' has too few replicas (2 in a cluster of 3)"));
    CU_ASSERT_TRUE(api_says(MESSAGES, "", "\"num_replicas\":2"));
    end();
}

/* ---- failures ---- */

#define PUBLISH SLICE_LIT("\x34\6\0\1t\0\1m")

/* Starts a single server, and returns a client that has subscribed to the topic of PUBLISH. */
static struct sim_client *open_with_subscriber(void)
{
    add_server("", JETSTREAM);
    struct sim_client *c = log_in(0, 's', false);
    NEED(exchange(c, SLICE_LIT("\x82\6\0\1\0\1t\2"), SLICE_LIT("\x90\3\0\1\2")));
    return c;
}

static void a_full_disk_acknowledges_no_qos2_message(void)
{
    struct sim_client *subscriber = open_with_subscriber(), *c = log_in(0, 'p', false);
    struct sim_disk *disk = sim_server_disk(servers[0]);
    sim_disk_limit(disk, sim_disk_used(disk), 0);
    sim_server_run(servers[0], 2 * SECOND);
    CU_ASSERT_TRUE(!exchange(c, PUBLISH, PUBREC) && sim_client_is_closed(c));
    sim_disk_limit(disk, 0, 0);
    sim_server_run(servers[0], 5 * SECOND);
    for (int i = 0; i < 2; i++) { /* The second connection finds the message staged. */
        c = log_in(0, 'p', true);
        CU_ASSERT_TRUE(exchange(c, PUBLISH, PUBREC));
    }
    CU_ASSERT_TRUE(exchange(c, PUBREL, PUBCOMP) && exchange(subscriber, SLICE_EMPTY, PUBLISH));
    end();
}

/* Sends the publisher's packet, and again on a new connection if the reply does not come. */
static bool complete(struct sim_client **c, slice packet, slice reply)
{
    if (exchange(*c, packet, reply))
        return true;
    sim_server_run(servers[0], 5 * SECOND);
    *c = log_in(0, 'p', true);
    return exchange(*c, packet, reply);
}

static void no_failed_allocation_loses_a_qos2_message(void)
{
    bool has_failed = true;
    for (uint64_t n = 1; has_failed; n++) {
        sim_client_close(open_with_subscriber());
        struct sim_client *c = log_in(0, 'p', false);
        sim_alloc_fail(NULL, n);
        bool ok = complete(&c, SLICE_LIT("\x35\6\0\1t\0\1m"), PUBREC) && complete(&c, PUBREL, PUBCOMP);
        has_failed = sim_alloc_has_failed();
        sim_alloc_fail(NULL, 0);
        ok = ok && api_says("$JS.API.STREAM.INFO.$MQTT_rmsgs", "", "\"messages\":1,");
        c = log_in(0, 's', true);
        sim_server_run(servers[0], 5 * SECOND);
        ok = ok && slice_eq(sim_client_received(c), PUBLISH);
        if (!ok)
            sim_alloc_print_failure();
        CU_ASSERT_TRUE(ok);
        end();
    }
}

/* The mapping loses the first request, as a cluster does when the last member's deletion overtakes it. */
static void a_member_asks_again_for_the_consumer_of_its_group(void)
{
    add_server("", JETSTREAM "mappings { \"$JS.API.CONSUMER.DURABLE.CREATE.*.*\": lost }");
    struct sim_client *c = log_in(0, 's', false);
    sim_client_put(c, SLICE_LIT("\x82\x0f\0\1\0\x0a$share/g/t\1"));
    sim_server_run(servers[0], SECOND);
    *strstr(config, "mappings") = '#';
    NEED(sim_client_received(c).len == 0 && sim_server_reload(servers[0], config));
    CU_ASSERT_TRUE(exchange(c, SLICE_EMPTY, SLICE_LIT("\x90\3\0\1\1")));
    end();
}

/* Messages that were sent to a reader do not count against the limit, so the queue must know that it has
 * left. */
static void the_limit_of_a_queue_applies_from_the_disconnect(void)
{
    add_server("max_queued_messages: 2", JETSTREAM);
    struct sim_client *c = log_in(0, 's', false), *publisher = log_in(0, 'p', false);
    NEED(exchange(c, SLICE_LIT("\x82\6\0\1\0\1t\2"), SLICE_LIT("\x90\3\0\1\2")));
    for (int i = 0; i < 5; i++)
        NEED(exchange(publisher, PUBLISH, PUBREC) && exchange(publisher, PUBREL, PUBCOMP));
    sim_client_close(c);
    CU_ASSERT_TRUE(api_says("$JS.API.STREAM.INFO.$MQTT_msgs", "", "\"dropped\":3"));
    end();
}

static void a_publisher_that_is_far_ahead_of_the_disk_is_not_read(void)
{
    enum { BURST = 4000 };
    add_server("", JETSTREAM);
    struct sim_client *c = log_in(0, 's', false), *publisher = log_in(0, 'p', false);
    NEED(exchange(c, SLICE_LIT("\x82\6\0\1\0\1t\1"), SLICE_LIT("\x90\3\0\1\1")));
    sim_client_close(c);
    sim_server_stall(servers[0], SIM_STALL_JOBS);
    for (unsigned id = 1; id <= BURST; id++) {
        const uint8_t packet[102] = {0x32, 100, 0, 1, 't', (uint8_t)(id >> 8), (uint8_t)id};
        sim_client_put(publisher, slice_make(packet, sizeof packet));
    }
    sim_client_put(publisher, SLICE_LIT("\xc0\0")); /* PINGREQ */
    sim_server_run(servers[0], SECOND);
    CU_ASSERT_EQUAL(sim_client_received(publisher).len, 0);
    sim_server_stall(servers[0], SIM_STALL_NONE);
    sim_server_run(servers[0], SECOND);
    CU_ASSERT_EQUAL(sim_client_received(publisher).len, 4 * BURST + 2);
    end();
}

static void writes_above_the_admission_limit_wait_and_are_stored(void)
{
    enum { PUBLISHERS = 10, EACH = 1000 };
    struct sim_client *publishers[PUBLISHERS];
    add_server("", JETSTREAM);
    struct sim_client *c = log_in(0, 's', false);
    NEED(exchange(c, SLICE_LIT("\x82\6\0\1\0\1t\1"), SLICE_LIT("\x90\3\0\1\1")));
    sim_client_close(c);
    for (unsigned i = 0; i < PUBLISHERS; i++)
        publishers[i] = log_in(0, (char)('0' + i), false);
    sim_server_stall(servers[0], SIM_STALL_JOBS);
    for (unsigned n = 0; n < PUBLISHERS * EACH; n++) {
        const uint8_t packet[] = {0x32, 5, 0, 1, 't', (uint8_t)(1 + (n >> 8)), (uint8_t)n};
        sim_client_put(publishers[n / EACH], slice_make(packet, sizeof packet));
    }
    sim_server_run(servers[0], SECOND);
    sim_server_stall(servers[0], SIM_STALL_NONE);
    for (unsigned n = 0; n < PUBLISHERS * EACH; n++) {
        const uint8_t puback[] = {0x40, 2, (uint8_t)(1 + (n >> 8)), (uint8_t)n};
        NEED(exchange(publishers[n / EACH], SLICE_EMPTY, slice_make(puback, sizeof puback)));
    }
    CU_ASSERT_TRUE(
        api_says("$JS.API.STREAM.INFO.$MQTT_msgs", "{\"subjects_filter\":\">\"}", "\"$MQTT.msgs.t\":10000"));
    end();
}

static void a_session_with_many_filters_keeps_only_its_messages_over_a_restart(void)
{
    add_server("", JETSTREAM);
    struct sim_client *c = log_in(0, 's', false), *other = log_in(0, 'o', false),
                      *publisher = log_in(0, 'p', false);
    for (unsigned topic = 'a'; topic <= 'u'; topic++) {
        const uint8_t subscribe[] = {0x82, 6, 0, 1, 0, 1, (uint8_t)topic, 2};
        NEED(exchange(topic == 'u' ? other : c, slice_make(subscribe, sizeof subscribe),
                      SLICE_LIT("\x90\3\0\1\2")));
    }
    sim_client_close(c);
    sim_server_run(servers[0], SECOND);
    NEED(exchange(publisher, SLICE_LIT("\x32\6\0\1u\0\1m"), SLICE_LIT("\x40\2\0\1")));
    NEED(exchange(publisher, PUBLISH, PUBREC) && exchange(publisher, PUBREL, PUBCOMP));
    sim_server_end(servers[0], SIM_END_STOP);
    sim_server_again(servers[0], config);
    CU_ASSERT_TRUE(exchange(log_in(0, 's', true), SLICE_EMPTY, PUBLISH));
    end();
}

static void expired_retained_messages_leave_the_stream_unread(void)
{
    add_server("", JETSTREAM);
    struct sim_client *c = sim_peer_new(servers[0], MQTT_PORT);
    NEED(exchange(c, SLICE_LIT("\x10\x0e\0\4MQTT\5\2\0\0\0\0\1p"), SLICE_LIT("\x20")));
    sim_client_put(c, SLICE_LIT("\x31\x0a\0\1t\5\2\0\0\0\x0am")); /* expires after 10 s */
    sim_client_put(c, SLICE_LIT("\x31\x0a\0\1u\5\2\0\0\0\xc8m")); /* after 200 s */
    sim_client_put(c, SLICE_LIT("\x31\5\0\1v\0m"));
    static const char *const left[] = {"\"messages\":3,", "\"messages\":2,", "\"messages\":1,"};
    for (size_t i = 0; i < 3; i++) {
        CU_ASSERT_TRUE(api_says("$JS.API.STREAM.INFO.$MQTT_rmsgs", "", left[i]));
        sim_server_run(servers[0], 150 * SECOND);
    }
    end();
}

/* Another server's values arrive while this server's are being stored. */
static void the_last_of_many_retained_values_stays(void)
{
    grow_to(3);
    struct sim_client *publisher = log_in(0, 'p', false), *other = log_in(1, 'o', false);
    for (unsigned n = 0; n <= 200; n++) {
        if (n < 100)
            sim_client_put(other, SLICE_LIT("\x31\4\0\1to"));
        sim_client_put(publisher, slice_make((const uint8_t[]){0x31, 4, 0, 1, 't', (uint8_t)n}, 6));
        sim_server_run(servers[0], SECOND / 5000);
    }
    sim_server_run(servers[0], SECOND);
    CU_ASSERT_TRUE(exchange(log_in(0, 's', false), SLICE_LIT("\x82\6\0\1\0\1t\0"),
                            SLICE_LIT("\x90\3\0\1\0\x31\4\0\1t\xc8")));
    end();
}

static void deliveries_go_on_at_once_after_a_step_down(void)
{
    grow_to(3);
    struct sim_client *subscriber = log_in(0, 's', false), *publisher = log_in(1, 'p', false);
    NEED(exchange(subscriber, SLICE_LIT("\x82\6\0\1\0\1t\1"), SLICE_LIT("\x90\3\0\1\1")));
    for (int i = 0; i < 6; i++) {
        size_t before = sim_client_received(subscriber).len;
        NEED(api_says("$JS.API.STREAM.LEADER.STEPDOWN.$MQTT_msgs", "", "\"success\":true"));
        sim_client_put(publisher, SLICE_LIT("\x32\6\0\1t\0\1m"));
        sim_server_run(servers[0], SECOND / 5);
        CU_ASSERT_TRUE(sim_client_received(subscriber).len > before);
        sim_server_run(servers[0], SECOND / 2);
    }
    end();
}

/* ---- QoS 2 ---- */

static void a_packet_id_with_other_contents_is_a_new_message(void)
{
    struct sim_client *subscriber = open_with_subscriber();
    publish(log_in(0, 'p', false), TO("t", 2), '1', 1);
    struct sim_client *c = log_in(0, 'p', true);
    publish(c, TO("t", 2), '2', 1);
    CU_ASSERT_TRUE(exchange(c, PUBREL, PUBCOMP) && receives(subscriber, "2"));
    end();
}

static void a_new_stream_for_staging_repeats_no_message_id(void)
{
    sim_client_close(open_with_subscriber());
    for (int i = 0; i < 2; i++) {
        struct sim_client *c = log_in(0, 'p', i > 0);
        publish(c, TO("t", 2), (char)('1' + i), 1);
        NEED(exchange(c, PUBREL, PUBCOMP) && api_says("$JS.API.STREAM.DELETE.$MQTT_qos2in", "", "true"));
        crash();
    }
    CU_ASSERT_TRUE(receives(log_in(0, 's', true), "12"));
    end();
}

static void a_leaf_node_loads_messages_of_nearly_max_payload(void)
{
    enum { SIZE = 1000000 };
    grow_to(3);
    add_server("js_domain: hub", LINK);
    sim_server_run(servers[0], 5 * SECOND);
    NEED(exchange(log_in(3, 's', false), SUBSCRIBE_T, SUBACK));
    publish(log_in(3, 'p', false), TO("t", 2), 'x', SIZE);
    CU_ASSERT_TRUE(exchange(log_in(3, 'p', true), PUBREL, PUBCOMP));
    sim_server_run(servers[0], SECOND);
    struct sim_client *c = log_in(3, 's', true);
    sim_server_run(servers[0], 3 * SECOND);
    CU_ASSERT_EQUAL(sim_client_received(c).len, SIZE + 9);
    end();
}

/* ---- wills ---- */

/* Opens a session of MQTT 5 whose will on "t" is its id. */
static struct sim_client *log_in_with_will(char id, uint8_t delay)
{
    uint8_t connect[] = "\x10\x1f\0\4MQTT\5\x0c\0\0\5\x11\0\1\0\0\0\1?\5\x18\0\0\0?\0\1t\0\1?";
    struct sim_client *c = sim_peer_new(servers[0], MQTT_PORT);
    connect[20] = connect[32] = (uint8_t)id;
    connect[26] = delay;
    NEED(exchange(c, slice_make(connect, sizeof connect - 1), SLICE_LIT("\x20\x0b\0\0")));
    return c;
}

static void a_crash_keeps_the_delay_of_a_will_and_revives_none(void)
{
    add_server("", JETSTREAM);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    sim_client_put(log_in_with_will('x', 0), SLICE_LIT("\xe0\0"));
    sim_client_close(log_in_with_will('1', 0));
    sim_client_close(log_in_with_will('3', 30));
    log_in_with_will('4', 50);
    log_in_with_will('2', 0);
    for (int i = 0; i < 2; i++) {
        crash();
        sim_server_run(servers[0], 8 * SECOND);
    }
    struct sim_client *c = log_in(0, 's', true);
    CU_ASSERT_TRUE(receives(c, "12"));
    sim_server_run(servers[0], 34 * SECOND);
    CU_ASSERT_TRUE(receives(c, "34"));
    end();
}

/* The device has a keep alive of a minute. */
static void a_will_waits_for_the_keep_alive_when_its_server_is_silent(void)
{
    grow_to(3);
    struct sim_client *watcher = log_in(0, 'w', false), *device = sim_peer_new(servers[2], MQTT_PORT);
    NEED(exchange(watcher, SUBSCRIBE_T, SUBACK));
    NEED(exchange(device, SLICE_LIT("\x10\x13\0\4MQTT\4\6\0\x3c\0\1d\0\1t\0\1x"), SLICE_LIT("\x20\2\0\0")));
    sim_server_run(servers[0], 5 * SECOND);
    sim_server_stall(servers[2], SIM_STALL_PROCESS);
    sim_server_run(servers[0], 40 * SECOND);
    sim_server_stall(servers[2], SIM_STALL_NONE);
    sim_server_run(servers[0], 15 * SECOND);
    CU_ASSERT_TRUE(receives(watcher, "") && exchange(device, SLICE_LIT("\xc0\0"), SLICE_LIT("\xd0\0")));
    sim_server_end(servers[2], SIM_END_KILL);
    sim_server_run(servers[0], 100 * SECOND);
    CU_ASSERT_TRUE(receives(watcher, "x"));
    end();
}

static void a_full_disk_neither_loses_nor_invents_a_will(void)
{
    add_server("", JETSTREAM);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    struct sim_client *leaving = log_in_with_will('x', 0), *dying = log_in_with_will('1', 0),
                      *late = log_in_with_will('2', 20);
    struct sim_disk *disk = sim_server_disk(servers[0]);
    sim_disk_limit(disk, sim_disk_used(disk), 0);
    sim_server_run(servers[0], 2 * SECOND);
    sim_client_put(leaving, SLICE_LIT("\xe0\0"));
    sim_client_close(dying);
    sim_client_close(late);
    sim_server_run(servers[0], 10 * SECOND);
    sim_disk_limit(disk, 0, 0);
    sim_server_run(servers[0], 20 * SECOND);
    crash();
    sim_server_run(servers[0], 30 * SECOND);
    CU_ASSERT_TRUE(receives(log_in(0, 's', true), "12"));
    end();
}

static void a_will_of_qos0_follows_the_last_stored_message(void)
{
    add_server("", JETSTREAM);
    struct sim_client *monitor = log_in(0, 's', false), *c = sim_peer_new(servers[0], MQTT_PORT);
    NEED(exchange(monitor, SUBSCRIBE_T, SUBACK));
    NEED(exchange(c, SLICE_LIT("\x10\x13\0\4MQTT\4\6\0\0\0\1p\0\1t\0\1w"), SLICE_LIT("\x20\2\0\0")));
    sim_server_stall(servers[0], SIM_STALL_JOBS);
    sim_client_put(c, SLICE_LIT("\x32\6\0\1t\0\1m"));
    sim_server_run(servers[0], SECOND / 10);
    sim_client_close(c);
    sim_server_run(servers[0], SECOND / 10);
    sim_server_stall(servers[0], SIM_STALL_NONE);
    CU_ASSERT_TRUE(receives(monitor, "mw"));
    end();
}

/* ---- stores that something else has filled ---- */

#define READINGS(more) \
    api_says("$JS.API.STREAM.CREATE.R", "{\"name\":\"R\",\"subjects\":[\"r\"]" more "}", "did_create")

static void logins_and_removals_go_on_when_another_stream_has_filled_the_store(void)
{
    static const uint8_t reading[129] = {0x30, 127, 0, 1, 'r'};
    static const char *const limits[] = {
        "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 64K }",
        JETSTREAM "accounts { A { jetstream { max_file: 64K }, users: [{user: a}] } }\nno_auth_user: a"};
    for (size_t i = 0; i < 2; i++) {
        add_server("", "%s", limits[i]);
        struct sim_client *c = log_in(0, 'p', false);
        publish(c, TO("t", 1, .retain = true), 'x', 1);
        NEED(READINGS(""));
        for (int n = 0; n < 500; n++)
            sim_client_put(c, slice_make(reading, sizeof reading));
        sim_server_run(servers[0], SECOND);
        crash();
        for (int id = 'a'; id < 'k'; id++)
            c = log_in(0, (char)id, false);
        sim_client_put(c, SLICE_LIT("\x31\3\0\1t\x31\4\0\1ux"));
        CU_ASSERT_TRUE(api_says("$JS.API.STREAM.INFO.$MQTT_rmsgs", "", "\"messages\":0,"));
        end();
    }
}

/* Queues so many messages of 50 kB in a store of 2 MB, which a stream of readings then fills. Returns the
 * publisher. */
static struct sim_client *queue_and_fill(const char *limits, int messages)
{
    static const uint8_t reading[8 + 20000] = {0x30, 0xa4, 0x9c, 1, 0, 1, 'r'};
    add_server(GIVE_WAY, "%s", limits);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    NEED(READINGS(""));
    struct sim_client *c = log_in(0, 'p', false);
    for (int i = 0; i < messages; i++)
        publish(c, TO("t", 1), 'x', 50000);
    for (int i = 0; i < 100; i++) {
        sim_client_put(c, slice_make(reading, sizeof reading));
        sim_server_run(servers[0], SECOND / 2);
    }
    return c;
}

static void another_stream_takes_no_room_from_queues_within_half_of_the_limit(void)
{
    static const char *const limits[] = {
        "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 2M }",
        JETSTREAM "accounts { A { jetstream { max_file: 2M }, users: [{user: a}] } }\nno_auth_user: a"};
    for (size_t i = 0; i < 2; i++) {
        struct sim_client *c = queue_and_fill(limits[i], 10);
        /* A publisher is refused, and does not wait for room that nothing will make. */
        sim_client_put(c, SLICE_LIT("\x32\6\0\1t\0\1m"));
        sim_server_run(servers[0], 2 * SECOND);
        CU_ASSERT_TRUE(sim_client_is_closed(c));
        crash();
        sim_server_run(servers[0], 30 * SECOND);
        CU_ASSERT_FALSE(has_logged("has dropped"));
        CU_ASSERT_TRUE(api_says(MESSAGES, "", "\"messages\":11,"));
        end();
        queue_and_fill(limits[i], 30); /* Half of the limit holds 19 of them, and the queue's entry. */
        CU_ASSERT_TRUE(api_says(MESSAGES, "", "\"messages\":20,"));
        end();
    }
}

static void add_member(const char *mqtt, const char *max_file)
{
    add_server(mqtt,
               "server_tags: [t%u]\njetstream { store_dir: \"/data\", max_mem: 64M, max_file: %s }\n"
               "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }",
               count + 1, max_file, count + 1, count == 0 ? 2u : 1u);
}

static void an_offline_queue_gives_way_for_the_fullest_replica(void)
{
    while (count < 3)
        add_member(GIVE_WAY, "2M");
    grow_to(3);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    NEED(READINGS(",\"placement\":{\"tags\":[\"t3\"]}"));
    move_leader("$MQTT_msgs", 0);
    move_leader("$MQTT_sess", 2);
    struct sim_client *c = log_in(0, 'p', false);
    for (int i = 0; i < 24; i++)
        publish(c, i < 8 ? TO("r", 1) : TO("t", 1), 'x', 99000);
    log_in(1, 'n', false);
    sim_server_run(servers[0], 90 * SECOND);
    CU_ASSERT_TRUE(api_says(MESSAGES, "", "\"dropped\":6}") && api_says("r", "", "\"seq\":9"));
    end();
}

static void a_cluster_above_its_limit_drops_the_excess_at_once(void)
{
    char configs[3][sizeof config];
    for (unsigned i = 0; i < 3; i++) {
        add_member("queues_give_way_to_all: true", "9M");
        strstr(config, "9M")[0] = '1';
        memcpy(configs[i], config, sizeof config);
    }
    grow_to(3);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    struct sim_client *c = log_in(0, 'p', false);
    for (int i = 0; i < 30; i++)
        publish(c, TO("t", 1), 'x', 105000);
    for (unsigned i = 0; i < 3; i++)
        sim_server_end(servers[i], SIM_END_STOP);
    for (unsigned i = 0; i < 3; i++)
        sim_server_again(servers[i], configs[i]);
    sim_server_run(servers[0], 15 * SECOND);
    CU_ASSERT_TRUE(api_says(MESSAGES, "", "\"dropped\":22}"));
    end();
}

static void wills_after_a_crash_do_not_take_a_round_trip_each(void)
{
    enum { DEVICES = 400 };
    add_server("", JETSTREAM HUB);
    add_server("js_domain: hub", LINK);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    for (unsigned i = 0; i < DEVICES; i++) {
        uint8_t connect[] = "\x10\x14\0\4MQTT\4\x0c\0\0\0\2id\0\1t\0\1w";
        connect[14] = (uint8_t)('a' + i / 26);
        connect[15] = (uint8_t)('a' + i % 26);
        NEED(exchange(sim_peer_new(servers[1], MQTT_PORT), slice_make(connect, sizeof connect - 1),
                      SLICE_LIT("\x20\2\0\0")));
    }
    sim_delay(sim_server_host(servers[0]), sim_server_host(servers[1]), SECOND / 10);
    crash();
    sim_server_run(servers[0], 12 * SECOND);
    CU_ASSERT_TRUE(api_says(MESSAGES, "", "\"messages\":401,"));
    end();
}

/* ---- costs and repairs ---- */

static void a_publisher_that_mixes_qos_is_not_held_for_each_round_trip(void)
{
    enum { PAIRS = 200 };
    add_server("", JETSTREAM HUB);
    add_server("js_domain: hub", LINK);
    NEED(exchange(log_in(0, 's', false), SUBSCRIBE_T, SUBACK));
    struct sim_client *c = log_in(1, 'p', false);
    sim_delay(sim_server_host(servers[0]), sim_server_host(servers[1]), SECOND / 10);
    for (unsigned id = 1; id <= PAIRS; id++) {
        const uint8_t pair[] = {0x32, 6, 0, 1, 't', 0, (uint8_t)id, '1', 0x30, 4, 0, 1, 't', '0'};
        sim_client_put(c, slice_make(pair, sizeof pair));
    }
    sim_server_run(servers[0], 4 * SECOND);
    CU_ASSERT_EQUAL(sim_client_received(c).len, 4 * PAIRS);
    end();
}

static void a_login_creates_the_stream_of_retained_messages_again(void)
{
    for (unsigned size = 1; size <= 3; size += 2) {
        if (size == 1)
            add_server("", JETSTREAM);
        grow_to(size);
        struct sim_client *c = log_in(0, 'p', false);
        publish(c, TO("t", 1, .retain = true), 'a', 1);
        NEED(api_says("$JS.API.STREAM.DELETE.$MQTT_rmsgs", "", "\"success\":true"));
        sim_client_put(c, SLICE_LIT("\x33\6\0\1t\0\1b"));
        sim_server_run(servers[0], 40 * SECOND);
        NEED(sim_client_is_closed(c));
        publish(log_in(0, 'p', true), TO("u", 1, .retain = true), 'c', 1);
        for (unsigned i = 0; i < size; i++) {
            c = log_in(i, (char)('a' + i), false);
            CU_ASSERT_TRUE(exchange(c, SLICE_LIT("\x82\6\0\1\0\1+\1"), SUBACK) && receives(c, "c"));
        }
        end();
    }
}

static int64_t measure_nothing(void *ctx, bool reclaim)
{
    (void)ctx;
    (void)reclaim;
    return 0;
}

/* A value whose payload is not in memory is requested from the stream. */
static void retained_payloads_take_a_quarter_of_the_memory_limit(void)
{
    enum { VALUES = 16, SIZE = 500000 };
    static struct memory_budget budget = {.limit = 16 << 20, .measure = measure_nothing};
    add_server("", JETSTREAM);
    sim_env_base(sim_server_env(servers[0]))->memory = &budget;
    struct sim_client *c = log_in(0, 'p', false), *spy = sim_client_new(servers[0], true);
    for (char topic = 'a'; topic < 'a' + VALUES; topic++)
        publish(c, (struct codec_mqtt_publish){.topic = slice_make(&topic, 1), .qos = 1, .retain = true}, 'x',
                SIZE);
    sim_client_send(spy, "SUB $JS.API.STREAM.MSG.GET.$MQTT_rmsgs 1\r\n");
    sim_server_run(servers[0], SECOND);
    NEED(exchange(c, SLICE_LIT("\x82\6\0\1\0\1+\0"), SLICE_LIT("\x90\3\0\1\0")));
    sim_server_run(servers[0], 5 * SECOND);
    CU_ASSERT_EQUAL(sim_client_received(c).len / SIZE, VALUES);
    unsigned loads = 0;
    for (const char *at = sim_client_text(spy); (at = strstr(at, "MSG $JS.API")) != NULL; at++)
        loads++;
    CU_ASSERT_TRUE(loads >= VALUES / 2 && loads < VALUES);
    end();
}

static void a_full_memory_takes_no_more_filters(void)
{
    static struct memory_budget budget = {.limit = 100 << 20, .measure = measure_nothing};
    const slice refusal = SLICE_LIT("\x90\3\0\1\x80");
    add_server("", JETSTREAM);
    sim_env_base(sim_server_env(servers[0]))->memory = &budget;
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    budget.size = 89 << 20;
    struct sim_client *c = log_in(0, 'n', false);
    CU_ASSERT_TRUE(exchange(c, SUBSCRIBE_T, refusal) && has_logged("near its memory limit"));
    CU_ASSERT_TRUE(exchange(c, SLICE_LIT("\x82\6\0\1\0\1a\0"), SLICE_LIT("\x90\3\0\1\0")));
    budget.size = 94 << 20;
    CU_ASSERT_TRUE(exchange(c, SLICE_LIT("\x82\6\0\1\0\1b\0"), refusal));
    CU_ASSERT_TRUE(exchange(log_in(0, 's', true), SUBSCRIBE_T, SUBACK)); /* It has that filter already. */
    budget.size = 0;
    CU_ASSERT_TRUE(exchange(c, SUBSCRIBE_T, SUBACK));
    end();
}

static void a_will_or_response_topic_that_fits_no_link_is_refused(void)
{
    static uint8_t dots[33000], bytes[sizeof dots + 64], property[sizeof dots + 3];
    const slice topic = slice_make(memset(dots, '.', sizeof dots), sizeof dots);
    property[0] = 8;
    property[1] = sizeof dots >> 8;
    property[2] = sizeof dots & 0xff;
    memcpy(property + 3, dots, sizeof dots);
    const struct codec_mqtt_event will = {
        .type = CODEC_MQTT_CONNECT,
        .version = 5,
        .connect = {.level = 5, .client_id = SLICE_LIT("w"), .has_will = true, .will_topic = topic}};
    const struct codec_mqtt_event request = {.type = CODEC_MQTT_PUBLISH,
                                             .version = 5,
                                             .publish = {.topic = SLICE_LIT("t"),
                                                         .properties = slice_make(property, sizeof property),
                                                         .payload_complete = true}};
    add_server("", JETSTREAM HUB);
    CU_ASSERT_TRUE(exchange(sim_peer_new(servers[0], MQTT_PORT),
                            slice_make(bytes, codec_mqtt_encode(&will, bytes, sizeof bytes)),
                            SLICE_LIT("\x20\3\0\x90")));
    struct sim_client *c = log_in_v5(0);
    sim_client_put(c, slice_make(bytes, codec_mqtt_encode(&request, bytes, sizeof bytes)));
    sim_server_run(servers[0], SECOND);
    CU_ASSERT_TRUE(sim_client_is_closed(c) && has_logged("too long"));
    end();
}

static void a_message_that_has_expired_by_the_clock_of_another_domain_is_logged(void)
{
    add_server("", JETSTREAM HUB);
    add_server("", "jetstream { store_dir: \"/data\", domain: site }\n" LINK);
    NEED(exchange(log_in(0, 's', false), SUBSCRIBE_T, SUBACK));
    struct sim_client *c = log_in_v5(1);
    for (int behind = 0; behind < 2; behind++) {
        sim_server_skew(servers[1], behind * (-120 * SECOND));
        publish(c, TO("t", 1, .properties = SLICE_LIT("\2\0\0\0\x3c")), 'x', 1);
        sim_server_run(servers[0], SECOND);
        CU_ASSERT_EQUAL(has_logged("expired on its way"), behind);
    }
    end();
}

static void the_expiry_interval_0_means_no_expiry(void)
{
    struct sim_client *live = open_with_subscriber(), *c = sim_peer_new(servers[0], MQTT_PORT);
    NEED(exchange(live, SUBSCRIBE_T, SUBACK));
    subscribe_and_leave(0, 'o', SUBSCRIBE_T);
    sim_client_put(c, SLICE_LIT("\x10\x1a\0\4MQTT\5\x0e\0\0\0\0\1v\5\2\0\0\0\0\0\1t\0\1w"));
    sim_client_put(c, SLICE_LIT("\x30\x0a\0\1t\5\2\0\0\0\0a"));
    NEED(receives(c, ""));
    publish(c, TO("t", 1, .properties = SLICE_LIT("\2\0\0\0\0"), .retain = true), 'b', 1);
    publish(c, TO("t", 2, .properties = SLICE_LIT("\2\0\0\0\0")), 'c', 1);
    NEED(exchange(c, PUBREL, PUBCOMP));
    sim_client_close(c);
    CU_ASSERT_TRUE(receives(live, "abcw"));
    CU_ASSERT_TRUE(receives(log_in(0, 'o', true), "bcw"));
    c = log_in(0, 'n', false);
    CU_ASSERT_TRUE(exchange(c, SUBSCRIBE_T, SUBACK) && receives(c, "b"));
    end();
}

/* ---- streams that forward a topic ---- */

#define OVER_QUOTA  SLICE_LIT("\x40\3\0\1\x97")
#define ONE_MESSAGE ",\"max_msgs\":1,\"discard\":\"new\""

static void a_message_that_the_capturing_stream_has_no_room_for_is_not_acknowledged(void)
{
    add_server("", JETSTREAM);
    NEED(READINGS(ONE_MESSAGE ",\"max_msg_size\":100"));
    struct sim_client *c = log_in(0, 'p', false), *v5 = log_in_v5(0);
    publish(c, TO("r", 1), 'x', 200);
    CU_ASSERT_TRUE(has_logged("has not stored a message"));
    publish(c, TO("r", 1), '1', 1);
    CU_ASSERT_TRUE(exchange(v5, SLICE_LIT("\x32\7\0\1r\0\1\0x"), OVER_QUOTA));
    CU_ASSERT_TRUE(exchange(v5, SLICE_LIT("\x32\7\0\1o\0\1\0x"), PUBACK));
    publish(c, TO("r", 2), '2', 1);
    CU_ASSERT_TRUE(!exchange(c, PUBREL, PUBCOMP) && sim_client_is_closed(c));
    NEED(api_says("$JS.API.STREAM.PURGE.R", "", "\"purged\":1"));
    c = log_in(0, 'p', true);
    CU_ASSERT_TRUE(exchange(c, PUBREL, PUBCOMP) && api_says("$JS.API.STREAM.INFO.R", "", "\"last_seq\":2,"));
    NEED(api_says("$JS.API.STREAM.UPDATE.R", "{\"name\":\"R\",\"subjects\":[\"r\"],\"no_ack\":true}",
                  "no_ack"));
    publish(c, TO("r", 1), '3', 1);
    end();
}

static void a_full_stream_may_be_told_to_keep_its_devices(void)
{
    add_server("ack_when_stream_full: true", JETSTREAM);
    NEED(READINGS(ONE_MESSAGE));
    struct sim_client *c = log_in(0, 'p', false);
    publish(c, TO("r", 1), '1', 1);
    publish(c, TO("r", 1), '2', 1);
    publish(c, TO("r", 2), '3', 1);
    CU_ASSERT_TRUE(exchange(c, PUBREL, PUBCOMP) && has_logged("(stream 'R')"));
    CU_ASSERT_TRUE(exchange(log_in_v5(0), SLICE_LIT("\x32\7\0\1r\0\1\0x"), OVER_QUOTA));
    end();
}

/* A timeout that was configured for all clients holds for devices too. */
static void a_slow_device_logs_in(void)
{
    const slice connect = SLICE_LIT("\x10\x13\0\4MQTT\4\xc2\0\0\0\1d\0\1u\0\1p");
    for (int is_given = 0; is_given < 2; is_given++) {
        add_server("", JETSTREAM "authorization { user: u, password: p, %s }", is_given ? "timeout: 2" : "");
        struct sim_client *slow = sim_peer_new(servers[0], MQTT_PORT),
                          *mute = sim_peer_new(servers[0], MQTT_PORT);
        sim_server_run(servers[0], 12 * SECOND);
        CU_ASSERT_EQUAL(exchange(slow, connect, SLICE_LIT("\x20\2\0\0")), !is_given);
        sim_server_run(servers[0], 4 * SECOND);
        CU_ASSERT_TRUE(sim_client_is_closed(mute));
        end();
    }
}

/* The stream is replaced as by a restore, which deletes the consumer that feeds the server's index. */
static void retained_values_of_a_replaced_stream_are_served(void)
{
    add_server("", JETSTREAM);
    sim_client_close(log_in(0, 'p', false));
    NEED(api_says("$JS.API.STREAM.DELETE.$MQTT_rmsgs", "", "success"));
    NEED(api_says("$JS.API.STREAM.CREATE.$MQTT_rmsgs",
                  "{\"name\":\"$MQTT_rmsgs\",\"subjects\":[\"$MQTT.rmsgs.>\"],\"max_msgs_per_subject\":1}",
                  "did_create"));
    struct sim_client *writer = sim_client_new(servers[0], true);
    sim_client_send(writer,
                    "HPUB $MQTT.rmsgs.t 44 45\r\nNATS/1.0\r\nNmqtt-RTopic:t\r\nNmqtt-RFlags:1\r\n\r\nv\r\n");
    sim_server_run(servers[0], 2 * SECOND);
    struct sim_client *c = log_in(0, 's', false);
    CU_ASSERT_TRUE(exchange(c, SUBSCRIBE_T, SUBACK) && receives(c, "v"));
    end();
}

static void a_response_topic_does_not_hide_a_full_capturing_stream(void)
{
    add_server("", JETSTREAM);
    NEED(READINGS(ONE_MESSAGE));
    struct sim_client *c = log_in_v5(0), *service = sim_client_new(servers[0], true);
    const slice request = SLICE_LIT("\x32\x0b\0\1r\0\1\4\x08\0\1ax");
    sim_client_send(service, "SUB r 1\r\n");
    sim_server_run(servers[0], SECOND);
    CU_ASSERT_TRUE(exchange(c, request, PUBACK));
    CU_ASSERT_PTR_NOT_NULL(strstr(sim_client_text(service), "MSG r 1 a "));
    CU_ASSERT_TRUE(exchange(c, request, OVER_QUOTA));
    end();
}

/* The full stream keeps the release from completing, so the device repeats it after each wait. */
static void a_release_is_stored_once_however_late_it_is_repeated(void)
{
    const enum sim_end ends[] = {SIM_END_KILL, SIM_END_STOP};
    add_server("", JETSTREAM);
    NEED(READINGS(ONE_MESSAGE));
    struct sim_client *c = log_in(0, 'p', false);
    publish(c, TO("r", 1), '1', 1);
    subscribe_and_leave(0, 's', SLICE_LIT("\x82\6\0\1\0\1r\1"));
    publish(c, TO("r", 2), '2', 1);
    for (size_t i = 0; i < 3; i++) {
        NEED(!exchange(c, PUBREL, PUBCOMP));
        c = log_in(0, 's', true);
        CU_ASSERT_TRUE(receives(c, i == 0 ? "2" : ""));
        sim_client_close(c);
        if (i < 2)
            sim_server_end(servers[0], ends[i]);
        sim_server_run(servers[0], 300 * SECOND);
        if (i < 2)
            sim_server_again(servers[0], config);
        c = log_in(0, 'p', true);
    }
    NEED(api_says("$JS.API.STREAM.PURGE.R", "", "\"purged\":1"));
    CU_ASSERT_TRUE(exchange(c, PUBREL, PUBCOMP) && receives(log_in(0, 's', true), ""));
    end();
}

/* Publishes with this ID below the subjects of $MQTT_msgs, and returns whether that was a duplicate. */
static bool is_duplicate(const char *id)
{
    struct sim_client *c = sim_client_new(servers[0], false);
    size_t size = strlen(id) + 26;
    sim_client_send(c,
                    "CONNECT {\"headers\":true}\r\nSUB _A 1\r\n"
                    "HPUB $MQTT.msgs.t _A %zu %zu\r\nNATS/1.0\r\nNats-Msg-Id:%s\r\n\r\n\r\n",
                    size, size, id);
    sim_server_run(servers[0], SECOND);
    CU_ASSERT_PTR_NOT_NULL(strstr(sim_client_text(c), "\"seq\""));
    bool said = strstr(sim_client_text(c), "duplicate") != NULL;
    sim_client_close(c);
    return said;
}

static void only_the_newest_ids_of_releases_outlast_the_duplicate_window(void)
{
    add_server("", JETSTREAM);
    log_in(0, 'p', false);
    NEED(!is_duplicate("q2-1-a") && !is_duplicate("q2-1") && !is_duplicate("order-1-a"));
    sim_server_run(servers[0], 300 * SECOND);
    CU_ASSERT_TRUE(is_duplicate("q2-1-a") && !is_duplicate("q2-1") && !is_duplicate("order-1-a"));
    struct sim_client *c = sim_client_new(servers[0], false);
    sim_client_send(c, "CONNECT {\"headers\":true,\"verbose\":false}\r\n");
    for (unsigned i = 0; i < 16384; i++) {
        sim_client_send(c, "HPUB $MQTT.msgs.t 36 36\r\nNATS/1.0\r\nNats-Msg-Id:q2-%05u-a\r\n\r\n\r\n", i);
        if (i % 512 == 511)
            sim_server_run(servers[0], SECOND / 10);
    }
    sim_server_run(servers[0], 300 * SECOND);
    CU_ASSERT_TRUE(is_duplicate("q2-00000-a") && !is_duplicate("q2-1-a"));
    end();
}

static void a_source_gets_the_acknowledged_messages_of_a_cluster_after_an_outage(void)
{
    while (count < 3)
        add_member("", "1G");
    grow_to(3);
    struct sim_client *c = log_in(0, 'p', false);
    NEED(api_says("$JS.API.STREAM.CREATE.R",
                  "{\"name\":\"R\",\"placement\":{\"tags\":[\"t3\"]},\"sources\":[{\"name\":\"$MQTT_msgs\","
                  "\"subject_transforms\":[{\"src\":\"$MQTT.msgs.r.>\",\"dest\":\"r.>\"}]}]}",
                  "did_create"));
    sim_server_run(servers[0], 5 * SECOND);
    sim_server_end(servers[2], SIM_END_KILL);
    sim_server_run(servers[0], 10 * SECOND);
    for (int i = 0; i < 3; i++)
        publish(c, TO("r/a", 1), 'x', 1);
    sim_server_run(servers[0], 60 * SECOND);
    sim_server_again(servers[2], config);
    sim_server_run(servers[0], 20 * SECOND);
    CU_ASSERT_TRUE(api_says("$JS.API.STREAM.INFO.R", "", "\"messages\":3,") &&
                   api_says(MESSAGES, "", "\"messages\":0,"));
    end();
}

/* Subscribes as the session "s", and appends a PUB with a copy of the request that has created its queue. */
static void subscribe_and_copy_open(struct byte_buf *copy)
{
    char subject[64], size[16], line[128];
    struct sim_client *tap = sim_client_new(servers[0], true);
    sim_client_send(tap, "SUB $MQTT.queues.*.open 1\r\n");
    sim_client_sync(tap);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    const char *text = sim_client_text(tap), *message = strstr(text, "MSG ");
    NEED(message != NULL && sscanf(message, "MSG %63s 1 %*s %15s", subject, size) == 2);
    snprintf(line, sizeof line, "PUB %s _A.1 %s\r\n", subject, size);
    buf_slice(copy, slice_str(line));
    slice body = slice_from(sim_client_received(tap), (size_t)(strchr(message, '\n') + 1 - text));
    buf_slice(copy, slice_first(body, strtoul(size, NULL, 10) + 2));
    sim_client_close(tap);
}

static void end_session_by_clean_start(unsigned server)
{
    struct sim_client *c = sim_peer_new(servers[server], MQTT_PORT);
    NEED(exchange(c, SLICE_LIT("\x10\x0d\0\4MQTT\4\2\0\0\0\1s"), SLICE_LIT("\x20\2\0\0")));
    sim_client_close(c);
    sim_server_run(servers[0], 5 * SECOND);
}

static void a_delayed_open_does_not_bring_a_deleted_queue_back(void)
{
    struct byte_buf open = {0};
    grow_to(3);
    subscribe_and_copy_open(&open);
    end_session_by_clean_start(1);
    for (int attempt = 0; attempt < 2; attempt++) {
        struct sim_client *c = sim_client_new(servers[0], true);
        sim_client_send(c, "SUB _A.* 1\r\n");
        sim_client_put(c, buf_view(&open));
        sim_server_run(servers[0], SECOND);
        CU_ASSERT_PTR_NOT_NULL(strstr(sim_client_text(c), "queue not found"));
        sim_client_close(c);
    }
    publish(log_in(2, 'p', false), TO("t", 1), 'x', 1);
    CU_ASSERT_TRUE(api_says(MESSAGES, "", "\"messages\":0,"));
    buf_free(&open);
    end();
}

static void a_deleted_queue_can_be_created_after_the_records_have_begun_again(void)
{
    add_server("", JETSTREAM);
    for (int round = 0; round < 20; round++) {
        subscribe_and_leave(0, 's', SUBSCRIBE_T);
        end_session_by_clean_start(0);
    }
    NEED(api_says("$JS.API.STREAM.DELETE.$MQTT_sess", "", "\"success\":true"));
    NEED(api_says("$JS.API.STREAM.CREATE.$MQTT_sess",
                  "{\"name\":\"$MQTT_sess\",\"subjects\":[\"$MQTT.sess.>\"],\"max_msgs_per_subject\":1}",
                  "\"did_create\":true"));
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    publish(log_in(0, 'p', false), TO("t", 1), 'x', 1);
    CU_ASSERT_TRUE(receives(log_in(0, 's', true), "x"));
    end();
}

/* ---- room that others take ---- */

#define TWO_ACCOUNTS                                                                                         \
    "accounts { A { jetstream: enabled, users: [{user: a}] }, B { jetstream: enabled, users: [{user: b}] } " \
    "}\n"                                                                                                    \
    "no_auth_user: a\n"
#define STORE_OF(size) "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: " size " }\n"

/* Returns a client of account B, which has created the stream R. */
static struct sim_client *log_in_other(const char *more)
{
    char body[128];
    struct sim_client *c = sim_peer_new(servers[0], 4222);
    sim_client_send(c, "CONNECT {\"user\":\"b\",\"verbose\":false}\r\nSUB _A.* 1\r\n");
    snprintf(body, sizeof body, "{\"name\":\"R\",\"subjects\":[\"r\"]%s}", more);
    NEED(sim_client_ask(c, "$JS.API.STREAM.CREATE.R", body, "did_create", 5, SECOND) >= 0);
    return c;
}

static void store_readings(struct sim_client *other, int messages)
{
    static const uint8_t payload[50000];
    for (int i = 0; i < messages; i++) {
        sim_client_send(other, "PUB r %zu\r\n", sizeof payload);
        sim_client_put(other, slice_make(payload, sizeof payload));
        sim_client_send(other, "\r\n");
        sim_server_run(servers[0], SECOND / 4);
    }
}

/* Publishes messages of 50 kB to the offline session until one is refused. Returns the number of PUBACKs. */
static size_t queue_messages(struct sim_client *c, int messages)
{
    static const uint8_t packet[50004] = {0x32, 0xd0, 0x86, 3, 0, 1, 't', 0, 1};
    size_t before = sim_client_received(c).len;
    for (int i = 0; i < messages && !sim_client_is_closed(c); i++) {
        sim_client_put(c, slice_make(packet, sizeof packet));
        sim_server_run(servers[0], SECOND / 4);
    }
    return (sim_client_received(c).len - before) / 4;
}

/* The stream also has the queue's entry. */
static bool still_has(size_t messages)
{
    char wanted[32];
    sim_server_run(servers[0], 20 * SECOND);
    snprintf(wanted, sizeof wanted, "\"messages\":%zu,", messages + 1);
    return api_says(MESSAGES, "", wanted) && !has_logged("has dropped");
}

static struct sim_client *open_queue(void)
{
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    return log_in(0, 'p', false);
}

static void another_account_costs_a_queue_nothing(void)
{
    enum { AFTERWARDS, MEANWHILE, BEFORE, ORDERS };
    for (int order = AFTERWARDS; order < ORDERS; order++) {
        add_server("", STORE_OF("2M") TWO_ACCOUNTS);
        struct sim_client *c = open_queue(), *other = log_in_other("");
        store_readings(other, order == BEFORE ? 25 : 0);
        size_t acked = queue_messages(c, 28);
        for (int i = 0; i < 20; i++) {
            store_readings(other, 1);
            acked += queue_messages(c, order == MEANWHILE);
        }
        acked += queue_messages(c, 5);
        CU_ASSERT(acked >= (order == BEFORE ? 13 : 28) && sim_client_is_closed(c));
        crash();
        CU_ASSERT(still_has(acked));
        log_in(0, 'n', false);
        end();
    }
}

static void a_key_lets_queues_give_way_to_another_account(void)
{
    add_server("queues_give_way_to_all: true ", STORE_OF("2M") TWO_ACCOUNTS);
    char *value = strstr(config, "true ");
    CU_ASSERT_EQUAL(queue_messages(open_queue(), 30), 30);
    memcpy(value, "false", 5); // NOLINT(bugprone-not-null-terminated-result): it is in the middle of the text
    NEED(sim_server_reload(servers[0], config));
    store_readings(log_in_other(""), 20);
    CU_ASSERT(still_has(30));
    memcpy(value, "true ", 5); // NOLINT(bugprone-not-null-terminated-result)
    NEED(sim_server_reload(servers[0], config));
    CU_ASSERT(!still_has(30) && has_logged("the store is nearly full"));
    end();
}

static void an_absent_device_does_not_stop_a_server_with_other_accounts(void)
{
    add_server(GIVE_WAY, STORE_OF("2M") TWO_ACCOUNTS);
    struct sim_client *c = open_queue(), *other = log_in_other("");
    store_readings(other, 12);
    CU_ASSERT_EQUAL(queue_messages(c, 100), 100);
    CU_ASSERT(sim_client_ask(other, "r", "x", "\"seq\":13", 1, SECOND) >= 0);
    end();
}

static void another_account_on_a_follower_costs_a_queue_nothing(void)
{
    for (int is_first = 0; is_first < 2; is_first++) {
        while (count < 3)
            add_server("",
                       "server_tags: [t%u]\n" STORE_OF("2M") TWO_ACCOUNTS
                       "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }",
                       count + 1, count + 1, count == 0 ? 2u : 1u);
        grow_to(3);
        subscribe_and_leave(0, 's', SUBSCRIBE_T);
        move_leader("$MQTT_msgs", 0);
        struct sim_client *c = log_in(0, 'p', false),
                          *other = log_in_other(",\"placement\":{\"tags\":[\"t3\"]}");
        store_readings(other, is_first ? 25 : 0);
        sim_server_run(servers[0], 20 * SECOND);
        size_t acked = queue_messages(c, is_first ? 13 : 30);
        sim_server_run(servers[0], 20 * SECOND);
        store_readings(other, is_first ? 0 : 9);
        CU_ASSERT(acked >= 13 && still_has(acked));
        end();
    }
}

static void a_lowered_limit_costs_a_queue_nothing(void)
{
    static const char *const limits[] = {
        STORE_OF("9M"),
        JETSTREAM "accounts { A { jetstream { max_file: 9M }, users: [{user: a}] } }\nno_auth_user: a"};
    for (size_t i = 0; i < 2; i++) {
        add_server("", "%s", limits[i]);
        CU_ASSERT_EQUAL(queue_messages(open_queue(), 30), 30);
        strstr(config, "9M")[0] = '1';
        crash();
        CU_ASSERT(still_has(30));
        end();
    }
}

static void another_account_that_fills_the_disk_costs_a_queue_nothing(void)
{
    add_server("", JETSTREAM TWO_ACCOUNTS);
    sim_disk_limit(sim_server_disk(servers[0]), 40 << 20, 0);
    crash();
    struct sim_client *c = open_queue(), *other = log_in_other("");
    CU_ASSERT_EQUAL(queue_messages(c, 400), 400);
    store_readings(other, 400);
    size_t acked = 400 + queue_messages(log_in(0, 'p', true), 5);
    CU_ASSERT(still_has(acked));
    end();
}

static const struct unit_test tests[] = {
    UNIT_TEST(three_servers_survive_each_one),
    UNIT_TEST(a_leaf_node_uses_the_size_of_its_hub),
    UNIT_TEST(a_cluster_that_has_grown_warns),
    UNIT_TEST(a_full_disk_acknowledges_no_qos2_message),
    UNIT_TEST(no_failed_allocation_loses_a_qos2_message),
    UNIT_TEST(a_delayed_open_does_not_bring_a_deleted_queue_back),
    UNIT_TEST(a_deleted_queue_can_be_created_after_the_records_have_begun_again),
    UNIT_TEST(a_member_asks_again_for_the_consumer_of_its_group),
    UNIT_TEST(the_limit_of_a_queue_applies_from_the_disconnect),
    UNIT_TEST(a_publisher_that_is_far_ahead_of_the_disk_is_not_read),
    UNIT_TEST(writes_above_the_admission_limit_wait_and_are_stored),
    UNIT_TEST(a_session_with_many_filters_keeps_only_its_messages_over_a_restart),
    UNIT_TEST(expired_retained_messages_leave_the_stream_unread),
    UNIT_TEST(the_last_of_many_retained_values_stays),
    UNIT_TEST(deliveries_go_on_at_once_after_a_step_down),
    UNIT_TEST(a_packet_id_with_other_contents_is_a_new_message),
    UNIT_TEST(a_new_stream_for_staging_repeats_no_message_id),
    UNIT_TEST(a_leaf_node_loads_messages_of_nearly_max_payload),
    UNIT_TEST(a_crash_keeps_the_delay_of_a_will_and_revives_none),
    UNIT_TEST(a_will_waits_for_the_keep_alive_when_its_server_is_silent),
    UNIT_TEST(a_full_disk_neither_loses_nor_invents_a_will),
    UNIT_TEST(a_will_of_qos0_follows_the_last_stored_message),
    UNIT_TEST(logins_and_removals_go_on_when_another_stream_has_filled_the_store),
    UNIT_TEST(another_stream_takes_no_room_from_queues_within_half_of_the_limit),
    UNIT_TEST(an_offline_queue_gives_way_for_the_fullest_replica),
    UNIT_TEST(a_cluster_above_its_limit_drops_the_excess_at_once),
    UNIT_TEST(wills_after_a_crash_do_not_take_a_round_trip_each),
    UNIT_TEST(a_publisher_that_mixes_qos_is_not_held_for_each_round_trip),
    UNIT_TEST(a_login_creates_the_stream_of_retained_messages_again),
    UNIT_TEST(retained_payloads_take_a_quarter_of_the_memory_limit),
    UNIT_TEST(a_full_memory_takes_no_more_filters),
    UNIT_TEST(a_will_or_response_topic_that_fits_no_link_is_refused),
    UNIT_TEST(a_message_that_has_expired_by_the_clock_of_another_domain_is_logged),
    UNIT_TEST(the_expiry_interval_0_means_no_expiry),
    UNIT_TEST(a_message_that_the_capturing_stream_has_no_room_for_is_not_acknowledged),
    UNIT_TEST(a_full_stream_may_be_told_to_keep_its_devices),
    UNIT_TEST(a_slow_device_logs_in),
    UNIT_TEST(retained_values_of_a_replaced_stream_are_served),
    UNIT_TEST(a_response_topic_does_not_hide_a_full_capturing_stream),
    UNIT_TEST(a_release_is_stored_once_however_late_it_is_repeated),
    UNIT_TEST(only_the_newest_ids_of_releases_outlast_the_duplicate_window),
    UNIT_TEST(a_source_gets_the_acknowledged_messages_of_a_cluster_after_an_outage),
    UNIT_TEST(another_account_costs_a_queue_nothing),
    UNIT_TEST(a_key_lets_queues_give_way_to_another_account),
    UNIT_TEST(an_absent_device_does_not_stop_a_server_with_other_accounts),
    UNIT_TEST(another_account_on_a_follower_costs_a_queue_nothing),
    UNIT_TEST(a_lowered_limit_costs_a_queue_nothing),
    UNIT_TEST(another_account_that_fills_the_disk_costs_a_queue_nothing),
};

UNIT_MAIN("MQTT, scripted cases", tests)
