/* A publisher that is faster than its stream is slowed and not refused, through any server. */
#include "sim/sim_bytes.h"
#include "sites_rig.h"

#define SMALL_BUFFER "max_buffered_size: 8MB, max_buffered_msgs: 10000"

enum { CHUNK = 64 << 10, CHUNKS = 320 };

/* Sends two and a half buffers while the stream on the first server stands still for two seconds. Each
 * message has its own subject. */
static void check_burst(unsigned server, const char *prefix, unsigned count, size_t size)
{
    struct sim_conn *c = &conns[server], other = {0};
    unsigned acks = sim_conn_subscribe(c, "acks"), news = sim_conn_subscribe(&conns[0], "news"), stored = 0;
    sim_conn_open(&other, servers[server], false);
    run(SECOND);
    sim_server_stall(servers[0], SIM_STALL_ALL);
    for (unsigned i = 0; i < count; i++)
        publish(c, text_of("%ss.%u", prefix, i), "acks", 1, size);
    run(SECOND);
    publish(&other, "news", "", 100, 10);
    run(SECOND);
    CU_ASSERT_EQUAL(take_all(&conns[0], news), 100);
    sim_server_stall(servers[0], SIM_STALL_NONE);
    for (int i = 0; i < 100; i++) {
        run(100 * MS);
        stored += take_all(c, acks);
    }
    CU_ASSERT_EQUAL(stored, count);
    sim_conn_close(&other);
    close_world();
}

static void create_stream(void)
{
    run(5 * SECOND);
    create(0, "S", "'subjects':['s.>']");
}

static void a_client_of_the_same_server_is_paced(void)
{
    add_server(STORE(SMALL_BUFFER));
    create_stream();
    check_burst(0, "", CHUNKS, CHUNK);
}

static void add_cluster(const char *more)
{
    add_server_with(text_of(STORE(SMALL_BUFFER) MEMBER("a", 1, 2) "server_tags: [here]\n%s", more), 32 << 10);
    add_server(STORE("") MEMBER("a", 2, 1) HUB(2) "server_tags: [there]\n");
    run(5 * SECOND);
    create(0, "S", "'subjects':['s.>'],'placement':{'tags':['here']}");
}

static void a_route_carries_the_pace(void)
{
    add_cluster("");
    check_burst(1, "", CHUNKS, CHUNK);
    add_cluster("");
    check_burst(1, "", 25000, 10);
}

static void a_pace_is_passed_on_to_a_leaf_node(void)
{
    add_cluster("");
    add_server(SITE(2));
    run(5 * SECOND);
    check_burst(2, "", CHUNKS, CHUNK);
}

static void a_pace_follows_a_mapping_at_the_hub(void)
{
    add_server(STORE(SMALL_BUFFER) HUB(1) "mappings { \"far.>\": \">\" }\n");
    add_server(SITE(1));
    create_stream();
    check_burst(1, "far.", CHUNKS, CHUNK);
}

static void a_gateway_carries_the_pace(void)
{
    add_server_with(STORE(SMALL_BUFFER) MEMBER("a", 1, 2) GATEWAY("a", 1, "b", 3) "server_tags: [here]\n",
                    32 << 10);
    add_server(STORE("") MEMBER("a", 2, 1) GATEWAY("a", 2, "b", 3));
    add_server(GATEWAY("b", 3, "a", 1));
    run(5 * SECOND);
    create(0, "S", "'subjects':['s.>'],'placement':{'tags':['here']}");
    check_burst(2, "", CHUNKS, CHUNK);
}

static void a_stuck_stream_stops_holding_its_publishers(void)
{
    add_server(STORE(SMALL_BUFFER));
    create_stream();
    unsigned news = sim_conn_subscribe(&conns[0], "news");
    sim_server_stall(servers[0], SIM_STALL_ALL);
    publish(&conns[0], "s.1", "", CHUNKS, CHUNK);
    publish(&conns[0], "news", "", 1, 10);
    run(7 * SECOND);
    CU_ASSERT_EQUAL(take_all(&conns[0], news), 1);
    sim_server_stall(servers[0], SIM_STALL_NONE);
    close_world();
}

