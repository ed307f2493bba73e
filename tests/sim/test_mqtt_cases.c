/* MQTT on simulated servers: the replicas of its streams, and what it does when a request fails. */
#include "sim/sim_alloc.h"
#include "sim/sim_bytes.h"
#include "sim/sim_disk.h"
#include "store/format/bytes.h"
#include "store/format/hash.h"
#include "unit.h"

#include <midge/mqtt.h>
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

/* ---- queues ---- */

#define SUBSCRIBE_T SLICE_LIT("\x82\6\0\1\0\1t\1")
#define SUBACK      SLICE_LIT("\x90\3\0\1\1")
#define PUBACK      SLICE_LIT("\x40\2\0\1")
#define MESSAGES    "$JS.API.STREAM.INFO.$MQTT_msgs"

/* Publishes so many times this byte with QoS 1 or 2, and waits for the first acknowledgement. */
static void publish(struct sim_client *c, struct codec_mqtt_publish p, char byte, size_t size)
{
    uint8_t *bytes = malloc(2 * size + 64);
    p.payload = slice_make(memset(bytes, byte, size), size);
    p.size = (uint32_t)size;
    p.packet_id = 1;
    p.payload_complete = true;
    const struct codec_mqtt_event e = {
        .type = CODEC_MQTT_PUBLISH, .version = p.properties.len > 0 ? 5 : 4, .publish = p};
    CU_ASSERT_TRUE(exchange(c, slice_make(bytes + size, codec_mqtt_encode(&e, bytes + size, size + 64)),
                            p.qos == 1 ? PUBACK : PUBREC));
    free(bytes);
}

#define TO(name, ...) ((struct codec_mqtt_publish){.topic = SLICE_LIT(name), .qos = __VA_ARGS__})

/* Acknowledges short messages until none comes for a second. Returns whether these are their last bytes. */
static bool receives(struct sim_client *c, const char *wanted)
{
    char got[64] = "";
    for (size_t n = 0; n + 1 < sizeof got;) {
        sim_server_run(servers[0], SECOND);
        slice in = sim_client_received(c);
        if (in.len == 0)
            break;
        if (in.ptr[0] >> 4 == 3)
            got[n++] = (char)in.ptr[1 + in.ptr[1]];
        if ((in.ptr[0] & 0xf6) == 0x32)
            sim_client_put(c, slice_make((const uint8_t[]){0x40, 2, 0, in.ptr[5 + in.ptr[3]]}, 4));
        sim_client_consume(c, 2u + in.ptr[1]);
    }
    if (strcmp(got, wanted) != 0)
        printf("got \"%s\" instead of \"%s\"\n", got, wanted);
    return strcmp(got, wanted) == 0;
}

static void subscribe_and_leave(unsigned server, char id, slice subscribe)
{
    struct sim_client *c = log_in(server, id, false);
    NEED(exchange(c, subscribe, SUBACK));
    sim_client_close(c);
    sim_server_run(servers[0], SECOND);
}

static void crash(void)
{
    sim_server_end(servers[count - 1], SIM_END_KILL);
    sim_server_again(servers[count - 1], config);
}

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
    CU_ASSERT_TRUE(api_says(MESSAGES, "", "\"messages\":4,"));
    CU_ASSERT_TRUE(api_says("$JS.API.STREAM.PURGE.$MQTT_msgs", "{\"keep\":2}", "\"purged\":1"));
    CU_ASSERT_TRUE(api_says(MESSAGES, "", "\"first_seq\":1,"));
    CU_ASSERT_TRUE(receives(log_in(2, 's', true), "45"));
    end();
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
    add_server("", JETSTREAM);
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
    add_server("", "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1M }");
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

#define LINK "leafnodes { remotes: [{url: \"nats://site:p@10.0.0.1:7422\"}] }\n"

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

/* ---- edge servers ---- */

#define EDGE      "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G, domain: site }\n" LINK
#define HUB       "leafnodes { listen: \"10.0.0.1:7422\" }\n"
#define PLAIN_HUB "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G }\n" HUB

