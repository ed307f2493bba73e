/* MQTT on simulated servers: the replicas of its streams, and what it does when a request fails. */
#include "sim/sim_alloc.h"
#include "sim/sim_bytes.h"
#include "sim/sim_disk.h"
#include "unit.h"

#include <stdarg.h>

#define SECOND    INT64_C(1000000000)
#define NEED      CU_ASSERT_TRUE_FATAL
#define JETSTREAM "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G, domain: hub }\n"

enum { SERVERS_MAX = 4, MQTT_PORT = 1883 };

static struct sim_server *servers[SERVERS_MAX];
static unsigned count;
static char config[1024]; /* of the last server */
static FILE *log_file;
static char *logged;
static size_t log_size;

/* Starts the next server, with more keys for its mqtt block and more configuration. */
__attribute__((format(printf, 2, 3))) static void add_server(const char *mqtt, const char *format, ...)
{
    unsigned n = count + 1;
    va_list args;
    int at = snprintf(config, sizeof config,
                      "server_name: s%u\nlisten: \"10.0.0.%u:4222\"\nmqtt { listen: \"10.0.0.%u:%d\"\n%s }\n",
                      n, n, n, MQTT_PORT, mqtt);
    va_start(args, format);
    vsnprintf(config + at, sizeof config - (size_t)at, format, args);
    va_end(args);
    servers[count] =
        count == 0 ? sim_server_with_disk(1, 1, config) : sim_server_beside(servers[0], 1, config);
    if (count++ == 0) {
        log_file = open_memstream(&logged, &log_size);
        sim_server_log(servers[0], log_file);
    }
}

/* Adds members with one route each, until the cluster has so many. */
static void grow_to(unsigned size)
{
    while (count < size)
        add_server("",
                   JETSTREAM
                   "leafnodes { listen: \"10.0.0.%u:7422\" }\n"
                   "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }",
                   count + 1, count + 1, count == 0 ? 2u : 1u);
    sim_server_run(servers[0], 15 * SECOND);
}

static void end(void)
{
    sim_server_free(servers[0]);
    fclose(log_file);
    free(logged);
    count = 0;
}

static bool has_logged(const char *text)
{
    return fflush(log_file) == 0 && strstr(logged, text) != NULL;
}

/* Sends a packet, and returns whether this reply comes next. */
static bool exchange(struct sim_client *c, slice packet, slice reply)
{
    sim_client_put(c, packet);
    for (int i = 0; i < 1000 && sim_client_received(c).len < reply.len && !sim_client_is_closed(c); i++)
        sim_server_run(servers[0], SECOND / 100);
    bool same = slice_starts(sim_client_received(c), reply);
    sim_client_consume(c, same ? reply.len : 0);
    return same;
}

/* Opens the persistent session with this one-letter id. */
static struct sim_client *log_in(unsigned server, char id, bool is_present)
{
    const uint8_t connect[] = {0x10, 13, 0, 4, 'M', 'Q', 'T', 'T', 4, 0, 0, 0, 0, 1, (uint8_t)id};
    const uint8_t connack[] = {0x20, 2, is_present, 0};
    struct sim_client *c = sim_peer_new(servers[server], MQTT_PORT);
    CU_ASSERT_TRUE(exchange(c, slice_make(connect, sizeof connect), slice_make(connack, sizeof connack)));
    return c;
}

static bool api_says(const char *subject, const char *body, const char *wanted)
{
    struct sim_client *c = sim_client_new(servers[0], true);
    sim_client_send(c, "SUB _A.* 1\r\n");
    bool said = sim_client_ask(c, subject, body, wanted, 5, SECOND) >= 0;
    sim_client_close(c);
    return said;
}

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
    log_in(0, 'a', false);
    CU_ASSERT_FALSE(has_logged("too few replicas"));
    grow_to(3);
    log_in(2, 'b', false);
    CU_ASSERT_TRUE(has_logged("$MQTT_msgs' has too few replicas (2 in a cluster of 3)"));
    end();
}

/* ---- failures ---- */

#define PUBLISH SLICE_LIT("\x34\6\0\1t\0\1m")
#define PUBREC  SLICE_LIT("\x50\2\0\1")
#define PUBREL  SLICE_LIT("\x62\2\0\1")
#define PUBCOMP SLICE_LIT("\x70\2\0\1")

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

/* The mapping loses the deletion of an old Go server's session stream, so its transfer is repeated. */
static void a_late_transfer_keeps_the_newer_session(void)
{
    add_server("", JETSTREAM "mappings { \"$JS.API.STREAM.DELETE.*\": lost }");
    NEED(api_says("$JS.API.STREAM.CREATE.$MQTT_sess_a", "{\"name\":\"$MQTT_sess_a\"}", "did_create"));
    NEED(api_says("$MQTT_sess_a", "{\"id\":\"s\"}", "\"seq\":1"));
    struct sim_client *c = log_in(0, 's', true);
    NEED(exchange(c, SLICE_LIT("\x82\6\0\1\0\1t\2"), SLICE_LIT("\x90\3\0\1\2")));
    sim_client_close(c);
    c = log_in(0, 'p', false);
    NEED(exchange(c, PUBLISH, PUBREC) && exchange(c, PUBREL, PUBCOMP));
    sim_server_run(servers[0], 20 * SECOND);
    CU_ASSERT_TRUE(exchange(log_in(0, 's', true), SLICE_EMPTY, PUBLISH));
    end();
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

static const struct unit_test tests[] = {
    UNIT_TEST(deliveries_go_on_at_once_after_a_step_down),
    UNIT_TEST(the_last_of_many_retained_values_stays),
    UNIT_TEST(expired_retained_messages_leave_the_stream_unread),
    UNIT_TEST(a_session_with_many_filters_keeps_only_its_messages_over_a_restart),
    UNIT_TEST(writes_above_the_admission_limit_wait_and_are_stored),
    UNIT_TEST(a_publisher_that_is_far_ahead_of_the_disk_is_not_read),
    UNIT_TEST(the_limit_of_a_queue_applies_from_the_disconnect),
    UNIT_TEST(three_servers_survive_each_one),
    UNIT_TEST(a_leaf_node_uses_the_size_of_its_hub),
    UNIT_TEST(a_cluster_that_has_grown_warns),
    UNIT_TEST(a_full_disk_acknowledges_no_qos2_message),
    UNIT_TEST(no_failed_allocation_loses_a_qos2_message),
    UNIT_TEST(a_late_transfer_keeps_the_newer_session),
    UNIT_TEST(a_member_asks_again_for_the_consumer_of_its_group),
};
UNIT_MAIN("MQTT, scripted cases", tests)