/* The link needs two and a half seconds for the upload, and a fifth of that for the backlog that remains. */
static void an_upload_does_not_fill_a_link(void)
{
    struct sim_conn other = {0};
    add_server_with(STORE("") HUB(1), 256 << 10);
    add_server(SITE(1));
    create_stream();
    unsigned news = sim_conn_subscribe(&conns[0], "news");
    sim_conn_open(&other, servers[1], false);
    sim_narrow(sim_server_host(servers[1]), sim_server_host(servers[0]), 16 << 20);
    publish(&conns[1], "s.1", "acks", 2 * CHUNKS, CHUNK);
    run(500 * MS);
    publish(&other, "news", "", 1, 10);
    run(SECOND);
    CU_ASSERT_EQUAL(take_all(&conns[0], news), 1);
    sim_conn_close(&other);
    close_world();
}

static void a_leaf_node_cannot_stop_the_publishers_of_its_hub(void)
{
    add_server(HUB(1));
    struct sim_client *leaf = sim_peer_new(servers[0], 7422);
    sim_client_expect(leaf, "INFO");
    sim_client_send(leaf,
                    "CONNECT {\"name\":\"l\"}\r\nLS+ news\r\n+OK MIDGE PACE\r\n+OK MIDGE PACE x -1 ..\r\n"
                    "+OK MIDGE PACE 99999999999999999999999 99999999999999999999999 >\r\n");
    unsigned news = sim_conn_subscribe(&conns[0], "news");
    run(100 * MS);
    publish(&conns[0], "news", "", 100, 100);
    run(100 * MS);
    CU_ASSERT_EQUAL(take_all(&conns[0], news), 100);
    CU_ASSERT(!sim_client_is_closed(leaf));
    close_world();
}

static void check_stored(unsigned count)
{
    run(20 * SECOND);
    CU_ASSERT_EQUAL(messages_in(0, "S"), count);
    close_world();
}

/* The burst has left its publisher before a pace can reach it. */
static void check_backlog(unsigned server)
{
    sim_server_stall(servers[0], SIM_STALL_ALL);
    sim_delay(sim_server_host(servers[0]), sim_server_host(servers[server]), 200 * MS);
    publish(&conns[server], "s.1", "", 25000, 10);
    run(700 * MS);
    sim_server_stall(servers[0], SIM_STALL_NONE);
    check_stored(25000);
}

static void messages_in_flight_do_not_overflow_a_stream(void)
{
    add_server(STORE(SMALL_BUFFER) HUB(1));
    add_server(SITE(1));
    create_stream();
    check_backlog(1);
    add_cluster("");
    check_backlog(1);
}

static void an_mqtt_client_is_paced(void)
{
    add_server(STORE(SMALL_BUFFER) "mqtt { listen: \"10.0.0.1:1883\" }\n");
    create_stream();
    struct sim_client *c = sim_peer_new(servers[0], 1883);
    sim_client_put(c, SLICE_LIT("\x10\x0d\0\4MQTT\4\2\0\0\0\1d"));
    run(2 * SECOND);
    sim_server_stall(servers[0], SIM_STALL_ALL);
    for (int i = 0; i < 25000; i++)
        sim_client_put(c, SLICE_LIT("\x30\6\0\3s/1x"));
    run(2 * SECOND);
    sim_server_stall(servers[0], SIM_STALL_NONE);
    check_stored(25000);
}

/* Only the server of the second stream stands still. */
static void a_republish_passes_the_pace_on(void)
{
    add_cluster("");
    create(1, "FIRST",
           "'subjects':['in.>'],'storage':'memory','placement':{'tags':['there']},'republish':{'src':'in.>','"
           "dest':'s.>'}");
    sim_server_stall(servers[0], SIM_STALL_ALL);
    for (int i = 0; i < 250; i++) {
        publish(&conns[1], "in.1", "", 100, 10);
        run(12 * MS);
    }
    sim_server_stall(servers[0], SIM_STALL_NONE);
    check_stored(25000);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_client_of_the_same_server_is_paced),
    UNIT_TEST(a_route_carries_the_pace),
    UNIT_TEST(a_pace_is_passed_on_to_a_leaf_node),
    UNIT_TEST(a_pace_follows_a_mapping_at_the_hub),
    UNIT_TEST(a_gateway_carries_the_pace),
    UNIT_TEST(messages_in_flight_do_not_overflow_a_stream),
    UNIT_TEST(an_mqtt_client_is_paced),
    UNIT_TEST(a_republish_passes_the_pace_on),
    UNIT_TEST(a_stuck_stream_stops_holding_its_publishers),
    UNIT_TEST(an_upload_does_not_fill_a_link),
    UNIT_TEST(a_leaf_node_cannot_stop_the_publishers_of_its_hub),
};
UNIT_MAIN("pacing", tests)