static void an_edge_server_gets_only_what_it_has_asked_for(void)
{
    add_server("", PLAIN_HUB);
    add_server("", EDGE);
    struct sim_client *c = log_in(0, 's', false);
    subscribe_and_leave(1, 's', SUBSCRIBE_T);
    subscribe_and_leave(1, 'g', SLICE_LIT("\x82\x0f\0\1\0\x0a$share/g/j\1"));
    crash();
    sim_server_run(servers[0], 5 * SECOND);
    publish(c, TO("u", 1, .retain = true), 'u', 1);
    publish(c, TO("t", 1), 't', 1);
    publish(c, TO("j", 1), 'j', 1);
    CU_ASSERT_TRUE(api_says("$JS.site.API.STREAM.INFO.$MQTT_msgs", "", "\"last_seq\":3,"));
    CU_ASSERT_TRUE(api_says("$JS.site.API.STREAM.INFO.$MQTT_rmsgs", "", "\"last_seq\":0,"));
    CU_ASSERT_TRUE(api_says("$JS.API.STREAM.INFO.$MQTT_sess", "", "\"messages\":1,"));
    CU_ASSERT_TRUE(receives(log_in(1, 's', true), "t") && receives(log_in(1, 'g', true), "j"));
    struct sim_client *late = log_in(1, 'l', false);
    CU_ASSERT_TRUE(exchange(late, SLICE_LIT("\x82\6\0\1\0\1u\0"), SLICE_LIT("\x90\3\0\1\0\x31\4\0\1uu")) &&
                   receives(late, ""));
    publish(c, TO("u", 1, .retain = true), 0, 0);
    CU_ASSERT_TRUE(api_says("$JS.site.API.STREAM.INFO.$MQTT_rmsgs", "", "\"messages\":0,"));
    end();
}

static void a_hub_can_keep_its_sessions_on_an_edge_server(void)
{
    add_server("js_domain: site", HUB);
    add_server("", EDGE);
    sim_server_run(servers[0], 3 * SECOND);
    struct sim_client *c = log_in(0, 'p', false);
    publish(c, TO("t", 2, .retain = true), 'x', 1);
    CU_ASSERT_TRUE(exchange(c, PUBREL, PUBCOMP));
    end();
}

/* Both sides have retained their values before they meet, and the edge more than a page of them. */
static void pulled_retained_messages_keep_to_the_permissions_of_the_link(void)
{
    const slice all = SLICE_LIT("\x82\6\0\1\0\1+\1");
    add_server("", PLAIN_HUB
               "no_auth_user: a\nauthorization { users: [{user: a, password: p}, {user: site, password: p\n"
               "permissions: {subscribe: d, publish: [u, \"n.*\"]}}] }");
    add_server("", EDGE);
    struct sim_client *c = log_in(1, 'p', false);
    publish(c, TO("u", 1, .retain = true), 'u', 1);
    publish(c, TO("v", 1, .retain = true), 'v', 1);
    for (unsigned i = 0; i < 600; i++)
        sim_client_put(c, slice_make((const uint8_t[]){0x31, 7, 0, 4, 'n', '/', (uint8_t)('a' + i / 26),
                                                       (uint8_t)('a' + i % 26), 1},
                                     9));
    sim_server_run(servers[0], SECOND);
    sim_server_end(servers[1], SIM_END_STOP);
    c = log_in(0, 'p', false);
    publish(c, TO("d", 1, .retain = true), 'd', 1);
    publish(c, TO("e", 1, .retain = true), 'e', 1);
    CU_ASSERT_TRUE(exchange(c, all, SUBACK) && receives(c, "de"));
    sim_server_again(servers[1], config);
    sim_server_run(servers[0], 5 * SECOND);
    CU_ASSERT_TRUE(receives(c, "u") && api_says("$JS.API.STREAM.INFO.$MQTT_rmsgs", "", "\"messages\":603,"));
    c = log_in(1, 's', false);
    CU_ASSERT_TRUE(exchange(c, all, SUBACK) && receives(c, "duv"));
    NEED(api_says("$JS.API.STREAM.PURGE.$MQTT_rmsgs", "{\"filter\":\"$MQTT.rmsgs.d\"}", "\"purged\":1"));
    crash();
    sim_server_run(servers[0], 5 * SECOND);
    c = log_in(1, 'n', false);
    CU_ASSERT_TRUE(exchange(c, all, SUBACK) && receives(c, "uv"));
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

/* ---- retained messages in a full store and across an outage ---- */

static void retained_values_leave_room_for_logins_and_removals(void)
{
    uint8_t packet[303] = {0x31, 0xac, 2, 0, 3};
    add_server("", "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 256K }");
    struct sim_client *c = log_in(0, 'p', false);
    publish(c, TO("t", 1, .retain = true), 'x', 100000);
    for (unsigned i = 0; i < 500; i++) {
        snprintf((char *)packet + 5, 4, "%03u", i);
        sim_client_put(c, slice_make(packet, sizeof packet));
    }
    sim_server_run(servers[0], 5 * SECOND);
    CU_ASSERT_TRUE(has_logged("unable to store retained message"));
    log_in(0, 'n', false);
    publish(c, TO("t", 1, .retain = true), 0, 0);
    publish(c, TO("u", 1, .retain = true), 'x', 1000);
    end();
}

/* Starts a hub and an edge server, with a publisher on each. */
static void open_hub_and_edge(struct sim_client *publishers[2])
{
    add_server("", PLAIN_HUB);
    add_server("", EDGE);
    for (unsigned i = 0; i < 2; i++)
        publishers[i] = log_in(i, 'p', false);
    sim_server_run(servers[0], 5 * SECOND);
}

static void silence_link(bool silent)
{
    for (unsigned i = 0; i < 2; i++)
        sim_cut(sim_server_host(servers[i]), sim_server_host(servers[1 - i]), silent);
}

/* Discards what the silent link holds, and lets the edge server connect again. */
static void replace_link(void)
{
    sim_reset(sim_server_host(servers[0]), sim_server_host(servers[1]));
    silence_link(false);
    sim_server_run(servers[0], 10 * SECOND);
}

static struct sim_client *log_in_v5(unsigned server)
{
    struct sim_client *c = sim_peer_new(servers[server], MQTT_PORT);
    sim_client_put(c, SLICE_LIT("\x10\x0e\0\4MQTT\5\2\0\0\0\0\1v"));
    NEED(receives(c, ""));
    return c;
}

static void a_value_from_an_outage_is_queued_once_in_each_domain(void)
{
    for (unsigned from = 0; from < 2; from++) {
        struct sim_client *publishers[2];
        open_hub_and_edge(publishers);
        subscribe_and_leave(0, 's', SUBSCRIBE_T);
        subscribe_and_leave(1, 's', SUBSCRIBE_T);
        struct sim_client *awake = log_in(1 - from, 'a', false);
        NEED(exchange(awake, SUBSCRIBE_T, SUBACK));
        publish(publishers[from], TO("t", 1, .retain = true), '1', 1);
        NEED(receives(awake, "1"));
        silence_link(true);
        publish(publishers[from], TO("t", 1, .retain = true), '2', 1);
        replace_link();
        CU_ASSERT_TRUE(receives(awake, "2"));
        CU_ASSERT_TRUE(receives(log_in(0, 's', true), "12") && receives(log_in(1, 's', true), "12"));
        end();
    }
}

static void values_that_are_fetched_after_the_suback_arrive_as_retained(void)
{
    struct sim_client *publishers[2];
    open_hub_and_edge(publishers);
    publish(publishers[0], TO("t", 1, .retain = true), 'x', 1);
    struct sim_client *c = log_in(1, 's', false), *declining = log_in_v5(1);
    silence_link(true);
    NEED(exchange(c, SUBSCRIBE_T, SUBACK));
    sim_client_put(declining, SLICE_LIT("\x82\7\0\1\0\0\1t\x21"));
    sim_server_run(servers[0], SECOND);
    CU_ASSERT_EQUAL(sim_client_received(declining).len,
                    6); /* Only the first SUBACK waits for a silent hub. */
    sim_server_run(servers[0], 2 * SECOND);
    silence_link(false);
    CU_ASSERT_TRUE(exchange(c, SLICE_EMPTY, SLICE_LIT("\x31\4\0\1tx")) && receives(c, ""));
    CU_ASSERT_TRUE(receives(declining, ""));
    end();
}

static void a_value_stays_replaced_after_its_successor_has_expired(void)
{
    struct sim_client *publishers[2];
    open_hub_and_edge(publishers);
    publish(publishers[1], TO("t", 1, .retain = true), '1', 1);
    struct sim_client *c = log_in_v5(1);
    NEED(exchange(publishers[0], SUBSCRIBE_T, SUBACK) && receives(publishers[0], "1"));
    silence_link(true);
    publish(c, TO("t", 1, .retain = true, .properties = SLICE_LIT("\2\0\0\0\1")), '2', 1);
    sim_server_run(servers[0], 5 * SECOND);
    replace_link();
    for (unsigned i = 0; i < 2; i++)
        CU_ASSERT_TRUE(exchange(publishers[i], SUBSCRIBE_T, SUBACK) && receives(publishers[i], ""));
    end();
}

/* The hub has two values as release 0.3.0 stored them. The edge server has published and deleted the first.
 */
static void an_upgrade_brings_no_deleted_value_back_to_its_server(void)
{
    struct sim_client *publishers[2];
    char node[8];
    open_hub_and_edge(publishers);
    struct sim_client *c = sim_client_new(servers[0], false);
    sim_client_send(c, "CONNECT {\"headers\":true}\r\n");
    for (const char *topic = "tu"; *topic != '\0'; topic++) {
        hash_name8(slice_str(*topic == 't' ? "s2" : "s1"), node);
        sim_client_send(
            c, "HPUB $MQTT.rmsgs.%c 52 53\r\nNATS/1.0\r\nNmqtt-RFlags:1\r\nNmqtt-ROrigin:%.8s\r\n\r\n%c\r\n",
            *topic, node, *topic);
    }
    sim_server_run(servers[0], SECOND);
    CU_ASSERT_TRUE(exchange(publishers[1], SLICE_LIT("\x82\6\0\1\0\1+\1"), SUBACK) &&
                   receives(publishers[1], "u"));
    end();
}

/* ---- failures beside a healthy link ---- */

static void move_leader(const char *stream, unsigned server)
{
    char subject[64], body[64];
    snprintf(subject, sizeof subject, "$JS.API.STREAM.LEADER.STEPDOWN.%s", stream);
    snprintf(body, sizeof body, "{\"placement\":{\"preferred\":\"s%u\"}}", server + 1);
    NEED(api_says(subject, body, "stepdown_response")); /* It is an error if that server leads already. */
    snprintf(subject, sizeof subject, "$JS.API.STREAM.INFO.%s", stream);
    snprintf(body, sizeof body, "\"leader\":\"s%u\"", server + 1);
    NEED(api_says(subject, "", body));
}

static void messages_of_an_edge_server_outlast_an_election_at_the_hub(void)
{
    grow_to(3);
    add_server("", EDGE);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    subscribe_and_leave(3, 's', SUBSCRIBE_T);
    struct sim_client *c = log_in(3, 'p', false);
    move_leader("$MQTT_msgs", 1);
    for (const char *byte = "12345678"; *byte != '\0'; byte++) {
        sim_server_run(servers[0], SECOND / 10);
        if (*byte == '3')
            sim_server_end(servers[1], SIM_END_KILL);
        publish(c, TO("t", 1), *byte, 1);
    }
    sim_server_run(servers[0], 10 * SECOND);
    CU_ASSERT_TRUE(receives(log_in(0, 's', true), "12345678") && receives(log_in(3, 's', true), "12345678"));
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

static void add_member(const char *max_file)
{
    add_server("",
               "server_tags: [t%u]\njetstream { store_dir: \"/data\", max_mem: 64M, max_file: %s }\n"
               "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }",
               count + 1, max_file, count + 1, count == 0 ? 2u : 1u);
}

static void an_offline_queue_gives_way_for_the_fullest_replica(void)
{
    while (count < 3)
        add_member("2M");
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
        add_member("9M");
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

static void copies_of_the_values_of_a_hub_give_way_to_the_site(void)
{
    add_server("", PLAIN_HUB);
    add_server("", "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 200K, domain: site }\n" LINK);
    struct sim_client *hub = log_in(0, 'p', false), *site = log_in(1, 'p', false), *c = log_in(1, 'c', false);
    sim_server_run(servers[0], 5 * SECOND);
    for (const char *topic = "abcdefghijklmnopqrstuvwxyz"; *topic != '\0'; topic++)
        publish(hub, (struct codec_mqtt_publish){.topic = slice_make(topic, 1), .qos = 1, .retain = true},
                'x', 10000);
    NEED(exchange(site, SLICE_LIT("\x82\6\0\1\0\1z\0"), SLICE_LIT("\x90")));
    NEED(exchange(c, SLICE_LIT("\x82\6\0\1\0\1#\0"), SLICE_LIT("\x90")));
    publish(log_in(1, 'n', false), TO("own", 1, .retain = true), 'x', 15000);
    sim_client_close(c);
    sim_server_run(servers[0], 30 * SECOND);
    CU_ASSERT_TRUE(api_says("$JS.site.API.STREAM.INFO.$MQTT_rmsgs", "", "\"messages\":2,"));
    CU_ASSERT_TRUE(api_says("$JS.API.STREAM.INFO.$MQTT_rmsgs", "", "\"messages\":27,"));
    CU_ASSERT_TRUE(exchange(log_in(1, 'l', false), SUBSCRIBE_T, SLICE_LIT("\x90\3\0\1\1\x33")));
    end();
}

static void an_edge_server_keeps_the_values_of_sleeping_sessions_current(void)
{
    struct sim_client *publishers[2];
    open_hub_and_edge(publishers);
    subscribe_and_leave(1, 's', SUBSCRIBE_T);
    publish(publishers[0], TO("t", 1, .retain = true), '1', 1);
    sim_server_run(servers[0], SECOND);
    sim_server_end(servers[1], SIM_END_STOP);
    publish(publishers[0], TO("t", 1, .retain = true), '2', 1);
    sim_server_again(servers[1], config);
    sim_server_run(servers[0], 700 * SECOND);
    publish(publishers[0], TO("t", 1, .retain = true), '3', 1);
    sim_server_run(servers[0], SECOND);
    silence_link(true);
    struct sim_client *c = log_in(1, 's', true);
    CU_ASSERT_TRUE(receives(c, "123") && exchange(c, SUBSCRIBE_T, SUBACK) && receives(c, "3"));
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
    add_server("", "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1M }");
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

static void a_queue_that_is_made_without_its_client_keeps_to_the_permissions(void)
{
    for (int converts = 0; converts < 2; converts++) {
        add_server(converts ? "max_queued_messages: 2\nsession_form: consumers\n" : "max_queued_messages: 2",
                   JETSTREAM USER_DENIED, "u");
        subscribe_and_leave(0, 's', SLICE_LIT("\x82\6\0\1\0\1+\1"));
        if (converts)
            *strstr(config, "session_form") = '#';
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

static void a_wide_filter_is_refused_if_its_queue_cannot_have_the_rules(void)
{
    struct byte_buf text = {0};
    char entry[256];
    add_server("max_queued_messages: 2", JETSTREAM USER_DENIED, "?");
    const char *denied = strchr(config, '?');
    buf_bytes(&text, config, (size_t)(denied - config));
    for (int i = 0; i < 400; i++)
        buf_bytes(&text, entry, (size_t)snprintf(entry, sizeof entry, "%0200d\",\"", i));
    buf_bytes(&text, denied, strlen(denied) + 1);
    NEED(sim_server_reload(servers[0], (const char *)text.ptr));
    CU_ASSERT_TRUE(exchange(log_in(0, 's', false), SLICE_LIT("\x82\x0a\0\1\0\1+\1\0\1t\1"),
                            SLICE_LIT("\x90\4\0\1\x80\1")));
    buf_free(&text);
    end();
}

/* ---- streams that forward a topic ---- */

#define ONE_MESSAGE ",\"max_msgs\":1,\"discard\":\"new\""

static void a_message_that_the_capturing_stream_has_no_room_for_is_not_acknowledged(void)
{
    add_server("", JETSTREAM);
    NEED(READINGS(ONE_MESSAGE ",\"max_msg_size\":100"));
    struct sim_client *c = log_in(0, 'p', false), *v5 = log_in_v5(0);
    publish(c, TO("r", 1), 'x', 200);
    CU_ASSERT_TRUE(has_logged("has not stored a message"));
    publish(c, TO("r", 1), '1', 1);
    CU_ASSERT_TRUE(exchange(v5, SLICE_LIT("\x32\7\0\1r\0\1\0x"), SLICE_LIT("\xe0\1\x97")));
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

static void a_source_gets_the_acknowledged_messages_of_a_cluster_after_an_outage(void)
{
    while (count < 3)
        add_member("1G");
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

static const struct unit_test tests[] = {
    UNIT_TEST(a_queue_whose_entry_is_damaged_is_restored_with_its_messages),
    UNIT_TEST(a_start_after_a_kill_does_not_read_a_block_for_each_commit),
    UNIT_TEST(a_new_store_is_not_searched_for_lost_queues),
    UNIT_TEST(a_message_that_the_capturing_stream_has_no_room_for_is_not_acknowledged),
    UNIT_TEST(a_source_gets_the_acknowledged_messages_of_a_cluster_after_an_outage),
    UNIT_TEST(a_forbidden_filter_has_a_limit_of_its_own),
    UNIT_TEST(a_queue_that_is_made_without_its_client_keeps_to_the_permissions),
    UNIT_TEST(a_wide_filter_is_refused_if_its_queue_cannot_have_the_rules),
    UNIT_TEST(a_crash_changes_no_packet_id),
    UNIT_TEST(a_message_that_is_never_acknowledged_stops_no_later_one),
    UNIT_TEST(a_shared_message_waits_for_a_member_that_takes_its_size),
    UNIT_TEST(a_pubrel_that_is_repeated_after_a_reconnect_succeeds),
    UNIT_TEST(a_repeated_subscribe_gets_the_retained_value_after_the_backlog),
    UNIT_TEST(pings_are_answered_while_a_subscribe_waits_for_the_store),
    UNIT_TEST(a_burst_of_qos2_waits_until_offline_queues_have_made_room),
    UNIT_TEST(large_messages_within_the_window_do_not_count_against_the_limit),
    UNIT_TEST(an_edge_server_keeps_the_values_of_sleeping_sessions_current),
    UNIT_TEST(copies_of_the_values_of_a_hub_give_way_to_the_site),
    UNIT_TEST(wills_after_a_crash_do_not_take_a_round_trip_each),
    UNIT_TEST(an_offline_queue_gives_way_for_the_fullest_replica),
    UNIT_TEST(a_cluster_above_its_limit_drops_the_excess_at_once),
    UNIT_TEST(logins_and_removals_go_on_when_another_stream_has_filled_the_store),
    UNIT_TEST(messages_of_an_edge_server_outlast_an_election_at_the_hub),
    UNIT_TEST(a_will_of_qos0_follows_the_last_stored_message),
    UNIT_TEST(retained_values_leave_room_for_logins_and_removals),
    UNIT_TEST(a_value_from_an_outage_is_queued_once_in_each_domain),
    UNIT_TEST(values_that_are_fetched_after_the_suback_arrive_as_retained),
    UNIT_TEST(a_value_stays_replaced_after_its_successor_has_expired),
    UNIT_TEST(an_upgrade_brings_no_deleted_value_back_to_its_server),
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
    UNIT_TEST(a_packet_id_with_other_contents_is_a_new_message),
    UNIT_TEST(a_new_stream_for_staging_repeats_no_message_id),
    UNIT_TEST(a_leaf_node_loads_messages_of_nearly_max_payload),
    UNIT_TEST(an_edge_server_gets_only_what_it_has_asked_for),
    UNIT_TEST(a_hub_can_keep_its_sessions_on_an_edge_server),
    UNIT_TEST(pulled_retained_messages_keep_to_the_permissions_of_the_link),
    UNIT_TEST(a_crash_keeps_the_delay_of_a_will_and_revives_none),
    UNIT_TEST(a_full_disk_neither_loses_nor_invents_a_will),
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
