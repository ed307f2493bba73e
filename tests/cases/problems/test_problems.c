/* Raises and clears every row of the table of problems on simulated servers, which have no monitoring port,
 * and shows that healthy use raises none. */
#include "base/problem.h"
#include "server/config/options.h"
#include "server/monitor/problem_book.h"
#include "server/server_private.h"
#include "sim/rig_consumers.h"
#include "sim/sim_bucket.h"
#include "sim/sim_bytes.h"
#include "sim/sim_conn.h"
#include "sim/sim_disk.h"
#include "sim/sim_env.h"
#include "unit.h"

#include <stdarg.h>

#define NEED       CU_ASSERT_TRUE_FATAL
#define PASSES     "\"status_code\":200"
#define FAILS      "\"status_code\":503"
#define ON(server) "\"placement\":{\"tags\":[\"t" #server "\"]}"
#define EXPLICIT   "\"durable_name\":\"c\",\"ack_policy\":\"explicit\""

static struct cluster_rig rig;
static FILE *log_file;
static char *logged;
static size_t log_size;
static bool is_raised[PROBLEMS], is_cleared[PROBLEMS];

/* ---- the rig ---- */

static void begin_seeded(uint64_t seed, unsigned servers, const char *jetstream)
{
    rig_open(&rig, seed, servers, jetstream);
    log_file = open_memstream(&logged, &log_size);
    sim_server_log(rig.servers[0], log_file);
}

static void begin_with(unsigned servers, const char *jetstream)
{
    begin_seeded(1, servers, jetstream);
}

static void begin(unsigned servers)
{
    begin_with(servers, "");
}

/* Server i has the tag t<i>. */
static void begin_tagged(void)
{
    static const char *const tags[] = {"t0", "t1", "t2"};
    begin(3);
    for (unsigned i = 0; i < 3; i++) {
        rig.tag = tags[i];
        NEED(rig_reload(&rig, i));
    }
    rig.tag = NULL;
    rig_run(&rig, 2 * RIG_SECOND);
}

static void end(void)
{
    rig_close(&rig);
    fclose(log_file);
    if (getenv("LOG") != NULL)
        printf("%s", logged);
    free(logged);
}

/* The rig's clients answer no PING meanwhile, so it makes new ones. */
static void wait_seconds(int seconds)
{
    rig_run(&rig, seconds * RIG_SECOND);
    memset(rig.clients, 0, sizeof rig.clients);
}

static void restart(unsigned server)
{
    rig_stop(&rig, server);
    rig_start(&rig, server);
}

__attribute__((format(printf, 1, 2))) static unsigned count_lines(const char *format, ...)
{
    char text[512];
    unsigned count = 0;
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    fflush(log_file);
    for (const char *at = logged; (at = strstr(at, text)) != NULL; at++)
        count++;
    return count;
}

static bool health_has(unsigned server, const char *options, const char *text)
{
    char subject[128];
    snprintf(subject, sizeof subject, "$SYS.REQ.SERVER.%s.HEALTHZ",
             sim_server_core(rig.servers[server])->identity.id);
    return strstr(rig_request(&rig, server, true, subject, options, 5 * RIG_SECOND), text) != NULL;
}

static bool lists(unsigned server, enum problem p)
{
    char name[64];
    snprintf(name, sizeof name, "{\"name\":\"%s\",", problem_table[p].name);
    return health_has(server, "", name);
}

/* Waits for a line about the problem, without a request that would start a scan. */
static bool await_line(unsigned server, enum problem p, const char *rest, int seconds)
{
    for (; count_lines(" %u Problem %s%s", server + 1, problem_table[p].name, rest) == 0; seconds--) {
        if (seconds == 0) {
            printf("\n  s%u has not logged \"Problem %s%s\"\n", server + 1, problem_table[p].name, rest);
            return false;
        }
        wait_seconds(1);
    }
    return true;
}

/* `names` is a part of what the log and the health check must say. */
static void raises(unsigned server, enum problem p, const char *names)
{
    is_raised[p] = await_line(server, p, ": ", problem_table[p].delay + 90) && lists(server, p);
    CU_ASSERT(is_raised[p] && count_lines("%s", names) > 0);
}

/* It does not take the server out of service. */
static void warns(unsigned server, enum problem p, const char *names)
{
    raises(server, p, names);
    CU_ASSERT(strstr(rig.reply, PASSES ",\"midge_warning\":") != NULL);
}

static void clears(unsigned server, enum problem p)
{
    is_cleared[p] = await_line(server, p, " has ended", problem_table[p].lasts + 60) && !lists(server, p);
    CU_ASSERT(is_cleared[p]);
}

static void api(const char *subject, const char *body)
{
    char full[128];
    snprintf(full, sizeof full, "$JS.API.%s", subject);
    NEED(rig_await(&rig, 0, full, body,
                   strstr(subject, "CREATE") || strstr(subject, "UPDATE") ? "\"config\""
                                                                          : "\"success\":true"));
}

static void add_consumer(const char *config)
{
    char body[512];
    snprintf(body, sizeof body, "{\"stream_name\":\"S\",\"config\":{%s}}", config);
    api("CONSUMER.CREATE.S.c", body);
}

static bool create(const char *config)
{
    char body[512];
    snprintf(body, sizeof body, "{\"name\":\"S\",\"subjects\":[\"s.>\"],%s}", config);
    return rig_await(&rig, 0, "$JS.API.STREAM.CREATE.S", body, "\"config\"");
}

static void update(const char *config)
{
    char body[512];
    snprintf(body, sizeof body, "{\"name\":\"S\",\"subjects\":[\"s.>\"],%s}", config);
    api("STREAM.UPDATE.S", body);
}

/* A worker that takes all that it can get, and acknowledges nothing. */
static void start_idle_worker(void)
{
    sim_client_send(rig_client(&rig, 0, false), "PUB $JS.API.CONSUMER.MSG.NEXT.S.c _A.w 6\r\n100000\r\n");
}

/* ---- servers ---- */

static void servers_go_away(void)
{
    begin_tagged();
    NEED(create("\"num_replicas\":3") && rig_add_durable(&rig, "c", 3));
    api("STREAM.CREATE.ONE", "{\"name\":\"ONE\"," ON(2) "}");
    api("CONSUMER.CREATE.ONE.c", "{\"stream_name\":\"ONE\",\"config\":{" EXPLICIT "}}");
    rig_kill(&rig, 2);
    warns(0, PROBLEM_SERVER_OFFLINE, "Server s3 is offline.");
    warns(0, PROBLEM_STREAM_OFFLINE, "1 stream is offline: 'A > ONE'");
    warns(0, PROBLEM_CONSUMER_OFFLINE, "1 consumer is offline: 'A > ONE > c'");
    rig_kill(&rig, 1);
    raises(0, PROBLEM_NO_QUORUM, "JetStream has lost its quorum");
    raises(0, PROBLEM_STREAM_NO_LEADER, "1 stream has no leader: 'A > S'");
    raises(0, PROBLEM_CONSUMER_NO_LEADER, "1 consumer has no leader: 'A > S > c'");
    rig_start(&rig, 1);
    rig_start(&rig, 2);
    clears(0, PROBLEM_NO_QUORUM);
    clears(0, PROBLEM_STREAM_NO_LEADER);
    clears(0, PROBLEM_CONSUMER_NO_LEADER);
    clears(0, PROBLEM_SERVER_OFFLINE);
    clears(0, PROBLEM_STREAM_OFFLINE);
    clears(0, PROBLEM_CONSUMER_OFFLINE);
    end();
}

static void a_volume_is_lost(void)
{
    begin_tagged();
    NEED(create(ON(2)) && rig_publish(&rig, 0, 1, 1, 1, 20));
    rig_kill(&rig, 1);
    rig_stop(&rig, 2);
    sim_server_wipe(rig.servers[2]);
    rig_start(&rig, 2); /* It has forgotten its votes, so it makes no quorum. */
    raises(0, PROBLEM_NO_META_LEADER, "JetStream has no meta leader");
    rig_start(&rig, 1);
    clears(0, PROBLEM_NO_META_LEADER);
    warns(2, PROBLEM_STREAM_AWAITS_VOLUME,
          "waits for a lost volume: 'A > S' (its only copy is on another volume");
    CU_ASSERT(health_has(2, "{\"account\":\"A\",\"stream\":\"S\"}", FAILS));
    for (unsigned other = 0; other < 2; other++)
        warns(other, PROBLEM_STREAM_AWAITS_VOLUME, "'A > S' (its server does not have its data");
    api("STREAM.DELETE.S", "");
    for (unsigned server = 0; server < 3; server++)
        clears(server, PROBLEM_STREAM_AWAITS_VOLUME);
    end();
}

static void a_clock_is_wrong(void)
{
    begin(3);
    sim_server_skew(rig.servers[2], 3600 * RIG_SECOND);
    raises(2, PROBLEM_MEMBER_UNFIT, "system clock");
    sim_server_skew(rig.servers[2], 0);
    clears(2, PROBLEM_MEMBER_UNFIT);
    end();
}

/* What the stall hides must neither end nor begin again. */
static void a_disk_hangs(void)
{
    begin(1);
    NEED(create("\"max_msgs\":1,\"discard\":\"new\"") && rig_publish(&rig, 0, 1, 1, 1, 20));
    warns(0, PROBLEM_STREAM_FULL, "'A > S' (it has 1 of 1 messages)");
    sim_server_stall(rig.servers[0], SIM_STALL_ALL);
    raises(0, PROBLEM_JETSTREAM_STALLED, "probably on its disk");
    sim_server_stall(rig.servers[0], SIM_STALL_NONE);
    clears(0, PROBLEM_JETSTREAM_STALLED);
    CU_ASSERT_EQUAL(count_lines("Problem stream_full"), 1);
    update("\"max_msgs\":1,\"discard\":\"new\",\"sealed\":true");
    clears(0, PROBLEM_STREAM_FULL);
    end();
}

static void a_stream_republishes_to_the_api(void)
{
    begin(1);
    NEED(create("\"republish\":{\"src\":\"s.>\",\"dest\":\"$JS.API.STREAM.DELETE.>\"}"));
    warns(0, PROBLEM_TARGET_IS_API, "it republishes to $JS.API.STREAM.DELETE.>");
    update("\"republish\":{\"src\":\"s.>\",\"dest\":\"$JS.>\"}");
    clears(0, PROBLEM_TARGET_IS_API);
    NEED(rig_expect(&rig, 0, "s.API.STREAM.DELETE.S", "", "\"seq\":1"));
    wait_seconds(20);
    CU_ASSERT(lists(0, PROBLEM_TARGET_IS_API) && count_lines("it republishes to $JS.>") == 1);
    wait_seconds(60);
    CU_ASSERT(!lists(0, PROBLEM_TARGET_IS_API));
    end();
}

static void links_are_down(void)
{
    begin(1);
    rig.servers[1] = sim_server_beside(rig.servers[0], 1,
                                       "listen: \"10.0.0.2:4222\"\nleafnodes { listen: \"10.0.0.2:7422\" "
                                       "}\ngateway { name: far, listen: \"10.0.0.2:7222\" }");
    rig.count = 2;
    sim_server_end(rig.servers[0], SIM_END_STOP);
    memset(rig.clients, 0, sizeof rig.clients);
    rig_isolate(&rig, 0, true);
    sim_server_again(rig.servers[0], "listen: \"10.0.0.1:4222\"\nsystem_account: SYS\n"
                                     "accounts { SYS { users: [{user: s, password: s}] }, A {} }\n"
                                     "leafnodes { remotes: [{url: \"nats://10.0.0.2:7422\", account: A}] }\n"
                                     "gateway { name: near, listen: \"10.0.0.1:7222\", gateways: [{name: "
                                     "near, url: \"nats://10.0.0.1:7222\"},"
                                     " {name: far, url: \"nats://10.0.0.2:7222\"}] }");
    warns(0, PROBLEM_HUB_UNREACHABLE, "cannot reach a hub: 10.0.0.2:7422");
    warns(0, PROBLEM_GATEWAY_UNREACHABLE, "cannot reach a gateway: far.");
    rig_isolate(&rig, 0, false);
    clears(0, PROBLEM_HUB_UNREACHABLE);
    clears(0, PROBLEM_GATEWAY_UNREACHABLE);
    end();
}

static void begin_wiped(void)
{
    begin(3);
    for (unsigned i = 0; i < 3; i++) {
        rig_stop(&rig, i);
        sim_server_wipe(rig.servers[i]);
    }
}

static void start_member(unsigned i, const char *routes, const char *more)
{
    char text[512];
    snprintf(text, sizeof text,
             "server_name: s%u\nlisten: \"10.0.0.%u:4222\"\nsystem_account: SYS\n"
             "accounts { SYS { users: [{user: s, password: s}] } }\n"
             "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [%s] }\n%s",
             i + 1, i + 1, i + 1, routes, more);
    sim_server_again(rig.servers[i], text);
}

#define ROUTE(n) "\"nats://10.0.0." #n ":6222\","

/* The first server has only a route to itself. The third also names an address that never replies. */
static void a_cluster_without_jetstream_splits(void)
{
    begin_wiped();
    start_member(0, ROUTE(1), "");
    start_member(1, ROUTE(1) ROUTE(2) ROUTE(3), "");
    start_member(2, ROUTE(1) ROUTE(2) ROUTE(3) ROUTE(9), "");
    wait_seconds(120);
    CU_ASSERT_EQUAL(count_lines("Problem route_unreachable"), 0);
    rig_kill(&rig, 0);
    for (unsigned i = 1; i < 3; i++)
        warns(i, PROBLEM_ROUTE_UNREACHABLE, "cannot reach a server of its cluster: 10.0.0.1:6222.");
    start_member(0, ROUTE(1), "");
    for (unsigned i = 1; i < 3; i++)
        clears(i, PROBLEM_ROUTE_UNREACHABLE);
    end();
}

static void start_alone(const char *config)
{
    char text[1024];
    snprintf(text, sizeof text,
             "server_name: s1\nlisten: \"10.0.0.1:4222\"\nno_auth_user: a\nsystem_account: SYS\n%s\n%s",
             config,
             strstr(config, "accounts") != NULL ? ""
                                                : "accounts { SYS { users: [{user: s, password: s}] }, A { "
                                                  "jetstream: enabled, users: [{user: a, password: a}] } }");
    rig_stop(&rig, 0);
    memset(rig.clients, 0, sizeof rig.clients);
    sim_server_again(rig.servers[0], text);
}

static void fill(const char *subject, unsigned count)
{
    char body[10001] = {0};
    memset(body, 'x', sizeof body - 1);
    for (unsigned i = 0; i < count; i++)
        NEED(rig_expect(&rig, 0, subject, body, "\"stream\""));
}

static void limits_are_reached(void)
{
    begin(1);
    start_alone("jetstream { store_dir: \"/data\", max_mem: 1000000, max_file: 1000000 }");
    NEED(create("\"storage\":\"file\""));
    api("STREAM.CREATE.M", "{\"name\":\"M\",\"storage\":\"memory\"}");
    fill("s.0", 92);
    fill("M", 92);
    warns(0, PROBLEM_STORAGE_NEAR_LIMIT, "limit for file storage: 0.9 of 1.0 MiB");
    warns(0, PROBLEM_MEMORY_NEAR_LIMIT, "limit for memory storage: 0.9 of 1.0 MiB");
    CU_ASSERT_FALSE(lists(0, PROBLEM_PUBLISHES_REFUSED));
    fill("s.0", 10);
    warns(0, PROBLEM_PUBLISHES_REFUSED, "it has reached max_file_store");
    struct sim_disk *disk = sim_server_disk(rig.servers[0]);
    sim_disk_limit(disk, sim_disk_used(disk) * 21 / 20, 0);
    warns(0, PROBLEM_DISK_ALMOST_FULL, "has an almost full disk");
    sim_disk_limit(disk, 0, 0);
    api("STREAM.PURGE.S", "");
    api("STREAM.PURGE.M", "");
    clears(0, PROBLEM_DISK_ALMOST_FULL);
    clears(0, PROBLEM_STORAGE_NEAR_LIMIT);
    clears(0, PROBLEM_MEMORY_NEAR_LIMIT);
    clears(0, PROBLEM_PUBLISHES_REFUSED);
    end();
}

static void clients_are_many_or_slow(void)
{
    struct sim_client *clients[36];
    begin(1);
    start_alone("max_connections: 40\nmax_pending: 100000\nmax_payload: 20000");
    for (size_t i = 0; i < 36; i++)
        clients[i] = sim_client_new(rig.servers[0], true);
    warns(0, PROBLEM_CONNECTIONS_NEAR_LIMIT, "it has 36 of 40");
    for (size_t i = 2; i < 36; i++)
        sim_client_close(clients[i]);
    clears(0, PROBLEM_CONNECTIONS_NEAR_LIMIT);
    sim_client_send(clients[0], "SUB x 1\r\n");
    sim_client_sync(clients[0]);
    sim_client_pause(clients[0], true);
    for (int i = 0; i < 3000; i++)
        sim_client_send(clients[1], "PUB x 1000\r\n%01000d\r\n", i);
    warns(0, PROBLEM_SLOW_CONSUMERS, "do not read fast enough");
    clears(0, PROBLEM_SLOW_CONSUMERS);
    end();
}

/* Simulated servers have no certificate files, so the case sets what the options would have read from them.
 */
static void the_configuration_ages(void)
{
    begin(1);
    struct options *options = (struct options *)(uintptr_t)sim_server_core(rig.servers[0])->options;
    options->tls_not_after = SIM_EPOCH_NS / RIG_SECOND + 100;
    options->tls_renewal_expiry = options->tls_not_after;
    options->tls_renew_by = options->tls_not_after - 50;
    CU_ASSERT_FALSE(lists(0, PROBLEM_CERTIFICATE_EXPIRING));
    warns(0, PROBLEM_CERTIFICATE_EXPIRING, "expires soon");
    wait_seconds(100);
    warns(0, PROBLEM_CERTIFICATE_EXPIRED, "has expired");
    clears(0, PROBLEM_CERTIFICATE_EXPIRING);
    server_reload_failed(sim_server_core(rig.servers[0]));
    warns(0, PROBLEM_RELOAD_FAILED, "runs with its old configuration");
    NEED(rig_reload(&rig, 0));
    clears(0, PROBLEM_RELOAD_FAILED);
    clears(0, PROBLEM_CERTIFICATE_EXPIRED);
    end();
}

static void the_tier_is_down(void)
{
    begin_with(1, "tier { url: \"file:///tier\" }");
    NEED(create("\"metadata\":{\"midge.tier.local_bytes\":\"0\",\"midge.tier.upload_interval\":\"200ms\"}"));
    sim_server_bucket(rig.servers[0])->faults.down = true;
    restart(0);
    NEED(rig_publish(&rig, 0, 1, 10, 1, 1000));
    warns(0, PROBLEM_TIER_UNUSABLE, "cannot use its tier");
    warns(0, PROBLEM_TIER_FAILING, "has trouble with its tier: 'A > S'");
    sim_server_bucket(rig.servers[0])->faults.down = false;
    clears(0, PROBLEM_TIER_UNUSABLE);
    clears(0, PROBLEM_TIER_FAILING);
    end();
}

/* ---- accounts ---- */

static void an_account_is_full_or_missing(void)
{
    begin(1);
    rig.limits = "{max_file: 100000}";
    NEED(rig_reload(&rig, 0) && create("\"storage\":\"file\""));
    fill("s.0", 9);
    warns(0, PROBLEM_ACCOUNT_NEAR_LIMIT, "'A' (it uses 90% of its file storage)");
    api("STREAM.PURGE.S", "");
    clears(0, PROBLEM_ACCOUNT_NEAR_LIMIT);
    start_alone(
        "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G }\n"
        "accounts { SYS { users: [{user: s, password: s}] }, B { users: [{user: a, password: a}] } }");
    raises(0, PROBLEM_ACCOUNT_MISSING, "has streams, but is unknown: 'A'");
    NEED(rig_reload(&rig, 0));
    clears(0, PROBLEM_ACCOUNT_MISSING);
    end();
}

static struct sim_client *mqtt_client(char id)
{
    const uint8_t connect[] = {0x10, 13, 0, 4, 'M', 'Q', 'T', 'T', 4, 0, 0, 0, 0, 1, (uint8_t)id};
    struct sim_client *c = sim_peer_new(rig.servers[0], 1883);
    sim_client_put(c, slice_make(connect, sizeof connect));
    wait_seconds(1);
    return c;
}

static void mqtt_messages_are_dropped_or_refused(void)
{
    begin(1);
    rig.more = "mqtt { listen: \"10.0.0.1:1883\", max_queued_messages: 2 }";
    restart(0);
    struct sim_client *away = mqtt_client('a'), *device = mqtt_client('d');
    sim_client_put(away, SLICE_LIT("\x82\6\0\1\0\1t\1"));
    wait_seconds(1);
    sim_client_close(away);
    for (int i = 0; i < 5; i++) {
        wait_seconds(1);
        sim_client_put(device, SLICE_LIT("\x32\6\0\1t\0\1x"));
    }
    warns(0, PROBLEM_MQTT_DROPPING, "MQTT queues that drop messages: 'A'");
    NEED(create("\"max_msgs_per_subject\":1,\"discard\":\"new\",\"discard_new_per_subject\":true"));
    sim_client_put(device, SLICE_LIT("\x32\x08\0\3s/0\0\1x\x32\x08\0\3s/0\0\2x"));
    warns(0, PROBLEM_MQTT_REFUSED, "refuses the messages of MQTT devices: 'A > S'");
    clears(0, PROBLEM_MQTT_REFUSED);
    clears(0, PROBLEM_MQTT_DROPPING);
    end();
}

static void an_absent_session_fills_the_store(void)
{
    static const uint8_t packet[10003] = {0x32, 0x90, 0x4e, 0, 1, 't', 0, 1};
    begin(1);
    start_alone("jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1M }\n"
                "mqtt { listen: \"10.0.0.1:1883\" }");
    struct sim_client *away = mqtt_client('a'), *device = mqtt_client('d');
    sim_client_put(away, SLICE_LIT("\x82\6\0\1\0\1t\1"));
    wait_seconds(1);
    sim_client_close(away);
    for (int i = 0; i < 60; i++)
        sim_client_put(device, slice_make(packet, sizeof packet));
    warns(0, PROBLEM_MQTT_FILLING, "session \"a\" holds 589 KiB");
    api("STREAM.PURGE.$MQTT_msgs", "");
    clears(0, PROBLEM_MQTT_FILLING);
    end();
}

/* ---- streams ---- */

static void writes_fail(void)
{
    begin(1);
    NEED(create("\"storage\":\"file\""));
    sim_disk_fail(sim_server_disk(rig.servers[0]),
                  (struct sim_disk_rule){.ops = SIM_OP(SIM_WRITE), .error = -EIO});
    CU_ASSERT(rig_expect(&rig, 0, "s.0", "x", "\"error\""));
    raises(0, PROBLEM_STREAM_FAILED, "1 stream has failed: 'A > S' (write error");
    CU_ASSERT(health_has(0, "", FAILS) && health_has(0, "", FAILS));
    CU_ASSERT_EQUAL(count_lines("Healthcheck failed"), 1);
    sim_disk_heal(sim_server_disk(rig.servers[0]));
    NEED(rig_await(&rig, 0, "s.0", "x", "\"seq\":1"));
    clears(0, PROBLEM_STREAM_FAILED);
    end();
}

static void an_fsync_hangs(void)
{
    begin(1);
    NEED(create("\"storage\":\"file\""));
    sim_server_stall(rig.servers[0], SIM_STALL_JOBS);
    CU_ASSERT_STRING_EQUAL(rig_request(&rig, 0, false, "s.0", "x", RIG_SECOND), "");
    warns(0, PROBLEM_STREAM_STUCK, "confirms no messages: 'A > S' (it waits for its disk)");
    sim_server_stall(rig.servers[0], SIM_STALL_NONE);
    clears(0, PROBLEM_STREAM_STUCK);
    end();
}

static void a_stream_cannot_be_opened(void)
{
    begin_tagged();
    NEED(create(ON(2)) && rig_publish(&rig, 0, 1, 1, 1, 20));
    rig_stop(&rig, 2);
    sim_disk_fail(
        sim_server_disk(rig.servers[2]),
        (struct sim_disk_rule){.ops = SIM_OP(SIM_OPEN), .path = RIG_STREAM_DIR "/meta.inf", .error = -EIO});
    rig_start(&rig, 2);
    raises(2, PROBLEM_STREAM_NOT_READY, "1 stream does not run yet: 'A > S'");
    sim_disk_heal(sim_server_disk(rig.servers[2]));
    clears(2, PROBLEM_STREAM_NOT_READY);
    end();
}

/* A removed server returns with a stream that the cluster no longer has. */
static void data_is_set_aside(void)
{
    begin(3);
    NEED(create("\"num_replicas\":3") && rig_publish(&rig, 0, 1, 10, 1, 20));
    rig_stop(&rig, 2);
    NEED(rig_await_system(&rig, 0, "$JS.API.SERVER.REMOVE", "{\"peer\":\"s3\"}", "\"success\":true"));
    api("STREAM.DELETE.S", "");
    wait_seconds(310);
    rig_start(&rig, 2);
    raises(2, PROBLEM_DATA_SET_ASIDE, "to list them, run: midge store set-aside");
    NEED(rig_await_system(&rig, 0, "$JS.API.ACCOUNT.PURGE.A", "", "\"initiated\":true"));
    clears(2, PROBLEM_DATA_SET_ASIDE);
    end();
}

static void damage(unsigned server)
{
    for (uint64_t at = 200; at < 210; at++)
        NEED(sim_disk_flip(sim_server_disk(rig.servers[server]), RIG_STREAM_DIR "/msgs/1.blk", at, 0x5a) ==
             0);
}

static void all_replicas_are_damaged(void)
{
    begin(3);
    NEED(create("\"num_replicas\":3") && rig_publish(&rig, 0, 1, 10, 1, 1000));
    for (unsigned i = 0; i < 3; i++) {
        NEED(rig_await_copy(&rig, i, 10));
        restart(i); /* It saves a snapshot, so that its log no longer has the messages. */
    }
    wait_seconds(10);
    for (unsigned i = 0; i < 3; i++) {
        rig_stop(&rig, i);
        damage(i);
    }
    rig_start(&rig, 0);
    rig_start(&rig, 1);
    raises(0, PROBLEM_STREAM_DAMAGED, "has a damaged replica: 'A > S'");
    rig_start(&rig, 2);
    raises(0, PROBLEM_MESSAGES_LOST, "has lost messages: 'A > S'");
    clears(0, PROBLEM_STREAM_DAMAGED);
    api("STREAM.DELETE.S", "");
    clears(0, PROBLEM_MESSAGES_LOST);
    end();
}

static void a_follower_catches_up(void)
{
    begin(3);
    NEED(create("\"num_replicas\":3") && rig_lead(&rig, 0) && rig_lead_meta(&rig, 0));
    rig_stop(&rig, 2);
    rig.noise = true;
    NEED(rig_publish(&rig, 0, 1, 3000, 1, 2000));
    rig_narrow(&rig, 2, 20000);
    rig_start(&rig, 2);
    raises(2, PROBLEM_STREAM_DEGRADED, "behind: 'A > S'");
    rig_narrow(&rig, 2, 0);
    clears(2, PROBLEM_STREAM_DEGRADED);
    end();
}

/* The others go on, so nothing lacks a leader. */
static void a_follower_cannot_write(void)
{
    begin(3);
    NEED(create("\"num_replicas\":3") && rig_add_durable(&rig, "c", 3));
    NEED(rig_lead(&rig, 0) && rig_lead_consumer(&rig, 0, "c"));
    sim_disk_fail(sim_server_disk(rig.servers[2]),
                  (struct sim_disk_rule){.ops = SIM_OP(SIM_WRITE), .error = -EIO});
    NEED(rig_publish(&rig, 0, 1, 5, 1, 20) && rig_consume(&rig, "c", 5));
    raises(2, PROBLEM_CONSUMER_DEGRADED, "behind: 'A > S > c'");
    CU_ASSERT_EQUAL(count_lines("_no_leader"), 0);
    sim_disk_heal(sim_server_disk(rig.servers[2]));
    clears(2, PROBLEM_CONSUMER_DEGRADED);
    end();
}

static void a_copy_stops_or_lags(void)
{
    begin_tagged();
    api("STREAM.CREATE.M", "{\"name\":\"M\",\"mirror\":{\"name\":\"S\"}," ON(2) "}");
    warns(2, PROBLEM_COPY_STOPPED, "'A > M' (nothing is copied from S: ");
    api("STREAM.DELETE.M", "");
    clears(2, PROBLEM_COPY_STOPPED);
    rig.noise = true;
    NEED(create(ON(0)) && rig_publish(&rig, 0, 1, 30000, 1, 500));
    rig_narrow(&rig, 2, 50000);
    api("STREAM.CREATE.M", "{\"name\":\"M\",\"mirror\":{\"name\":\"S\"}," ON(2) "}");
    raises(2, PROBLEM_COPY_LAGGING, "is far behind its origin: 'A > M'");
    rig_narrow(&rig, 2, 0);
    clears(2, PROBLEM_COPY_LAGGING);
    end();
}

/* ---- consumers ---- */

static void a_job_outlasts_max_age(void)
{
    begin(1);
    NEED(create("\"retention\":\"workqueue\",\"max_age\":5000000000"));
    add_consumer(EXPLICIT ",\"metadata\":{\"midge.dead_letter\":\"DEAD\"}");
    NEED(rig_publish(&rig, 0, 1, 2, 1, 20));
    warns(0, PROBLEM_JOBS_OVERDUE, "keeps jobs beyond its max_age: 'A > S'");
    api("STREAM.CREATE.DEAD", "{\"name\":\"DEAD\"}");
    clears(0, PROBLEM_JOBS_OVERDUE);
    end();
}

static void a_dead_letter_fails_and_stops_its_key(void)
{
    begin(1);
    NEED(create("\"storage\":\"file\"") && rig_publish(&rig, 0, 1, 2, 1, 20));
    add_consumer(EXPLICIT
                 ",\"ack_wait\":1000000000,\"max_deliver\":1,\"metadata\":{\"midge.order_by\":\"subject\","
                 "\"midge.dead_letter\":\"DEAD\",\"midge.stop_key\":\"true\"}");
    NEED(rig_expect(&rig, 0, "$JS.API.CONSUMER.MSG.NEXT.S.c", "", "message-1-"));
    warns(0, PROBLEM_DEAD_LETTERS_FAILING, "cannot store its dead letters: 'A > S > c'");
    CU_ASSERT(count_lines("or bring back its servers") > 0);
    api("STREAM.CREATE.DEAD", "{\"name\":\"DEAD\"}");
    clears(0, PROBLEM_DEAD_LETTERS_FAILING);
    warns(0, PROBLEM_KEY_STOPPED, "a dead letter has stopped: 'A > S > c'");
    NEED(rig_expect(&rig, 0, "$JS.API.CONSUMER.RELEASE.S.c", "", "\"released\":1"));
    clears(0, PROBLEM_KEY_STOPPED);
    end();
}

static void a_key_holds_up_the_others(void)
{
    begin(1);
    NEED(create("\"storage\":\"file\"") && rig_publish(&rig, 0, 1, 20, 1, 20));
    add_consumer(EXPLICIT ",\"metadata\":{\"midge.order_by\":\"subject\",\"midge.look_ahead\":\"5\"}");
    start_idle_worker();
    warns(0, PROBLEM_LOOK_AHEAD_FULL, "held up by blocked keys: 'A > S > c'");
    api("STREAM.PURGE.S", "");
    clears(0, PROBLEM_LOOK_AHEAD_FULL);
    end();
}

static bool consumer_info_has(const char *text)
{
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.CONSUMER.INFO.S.c", "", "num_pending"));
    return strstr(rig.reply, text) != NULL;
}

static void a_worker_acknowledges_nothing(void)
{
    begin(1);
    rig.more = "ping_interval: \"1h\"";
    restart(0);
    NEED(create("\"storage\":\"file\"") && rig_publish(&rig, 0, 1, 2, 1, 20));
    add_consumer(EXPLICIT ",\"max_ack_pending\":1");
    start_idle_worker();
    CU_ASSERT(!consumer_info_has("midge_problems") && !consumer_info_has("midge_stuck"));
    warns(0, PROBLEM_CONSUMER_STALLED, "'A > S > c' (message 1 is not acknowledged)");
    CU_ASSERT(consumer_info_has("\"name\":\"consumer_stalled\"") && !consumer_info_has("message_stuck"));
    CU_ASSERT(consumer_info_has("\"midge_stuck\":{\"stream_seq\":1,\"deliveries\":"));
    warns(0, PROBLEM_MESSAGE_STUCK, "never acknowledged: 'A > S > c'");
    CU_ASSERT(consumer_info_has("\"name\":\"message_stuck\""));
    api("STREAM.PURGE.S", "");
    CU_ASSERT(!consumer_info_has("midge_problems") && !consumer_info_has("midge_stuck"));
    clears(0, PROBLEM_CONSUMER_STALLED);
    clears(0, PROBLEM_MESSAGE_STUCK);
    CU_ASSERT_EQUAL(count_lines("Problem consumer_stalled"), 2);
    end();
}

static void many_consumers_are_unread(void)
{
    enum { CONSUMERS = PROBLEM_ITEMS_MAX + 5 };
    char name[16];
    begin(1);
    NEED(create("\"storage\":\"memory\",\"max_consumers\":2000"));
    for (int i = 0; i < CONSUMERS; i++) {
        snprintf(name, sizeof name, "c%d", i);
        NEED(rig_add_durable(&rig, name, 1));
    }
    NEED(rig_publish(&rig, 0, 1, 1, 1, 20));
    warns(0, PROBLEM_CONSUMER_UNREAD, "1005 consumers have messages that no client reads: 'A > S > c0' (");
    CU_ASSERT(strstr(rig.reply, "\"count\":1005,") != NULL);
    CU_ASSERT(rig_expect(&rig, 0, "$SYS.REQ.USER.INFO", "{\"midge_problems\":true}", "consumer_unread"));
    wait_seconds(100);
    api("STREAM.PURGE.S", "");
    clears(0, PROBLEM_CONSUMER_UNREAD);
    CU_ASSERT_EQUAL(count_lines("Problem "), 2);
    end();
}

/* ---- every row ---- */

/* ---- refusals and delays that recur ---- */

/* Repeats an action every four seconds. A single time must raise nothing. */
static void recurs(enum problem p, void (*action)(void), const char *names)
{
    action();
    wait_seconds(problem_table[p].lasts + 20);
    CU_ASSERT_EQUAL(count_lines("Problem %s", problem_table[p].name), 0);
    for (int i = 0; i < 15; i++) {
        action();
        wait_seconds(4);
    }
    warns(0, p, names);
    clears(0, p);
}

static void fail_an_accept(void)
{
    sim_env_fail_accepts(sim_server_env(rig.servers[0]), 1, -EMFILE);
    sim_client_close(sim_client_new(rig.servers[0], true));
}

static void try_to_log_in(void)
{
    struct sim_client *c = sim_client_new(rig.servers[0], false);
    sim_client_send(c, "CONNECT {\"verbose\":false,\"user\":\"b\",\"pass\":\"b\"}\r\nPING\r\n");
    rig_run(&rig, 3 * RIG_SECOND);
    sim_client_close(c);
}

static void exceed_the_connections(void)
{
    struct sim_client *first = sim_client_new(rig.servers[0], false);
    sim_client_send(first, "CONNECT {\"verbose\":false,\"user\":\"b\",\"pass\":\"b\"}\r\n");
    sim_client_sync(first);
    try_to_log_in();
    sim_client_close(first);
}

static void logins_fail(void)
{
    begin(1);
    recurs(PROBLEM_CONNECTIONS_REFUSED, fail_an_accept, "cannot accept connections: Too many open files");
    start_alone(
        "accounts { SYS { users: [{user: s, password: s}] }, A { users: [{user: a, password: a}] } }\n"
        "authorization { auth_callout { account: A, auth_users: [a, s],"
        " issuer: ABJHLOVMPA4CI6R5KLNGOB4GSLNIY7IOUPAJC4YFNDLQVIOBYQGUWVLA } }");
    recurs(PROBLEM_AUTH_CALLOUT_FAILING, try_to_log_in, "logins have timed out");
    start_alone("accounts { SYS { users: [{user: s, password: s}] }, A { users: [{user: a, password: a}] },"
                " B { limits { max_connections: 1 }, users: [{user: b, password: b}] } }");
    recurs(PROBLEM_REQUESTS_REFUSED, exceed_the_connections, "'B' (logins exceed its max_connections)");
    end();
}

static void add_a_second_consumer(void)
{
    CU_ASSERT(
        rig_expect(&rig, 0, "$JS.API.CONSUMER.CREATE.S", "{\"stream_name\":\"S\",\"config\":{}}", "10026"));
}

static void publish_too_much(void)
{
    char body[3001] = {0};
    memset(body, 'x', sizeof body - 1);
    CU_ASSERT(rig_expect(&rig, 0, "s.0", body, "maximum bytes exceeded"));
}

static void limits_refuse_requests(void)
{
    begin(1);
    NEED(create("\"max_consumers\":1,\"max_bytes\":4000,\"discard\":\"new\"") &&
         rig_publish(&rig, 0, 1, 1, 1, 2000));
    add_consumer(EXPLICIT);
    recurs(PROBLEM_REQUESTS_REFUSED, add_a_second_consumer, "'A' (new consumers exceed max_consumers)");
    recurs(PROBLEM_STREAM_REFUSING, publish_too_much, "refuses messages that do not fit: 'A > S'");
    end();
}

/* The stream makes progress all the time, so it is not stuck. */
static void each_fsync_takes_seconds(void)
{
    begin(1);
    NEED(create("\"storage\":\"file\""));
    for (int i = 0; i < 12; i++) {
        sim_server_stall(rig.servers[0], SIM_STALL_JOBS);
        CU_ASSERT_STRING_EQUAL(rig_request(&rig, 0, false, "s.0", "x", 7 * RIG_SECOND), "");
        sim_server_stall(rig.servers[0], SIM_STALL_NONE);
        rig_run(&rig, 100 * RIG_MS);
    }
    warns(0, PROBLEM_STREAM_SLOW, "confirms messages late: 'A > S' (a publish has waited");
    CU_ASSERT_EQUAL(count_lines("Problem stream_stuck"), 0);
    clears(0, PROBLEM_STREAM_SLOW);
    end();
}

static void a_buffer_overflows(void)
{
    begin_with(1, "max_buffered_msgs: 10");
    NEED(create("\"storage\":\"file\""));
    struct sim_client *c = rig_client(&rig, 0, false);
    sim_server_stall(rig.servers[0], SIM_STALL_ALL);
    for (int i = 0; i < 100; i++)
        sim_client_send(c, "PUB s.0 1\r\nx\r\n");
    rig_run(&rig, 7 * RIG_SECOND);
    sim_server_stall(rig.servers[0], SIM_STALL_NONE);
    warns(0, PROBLEM_MESSAGES_DROPPED, "its buffer was full: 'A > S' (messages dropped: ");
    clears(0, PROBLEM_MESSAGES_DROPPED);
    end();
}

static void a_worker_may_not_read_its_job(void)
{
    begin(1);
    rig.accounts =
        "B { jetstream: on, users: [{user: w, password: p, permissions {subscribe {deny: \"s.>\"}}}, "
        "{user: b, password: p}] }";
    rig.more = "ping_interval: \"1h\"";
    restart(0);
    struct sim_conn admin = {}, worker = {};
    sim_conn_open_as(&admin, rig.servers[0], "b", "p");
    sim_conn_open_as(&worker, rig.servers[0], "w", "p");
    json_free(sim_conn_api(&admin, "STREAM.CREATE.S", "{\"name\":\"S\",\"subjects\":[\"s.>\"]}"));
    json_free(
        sim_conn_api(&admin, "CONSUMER.CREATE.S.c", "{\"stream_name\":\"S\",\"config\":{" EXPLICIT "}}"));
    sim_conn_publish(&admin, "s.1", "", "", SLICE_EMPTY);
    (void)sim_conn_send_api(&worker, "CONSUMER.MSG.NEXT.S.c", "1");
    warns(0, PROBLEM_MESSAGE_WITHHELD, "'B > S > c' (message 1");
    json_free(sim_conn_api(&admin, "STREAM.PURGE.S", ""));
    clears(0, PROBLEM_MESSAGE_WITHHELD);
    sim_conn_close(&admin);
    sim_conn_close(&worker);
    end();
}

static void jobs_use_up_their_deliveries(void)
{
    begin(1);
    NEED(create("\"retention\":\"workqueue\"") && rig_publish(&rig, 0, 1, 3, 1, 20));
    add_consumer(EXPLICIT ",\"max_deliver\":1,\"ack_wait\":1000000000");
    start_idle_worker();
    warns(0, PROBLEM_MESSAGES_EXHAUSTED, "'A > S > c' (3, of which the first is message 1)");
    api("STREAM.PURGE.S", "");
    clears(0, PROBLEM_MESSAGES_EXHAUSTED);
    end();
}

static void create_on(unsigned servers, const char *config)
{
    char all[256];
    begin(servers);
    snprintf(all, sizeof all, "\"num_replicas\":%u,%s", servers, config);
    NEED(create(all) && (servers == 1 || rig_lead(&rig, 0)));
}

static void add_led_consumer(const char *config)
{
    add_consumer(config);
    NEED(rig.count == 1 || rig_lead_consumer(&rig, 0, "c"));
}

static void a_limit_removes_jobs(void)
{
    static const char *const streams[] = {"\"retention\":\"workqueue\",\"max_msgs\":4",
                                          "\"retention\":\"interest\",\"max_msgs\":4", "\"max_msgs\":4",
                                          "\"retention\":\"workqueue\",\"max_age\":20000000000"};
    for (unsigned i = 0; i < 2 * sizeof streams / sizeof streams[0]; i++) {
        create_on(i % 2 == 0 ? 1 : 3, streams[i / 2]);
        add_led_consumer(EXPLICIT);
        NEED(rig_publish(&rig, 0, 1, 2, 1, 20) && rig_consume(&rig, "c", 2) &&
             rig_publish(&rig, 0, 3, i / 2 == 3 ? 8 : 12, 1, 20));
        warns(0, PROBLEM_MESSAGES_MISSED, "'A > S > c' (messages removed unfinished: 6)");
        CU_ASSERT(rig_expect(&rig, 0, "$JS.API.CONSUMER.INFO.S.c", "", "\"midge_missed\":6"));
        clears(0, PROBLEM_MESSAGES_MISSED);
        end();
    }
}

static void intended_removals_are_no_problem(void)
{
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        /* A worker that keeps up, a purge and a delete. */
        create_on(servers, "\"retention\":\"workqueue\",\"max_msgs\":4,\"max_age\":30000000000");
        add_led_consumer(EXPLICIT);
        for (unsigned n = 0; n < 12; n += 3)
            NEED(rig_publish(&rig, 0, n + 1, n + 3, 1, 20) && rig_consume(&rig, "c", 3));
        NEED(rig_publish(&rig, 0, 13, 16, 1, 20));
        api("STREAM.MSG.DELETE.S", "{\"seq\":14}");
        api("STREAM.PURGE.S", "");
        wait_seconds(90);
        CU_ASSERT(rig_expect(&rig, 0, "$JS.API.CONSUMER.INFO.S.c", "", "\"config\"") &&
                  !strstr(rig.reply, "midge_missed"));
        /* The replaced values of a bucket whose reader is slow. */
        api("STREAM.CREATE.KV_B",
            "{\"name\":\"KV_B\",\"subjects\":[\"k\"],\"max_msgs_per_subject\":1,\"max_bytes\":99999}");
        api("CONSUMER.CREATE.KV_B.c", "{\"stream_name\":\"KV_B\",\"config\":{" EXPLICIT "}}");
        for (unsigned n = 0; n < 5; n++)
            NEED(rig_await(&rig, 0, "k", "v", "\"seq\"") &&
                 (n > 0 || rig_expect(&rig, 0, "$JS.API.CONSUMER.MSG.NEXT.KV_B.c", "", "$JS.ACK.")));
        /* A consumer of a limits stream that nobody uses counts, and raises no problem. */
        api("STREAM.CREATE.L", "{\"name\":\"L\",\"max_msgs\":1}");
        api("CONSUMER.CREATE.L.c", "{\"stream_name\":\"L\",\"config\":{" EXPLICIT "}}");
        NEED(rig_await(&rig, 0, "L", "v", "\"seq\"") && rig_await(&rig, 0, "L", "v", "\"seq\""));
        wait_seconds(15);
        CU_ASSERT(rig_expect(&rig, 0, "$JS.API.CONSUMER.INFO.L.c", "", "\"midge_missed\":1"));
        CU_ASSERT_EQUAL(count_lines("Problem "), 0);
        end();
    }
}

static void jobs_match_no_consumer(void)
{
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        create_on(servers, "\"retention\":\"workqueue\"");
        add_led_consumer(EXPLICIT ",\"filter_subject\":\"s.1\"");
        NEED(rig_publish(&rig, 0, 1, 6, 2, 20)); /* The oldest job has its consumer. */
        warns(0, PROBLEM_JOBS_UNMATCHED, "'A > S' (3 on \"s.0\")");
        api("CONSUMER.CREATE.S.d",
            "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"d\",\"ack_policy\":\"explicit\","
            "\"filter_subject\":\"s.0\"}}");
        clears(0, PROBLEM_JOBS_UNMATCHED);
        api("CONSUMER.DELETE.S.c", "");
        wait_seconds(80);
        CU_ASSERT(health_has(0, "", "3 on \\\"s.1\\\""));
        end();
    }
}

static void a_client_publishes_without_permission(void)
{
    begin(1);
    start_alone("accounts { SYS { users: [{user: s, password: s}] }, A { users: [{user: a, password: a, "
                "permissions: {publish: \"meters.>\"}}] } }");
    struct sim_client *c = sim_client_new(rig.servers[0], true);
    for (int i = 0; i < 40; i++) {
        sim_client_send(c, "PUB $JS.API.STREAM.LIST 0\r\n\r\n%s", i == 0 ? "PUB once 0\r\n\r\n" : "");
        sim_client_sync(c);
        wait_seconds(1);
    }
    wait_seconds(60);
    CU_ASSERT_EQUAL(count_lines("Problem "), 0);
    for (int i = 0; i < 40; i++) {
        sim_client_send(c, "PUB meter.7 0\r\n\r\n");
        sim_client_sync(c);
        wait_seconds(1);
    }
    warns(0, PROBLEM_PUBLISHES_DENIED, "publishes are dropped for lack of permission");
    clears(0, PROBLEM_PUBLISHES_DENIED);
    end();
}

static void an_account_loses_jetstream(void)
{
    begin(1);
    NEED(create("\"storage\":\"file\""));
    start_alone(
        "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G }\n"
        "accounts { SYS { users: [{user: s, password: s}] }, A { users: [{user: a, password: a}] } }");
    raises(0, PROBLEM_JETSTREAM_DISABLED, "belongs to an account without JetStream: 'A > S'");
    CU_ASSERT(health_has(0, "", "JetStream stream 'A \\u003e S' could not be recovered"));
    NEED(rig_reload(&rig, 0));
    clears(0, PROBLEM_JETSTREAM_DISABLED);
    CU_ASSERT_EQUAL(count_lines("Problem stream_failed"), 0);
    end();
}

/* A row has a case here, or a test with real processes that names it. */
static const struct {
    void (*run)(void);
    const char *file;
} cases[PROBLEMS] = {
    [PROBLEM_NO_QUORUM] = {.run = servers_go_away},
    [PROBLEM_NO_META_LEADER] = {.run = a_volume_is_lost},
    [PROBLEM_SERVER_OFFLINE] = {.run = servers_go_away},
    [PROBLEM_SERVER_SILENT] = {.file = "tests/programs/alerts_test.yml"},
    [PROBLEM_SERVER_UNHEALTHY] = {.file = "tests/programs/alerts_test.yml"},
    [PROBLEM_JETSTREAM_STALLED] = {.run = a_disk_hangs},
    [PROBLEM_MEMBER_UNFIT] = {.run = a_clock_is_wrong},
    [PROBLEM_HUB_UNREACHABLE] = {.run = links_are_down},
    [PROBLEM_LEAF_DROPS_REPLICATION] = {.file = "tests/cases/fabric/test_leaf_sizes.c"},
    [PROBLEM_ROUTE_UNREACHABLE] = {.run = a_cluster_without_jetstream_splits},
    [PROBLEM_GATEWAY_UNREACHABLE] = {.run = links_are_down},
    [PROBLEM_CONNECTIONS_REFUSED] = {.run = logins_fail},
    [PROBLEM_AUTH_CALLOUT_FAILING] = {.run = logins_fail},
    [PROBLEM_REQUESTS_REFUSED] = {.run = logins_fail},
    [PROBLEM_STREAM_REFUSING] = {.run = limits_refuse_requests},
    [PROBLEM_STREAM_SLOW] = {.run = each_fsync_takes_seconds},
    [PROBLEM_MESSAGES_DROPPED] = {.run = a_buffer_overflows},
    [PROBLEM_MESSAGE_WITHHELD] = {.run = a_worker_may_not_read_its_job},
    [PROBLEM_MESSAGES_EXHAUSTED] = {.run = jobs_use_up_their_deliveries},
    [PROBLEM_MESSAGES_MISSED] = {.run = a_limit_removes_jobs},
    [PROBLEM_JOBS_UNMATCHED] = {.run = jobs_match_no_consumer},
    [PROBLEM_PUBLISHES_DENIED] = {.run = a_client_publishes_without_permission},
    [PROBLEM_DEAD_LETTERS_WAITING] = {.file = "tests/programs/alerts_test.yml"},
    [PROBLEM_CONSUMER_BEHIND] = {.file = "tests/programs/alerts_test.yml"},
    [PROBLEM_JETSTREAM_DISABLED] = {.run = an_account_loses_jetstream},
    [PROBLEM_PUBLISHES_REFUSED] = {.run = limits_are_reached},
    [PROBLEM_STORAGE_NEAR_LIMIT] = {.run = limits_are_reached},
    [PROBLEM_MEMORY_NEAR_LIMIT] = {.run = limits_are_reached},
    [PROBLEM_DISK_ALMOST_FULL] = {.run = limits_are_reached},
    [PROBLEM_DISK_FILLING_UP] = {.file = "tests/programs/alerts_test.yml"},
    [PROBLEM_DISK_SLOW] = {.file = "tests/programs/alerts_test.yml"},
    [PROBLEM_CONNECTIONS_NEAR_LIMIT] = {.run = clients_are_many_or_slow},
    [PROBLEM_SLOW_CONSUMERS] = {.run = clients_are_many_or_slow},
    [PROBLEM_RELOAD_FAILED] = {.run = the_configuration_ages},
    [PROBLEM_CERTIFICATE_EXPIRED] = {.run = the_configuration_ages},
    [PROBLEM_CERTIFICATE_EXPIRING] = {.run = the_configuration_ages},
    [PROBLEM_OIDC_ISSUER_FAILING] = {.file = "tests/clients/oidc.mjs"},
    [PROBLEM_DATA_SET_ASIDE] = {.run = data_is_set_aside},
    [PROBLEM_TIER_UNUSABLE] = {.run = the_tier_is_down},
    [PROBLEM_SERIES_OMITTED] = {.file = "tests/programs/alerts_test.yml"},
    [PROBLEM_ACCOUNT_MISSING] = {.run = an_account_is_full_or_missing},
    [PROBLEM_ACCOUNT_WITHDRAWN] = {.file = "tests/clients/monitoring.mjs"},
    [PROBLEM_ACCOUNT_NEAR_LIMIT] = {.run = an_account_is_full_or_missing},
    [PROBLEM_MQTT_FILLING] = {.run = an_absent_session_fills_the_store},
    [PROBLEM_MQTT_DROPPING] = {.run = mqtt_messages_are_dropped_or_refused},
    [PROBLEM_STREAM_OFFLINE] = {.run = servers_go_away},
    [PROBLEM_STREAM_AWAITS_VOLUME] = {.run = a_volume_is_lost},
    [PROBLEM_STREAM_NO_LEADER] = {.run = servers_go_away},
    [PROBLEM_STREAM_FAILED] = {.run = writes_fail},
    [PROBLEM_STREAM_NOT_READY] = {.run = a_stream_cannot_be_opened},
    [PROBLEM_STREAM_STUCK] = {.run = an_fsync_hangs},
    [PROBLEM_MESSAGES_LOST] = {.run = all_replicas_are_damaged},
    [PROBLEM_MQTT_REFUSED] = {.run = mqtt_messages_are_dropped_or_refused},
    [PROBLEM_STREAM_DAMAGED] = {.run = all_replicas_are_damaged},
    [PROBLEM_STREAM_DEGRADED] = {.run = a_follower_catches_up},
    [PROBLEM_TIER_FAILING] = {.run = the_tier_is_down},
    [PROBLEM_COPY_STOPPED] = {.run = a_copy_stops_or_lags},
    [PROBLEM_COPY_LAGGING] = {.run = a_copy_stops_or_lags},
    [PROBLEM_STREAM_FULL] = {.run = a_disk_hangs},
    [PROBLEM_TARGET_IS_API] = {.run = a_stream_republishes_to_the_api},
    [PROBLEM_CONSUMER_OFFLINE] = {.run = servers_go_away},
    [PROBLEM_CONSUMER_NO_LEADER] = {.run = servers_go_away},
    [PROBLEM_CONSUMER_DEGRADED] = {.run = a_follower_cannot_write},
    [PROBLEM_JOBS_OVERDUE] = {.run = a_job_outlasts_max_age},
    [PROBLEM_DEAD_LETTERS_FAILING] = {.run = a_dead_letter_fails_and_stops_its_key},
    [PROBLEM_KEY_STOPPED] = {.run = a_dead_letter_fails_and_stops_its_key},
    [PROBLEM_LOOK_AHEAD_FULL] = {.run = a_key_holds_up_the_others},
    [PROBLEM_CONSUMER_STALLED] = {.run = a_worker_acknowledges_nothing},
    [PROBLEM_MESSAGE_STUCK] = {.run = a_worker_acknowledges_nothing},
    [PROBLEM_CONSUMER_UNREAD] = {.run = many_consumers_are_unread},
};

static bool file_names(const char *path, const char *name)
{
    char line[1024];
    bool found = false;
    FILE *f = fopen(path, "r");
    while (f != NULL && !found && fgets(line, sizeof line, f) != NULL)
        found = strstr(line, name) != NULL;
    if (f != NULL)
        fclose(f);
    return found;
}

/* PROBLEM=NAME in the environment selects one row. */
static void every_row_is_raised_and_cleared(void)
{
    const char *only = getenv("PROBLEM");
    for (int p = 0; p < PROBLEMS; p++) {
        const char *name = problem_table[p].name;
        if (only != NULL && strcmp(only, name) != 0)
            continue;
        if (cases[p].run != NULL && !is_raised[p])
            cases[p].run();
        bool is_tested =
            cases[p].file != NULL ? file_names(cases[p].file, name) : is_raised[p] && is_cleared[p];
        if (!is_tested)
            printf("\n  No case has raised and cleared %s.\n", name);
        CU_ASSERT(is_tested);
    }
}

static void a_single_server_reports_a_consumer_that_it_cannot_recover(void)
{
    begin(1);
    NEED(create("\"storage\":\"file\""));
    add_consumer(EXPLICIT);
    rig_stop(&rig, 0);
    sim_disk_fail(sim_server_disk(rig.servers[0]),
                  (struct sim_disk_rule){
                      .ops = SIM_OP(SIM_OPEN), .path = RIG_STREAM_DIR "/obs/c/meta.inf", .error = -EIO});
    rig_start(&rig, 0);
    warns(0, PROBLEM_CONSUMER_OFFLINE, "1 consumer is offline: 'A > S > c' (it could not be recovered)");
    sim_disk_heal(sim_server_disk(rig.servers[0]));
    add_consumer(EXPLICIT);
    clears(0, PROBLEM_CONSUMER_OFFLINE);
    end();
}

/* ---- healthy use ---- */

static void long_jobs_and_abandoned_consumers_are_no_problem(void)
{
    begin(1);
    rig.more = "mqtt { listen: \"10.0.0.1:1883\" }";
    for (int run = 0; run < 2; run++) { /* The first leaves its consumer of retained messages behind. */
        restart(0);
        sim_client_put(mqtt_client('d'), SLICE_LIT("\x33\6\0\1t\0\1x"));
        wait_seconds(2);
    }
    NEED(create("\"storage\":\"file\"") && rig_publish(&rig, 0, 1, 5, 1, 20));
    api("CONSUMER.CREATE.S", "{\"stream_name\":\"S\",\"config\":{\"inactive_threshold\":3600000000000}}");
    add_consumer(EXPLICIT ",\"ack_wait\":600000000000,\"max_ack_pending\":1");
    NEED(rig_expect(&rig, 0, "$JS.API.CONSUMER.MSG.NEXT.S.c", "", "message-1-"));
    wait_seconds(590);
    CU_ASSERT_EQUAL(count_lines("Problem "), 0);
    warns(0, PROBLEM_CONSUMER_UNREAD, "1 consumer has messages that no client reads: 'A > S > c'");
    end();
}

static void report_progress_for_two_minutes(void)
{
    for (int i = 0; i < 12; i++) {
        NEED(rig_expect(&rig, 0, "$JS.ACK.S.c.1.1.1.1.1", "+WPI", ""));
        wait_seconds(10);
    }
}

static void progress_on_a_finished_job_is_no_use(void)
{
    begin(1);
    NEED(create("\"storage\":\"file\"") && rig_publish(&rig, 0, 1, 2, 1, 20));
    add_consumer(EXPLICIT);
    NEED(rig_expect(&rig, 0, "$JS.API.CONSUMER.MSG.NEXT.S.c", "", "message-1-"));
    report_progress_for_two_minutes();
    CU_ASSERT_EQUAL(count_lines("Problem "), 0);
    NEED(rig_expect(&rig, 0, "$JS.ACK.S.c.1.1.1.1.1", "+TERM", ""));
    report_progress_for_two_minutes();
    CU_ASSERT(consumer_info_has("consumer_unread"));
    end();
}

static void a_rolling_restart_is_only_about_the_server_that_is_away(void)
{
    begin(3);
    NEED(create("\"num_replicas\":3,\"retention\":\"workqueue\""));
    api("STREAM.CREATE.ALL", "{\"name\":\"ALL\",\"num_replicas\":3,\"sources\":[{\"name\":\"S\"}]}");
    api("CONSUMER.CREATE.ALL.c",
        "{\"stream_name\":\"ALL\",\"config\":{" EXPLICIT ",\"filter_subject\":\"none\"}}");
    for (unsigned i = 0; i < 3; i++) {
        rig_stop(&rig, i);
        NEED(rig_await(&rig, (i + 1) % 3, "s.0", "x", "\"seq\""));
        wait_seconds(i == 0 ? 1 : 90);
        rig_start(&rig, i);
        NEED(rig_await_monitor(&rig, i, "HEALTHZ", PASSES));
    }
    wait_seconds(180);
    CU_ASSERT_EQUAL(count_lines("Problem server_offline: "), 4);
    CU_ASSERT_EQUAL(count_lines("Problem "), count_lines("Problem server_offline"));
    CU_ASSERT_EQUAL(count_lines("Healthcheck failed"), 0);
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT(health_has(i, "", PASSES "}"));
    end();
}

/* The server exits while its consumers are moving away. */
static void ephemeral_consumers_of_an_absent_server_are_no_problem(void)
{
    begin(3);
    NEED(create("\"num_replicas\":3"));
    for (unsigned i = 0; i < 12; i++)
        api("CONSUMER.CREATE.S", "{\"stream_name\":\"S\",\"config\":{\"mem_storage\":true,\"num_replicas\":1,"
                                 "\"inactive_threshold\":900000000000}}");
    server_end(sim_server_core(rig.servers[2]));
    rig_run(&rig, 10 * RIG_MS);
    sim_server_end(rig.servers[2], SIM_END_STOP);
    wait_seconds(90);
    CU_ASSERT_EQUAL(count_lines("Problem "), count_lines("Problem server_offline"));
    CU_ASSERT(health_has(0, "", PASSES) && health_has(1, "", PASSES));
    CU_ASSERT(count_lines("Error trying to connect to route") < 60);
    rig_start(&rig, 2);
    end();
}

static void a_second_attempt_with_progress_is_no_problem(void)
{
    begin(1);
    NEED(create("\"storage\":\"file\"") && rig_publish(&rig, 0, 1, 2, 1, 20));
    add_consumer(EXPLICIT ",\"max_ack_pending\":1,\"ack_wait\":10000000000");
    for (unsigned attempt = 0; attempt < 2; attempt++) {
        wait_seconds(11);
        NEED(rig_expect(&rig, 0, "$JS.API.CONSUMER.MSG.NEXT.S.c", "", "message-1-"));
    }
    for (unsigned i = 0; i < 18; i++) {
        wait_seconds(3);
        NEED(rig_expect(&rig, 0, "$JS.ACK.S.c.2.1.2.1.1", "+WPI", "MSG"));
    }
    CU_ASSERT_EQUAL(count_lines("Problem "), 0);
    end();
}

static void the_paused_consumer_of_a_source_is_explained(void)
{
    char name[64];
    begin(1);
    NEED(create("\"retention\":\"interest\""));
    api("STREAM.CREATE.ALL", "{\"name\":\"ALL\",\"sources\":[{\"name\":\"S\"}]}");
    NEED(rig_await(&rig, 0, "$JS.API.CONSUMER.NAMES.S", "", "JS_SRC_"));
    NEED(sscanf(strstr(rig.reply, "JS_SRC_"), "%63[^\"]", name) == 1);
    NEED(rig_expect(&rig, 0, text_of("$JS.API.CONSUMER.PAUSE.S.%s", name),
                    "{\"pause_until\":\"2100-01-01T00:00:00Z\"}", "\"paused\":true"));
    NEED(rig_publish(&rig, 0, 1, 2, 1, 20));
    warns(0, PROBLEM_CONSUMER_UNREAD, "2 messages wait for a mirror or source");
    end();
}

static void the_only_replica_loses_messages(void)
{
    begin(1);
    NEED(create("\"num_replicas\":1") && rig_publish(&rig, 0, 1, 10, 1, 100));
    rig_stop(&rig, 0);
    for (uint64_t at = 640; at < 660; at++)
        NEED(sim_disk_flip(sim_server_disk(rig.servers[0]), RIG_STREAM_DIR "/msgs/1.blk", at, 0xff) == 0);
    rig_start(&rig, 0);
    NEED(rig_await(&rig, 0, "$JS.API.STREAM.MSG.GET.S", "{\"seq\":5}", "error"));
    warns(0, PROBLEM_MESSAGES_LOST, "'A > S' (between the sequences 5 and 5)");
    end();
}

static void a_long_backoff_is_no_problem(void)
{
    begin(1);
    rig.more = "ping_interval: \"3h\"";
    restart(0);
    NEED(create("\"storage\":\"file\"") && rig_publish(&rig, 0, 1, 1, 1, 20));
    add_consumer(EXPLICIT ",\"max_deliver\":5,\"backoff\":[1000000000,7200000000000]");
    start_idle_worker();
    rig_run(&rig, 3600 * RIG_SECOND);
    CU_ASSERT(consumer_info_has("\"num_redelivered\":1"));
    CU_ASSERT_EQUAL(count_lines("Problem "), 0);
    end();
}

/* Each scan finds another consumer of that name, which is just electing its first leader. */
static void a_consumer_that_is_created_again_and_again_is_no_problem(void)
{
    begin(3);
    NEED(create("\"num_replicas\":3"));
    for (int i = 0; i < 400; i++) {
        const char *body = "{\"stream_name\":\"S\",\"config\":{" EXPLICIT "}}";
        sim_client_send(rig_client(&rig, 0, false),
                        "PUB $JS.API.CONSUMER.DELETE.S.c _A.x 0\r\n\r\nPUB $JS.API.CONSUMER.CREATE.S.c _A.x "
                        "%zu\r\n%s\r\n",
                        strlen(body), body);
        rig_run(&rig, RIG_SECOND / 200);
        CU_ASSERT(health_has(1, "", "status"));
        rig_run(&rig, RIG_SECOND / 4);
    }
    wait_seconds(60);
    CU_ASSERT_EQUAL(count_lines("Problem consumer_"), 0);
    end();
}

/* The member that has kept its power has messages that the new leader lacks, and fetches the stream again. */
/* Returns whether the former leader has set data aside. */
static bool cut_power_after_early_acks(uint64_t seed)
{
    begin_seeded(seed, 3, "replica_ack: written");
    NEED(create("\"num_replicas\":3") && rig_lead(&rig, 0) && rig_publish(&rig, 0, 1, 5, 1, 20));
    wait_seconds(2);
    for (unsigned i = 1; i < 3; i++)
        sim_server_stall(rig.servers[i], SIM_STALL_JOBS);
    NEED(rig_publish(&rig, 0, 6, 10, 1, 20));
    rig_isolate(&rig, 0, true);
    for (unsigned i = 1; i < 3; i++)
        sim_server_end(rig.servers[i], SIM_END_POWER);
    wait_seconds(1);
    for (unsigned i = 1; i < 3; i++)
        rig_start(&rig, i);
    NEED(rig_await(&rig, 1, "s.0", "x", "\"seq\""));
    rig_isolate(&rig, 0, false);
    for (int i = 0; i < 4000; i++) {
        CU_ASSERT(health_has(0, "", "status"));
        rig_run(&rig, RIG_SECOND / 200);
    }
    const bool has_set_aside = count_lines(" 1 Problem data_set_aside") > 0;
    CU_ASSERT(health_has(0, "", PASSES));
    CU_ASSERT_EQUAL(count_lines("Problem stream_failed"), 0);
    end();
    return has_set_aside;
}

/* With some seeds the power cut spares the entries that were not synced. */
static void a_power_cut_after_early_acks_fails_no_stream(void)
{
    uint64_t seed = 1;
    while (seed <= 12 && !cut_power_after_early_acks(seed))
        seed++;
    CU_ASSERT(seed <= 12);
}

/* With the default ping interval, the routes stay open for about 100 seconds. */
static void a_majority_that_falls_silent_is_a_lost_quorum(void)
{
    for (unsigned n = 0; n < 6; n++) {
        begin_wiped();
        for (unsigned i = 0; i < 3; i++)
            start_member(i, ROUTE(1) ROUTE(2) ROUTE(3), "jetstream { store_dir: \"/data\" }");
        wait_seconds(15);
        NEED(rig_lead_meta(&rig, n % 2));
        wait_seconds(60 + 2 * (int)n);
        for (unsigned i = 1; i < 3; i++)
            sim_server_stall(rig.servers[i], SIM_STALL_PROCESS);
        CU_ASSERT(await_line(0, PROBLEM_NO_QUORUM, ": ", 50));
        CU_ASSERT_EQUAL(count_lines(" 1 Problem no_meta_leader"), 0);
        CU_ASSERT(await_line(0, PROBLEM_SERVER_OFFLINE, ": ", 20) && count_lines("check its routes") > 0);
        for (unsigned i = 1; i < 3; i++)
            sim_server_stall(rig.servers[i], SIM_STALL_NONE);
        end();
    }
}

/* The new meta leader has never had a reply from the member. */
static void a_member_that_hung_before_an_election_is_offline(void)
{
    begin_wiped();
    for (unsigned i = 0; i < 3; i++)
        start_member(i, ROUTE(1) ROUTE(2) ROUTE(3), "jetstream { store_dir: \"/data\" }");
    wait_seconds(15);
    NEED(rig_lead_meta(&rig, 0));
    rig_kill(&rig, 1);
    start_member(1, ROUTE(1) ROUTE(2) ROUTE(3), "jetstream { store_dir: \"/data\" }");
    wait_seconds(5);
    sim_server_stall(rig.servers[2], SIM_STALL_ALL);
    NEED(rig_lead_meta(&rig, 1));
    CU_ASSERT(await_line(1, PROBLEM_SERVER_OFFLINE, ": Server s3 is offline: it is connected", 40));
    sim_server_stall(rig.servers[2], SIM_STALL_NONE);
    end();
}

static void a_consumer_on_a_member_without_room_is_offline(void)
{
    begin(3);
    NEED(create("\"num_replicas\":3") && rig_publish(&rig, 0, 1, 1, 1, 20));
    add_consumer(EXPLICIT ",\"num_replicas\":1");
    NEED(rig_await(&rig, 0, "$JS.API.CONSUMER.INFO.S.c", "", "\"leader\":\"s"));
    unsigned full = (unsigned)(strstr(rig.reply, "\"leader\":\"s")[11] - '1'), other = (full + 1) % 3;
    NEED(rig_lead(&rig, other));
    struct sim_disk *disk = sim_server_disk(rig.servers[full]);
    sim_disk_fail(disk, (struct sim_disk_rule){.ops = SIM_OP(SIM_WRITE), .error = -ENOSPC});
    sim_disk_limit(disk, sim_disk_used(disk), 0);
    for (unsigned i = 2; i <= 30; i++) {
        NEED(rig_publish(&rig, other, i, i, 1, 20000));
        wait_seconds(5);
    }
    raises(full, PROBLEM_CONSUMER_OFFLINE,
           "'A > S > c' (its server's replica of the stream gets no messages");
    CU_ASSERT_EQUAL(count_lines("Problem consumer_unread"), 0);
    sim_disk_heal(disk);
    sim_disk_limit(disk, 0, 0);
    clears(full, PROBLEM_CONSUMER_OFFLINE);
    end();
}

static void bounded_streams_are_no_problem(void)
{
    begin(1);
    start_alone(
        "jetstream { store_dir: \"/data\", max_mem: 1000000, max_file: 1000000 }\n"
        "accounts { SYS { users: [{user: s, password: s}] },"
        " A { jetstream { max_file: 1000000, max_mem: 1000000 }, users: [{user: a, password: a}] } }");
    NEED(create("\"max_bytes\":910000"));
    api("STREAM.CREATE.M", "{\"name\":\"M\",\"storage\":\"memory\",\"max_bytes\":980000}");
    api("STREAM.CREATE.FREE", "{\"name\":\"FREE\"}");
    fill("s.0", 120);
    fill("M", 120);
    fill("FREE", 1);
    wait_seconds(30);
    CU_ASSERT_EQUAL(count_lines("Problem "), 0);
    fill("FREE", 8); /* A stream without a bound takes the rest. */
    warns(0, PROBLEM_STORAGE_NEAR_LIMIT, "limit for file storage");
    warns(0, PROBLEM_ACCOUNT_NEAR_LIMIT, "of its file storage");
    end();
}

static void a_problem_is_silenced_for_one_stream_or_consumer(void)
{
    begin(1);
    NEED(create("\"max_msgs\":1,\"discard\":\"new\",\"metadata\":{\"midge.silence\":\"stream_full\"}"));
    NEED(rig_publish(&rig, 0, 1, 1, 1, 20));
    add_consumer("\"durable_name\":\"c\",\"ack_policy\":\"all\",\"metadata\":{\"midge.silence\":\"message_"
                 "stuck, consumer_unread\"}");
    wait_seconds(120);
    CU_ASSERT_EQUAL(count_lines("Problem "), 0);
    api("CONSUMER.CREATE.S.d", "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"d\"}}");
    warns(0, PROBLEM_CONSUMER_UNREAD, "1 consumer has messages that no client reads: 'A > S > d'");
    update("\"max_msgs\":1,\"discard\":\"new\",\"metadata\":{\"midge.silence\":\"consumer_unread\"}");
    clears(0, PROBLEM_CONSUMER_UNREAD);
    warns(0, PROBLEM_STREAM_FULL, "'A > S'");
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.CREATE.T",
                         "{\"name\":\"T\",\"metadata\":{\"midge.silence\":\"stream_failed\"}}",
                         "can be silenced"));
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.CONSUMER.CREATE.S",
                         "{\"stream_name\":\"S\",\"config\":{\"metadata\":{\"midge.silence\":\"unread\"}}}",
                         "can be silenced"));
    end();
}

static void an_offline_server_keeps_its_name_across_restarts(void)
{
    begin(3);
    rig_stop(&rig, 2);
    restart(0);
    restart(1);
    warns(0, PROBLEM_SERVER_OFFLINE, "Server s3 is offline.");
    CU_ASSERT_EQUAL(count_lines("Server peer "), 0);
    rig_start(&rig, 2);
    end();
}

static void a_full_disk_is_one_problem_until_it_has_room(void)
{
    begin(3);
    NEED(create("\"num_replicas\":3") && rig_lead(&rig, 0));
    struct sim_disk *disk = sim_server_disk(rig.servers[2]);
    sim_disk_fail(disk, (struct sim_disk_rule){.ops = SIM_OP(SIM_WRITE), .error = -ENOSPC});
    sim_disk_limit(disk, sim_disk_used(disk), 0);
    for (unsigned i = 1; i <= 30; i++) {
        NEED(rig_publish(&rig, 0, i, i, 1, 20000));
        wait_seconds(5);
    }
    raises(2, PROBLEM_STREAM_FAILED, "If the disk is full, free space");
    CU_ASSERT_EQUAL(count_lines(" 3 Problem stream_failed"), 1);
    sim_disk_heal(disk);
    sim_disk_limit(disk, 0, 0);
    clears(2, PROBLEM_STREAM_FAILED);
    end();
}

/* A user sees only the problems of its account. */
static bool user_sees(char user, const char *text)
{
    struct sim_client *c = sim_client_new(rig.servers[0], false);
    sim_client_send(c,
                    "CONNECT {\"verbose\":false,\"user\":\"%c\",\"pass\":\"%c\"}\r\nSUB _A.1 1\r\n"
                    "PUB %s _A.1 23\r\n{\"midge_problems\":true}\r\n",
                    user, user, "$SYS.REQ.USER.INFO");
    const char *reply = sim_client_sync(c);
    CU_ASSERT(strstr(reply, "\"data\"") != NULL);
    return strstr(reply, text) != NULL;
}

static void other_accounts_stay_hidden(void)
{
    begin(1);
    start_alone("jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G }\n"
                "accounts { SYS { users: [{user: s, password: s}] }, B { users: [{user: b, password: b}] },"
                " A { jetstream: enabled, users: [{user: a, password: a}, {user: r, password: r, "
                "permissions: {publish: \"$SYS.>\"}}] } }");
    NEED(create("\"max_msgs\":1,\"discard\":\"new\"") && rig_publish(&rig, 0, 1, 1, 1, 20));
    server_reload_failed(sim_server_core(rig.servers[0]));
    wait_seconds(11);
    for (const char *user = "sabr"; *user != '\0'; user++) {
        CU_ASSERT_EQUAL(user_sees(*user, "stream_full"), *user == 's' || *user == 'a');
        CU_ASSERT_EQUAL(user_sees(*user, "reload_failed"), *user == 's');
    }
    end();
}

static void users_see_the_outages_of_their_account_without_the_causes(void)
{
    begin(1);
    start_alone("jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G }\n"
                "leafnodes { remotes: [{url: \"nats://10.0.0.9:7422\", account: B}] }\n"
                "accounts { SYS { users: [{user: s, password: s}] }, B { users: [{user: b, password: b}] },"
                " A { jetstream: enabled, users: [{user: a, password: a}] } }");
    NEED(create("\"storage\":\"file\""));
    NEED(disk_rename(sim_disk_base(sim_server_disk(rig.servers[0])), "/data", "/gone") == 0);
    wait_seconds(60);
    CU_ASSERT(user_sees('s', "member_unfit") && user_sees('a', "member_unfit") &&
              !user_sees('b', "member_unfit"));
    CU_ASSERT(user_sees('b', "hub_unreachable") && !user_sees('a', "hub_unreachable"));
    CU_ASSERT(user_sees('s', "10.0.0.9") && !user_sees('b', "10.0.0.9"));
    CU_ASSERT(user_sees('s', "store directory") && !user_sees('a', "store directory"));
    end();
}

static void a_stream_with_two_stopped_sources_counts_once(void)
{
    begin(1);
    api("STREAM.CREATE.M", "{\"name\":\"M\",\"sources\":[{\"name\":\"X\"},{\"name\":\"Y\"}]}");
    wait_seconds(60);
    CU_ASSERT(count_lines("Problem copy_stopped: 1 stream has") > 0 && count_lines("2 streams") == 0);
    CU_ASSERT(health_has(0, "", "\"count\":1,") && health_has(0, "", "copied from X") &&
              health_has(0, "", "copied from Y"));
    end();
}

static const struct unit_test tests[] = {
    UNIT_TEST(users_see_the_outages_of_their_account_without_the_causes),
    UNIT_TEST(a_stream_with_two_stopped_sources_counts_once),
    UNIT_TEST(every_row_is_raised_and_cleared),
    UNIT_TEST(a_single_server_reports_a_consumer_that_it_cannot_recover),
    UNIT_TEST(long_jobs_and_abandoned_consumers_are_no_problem),
    UNIT_TEST(progress_on_a_finished_job_is_no_use),
    UNIT_TEST(a_rolling_restart_is_only_about_the_server_that_is_away),
    UNIT_TEST(ephemeral_consumers_of_an_absent_server_are_no_problem),
    UNIT_TEST(a_second_attempt_with_progress_is_no_problem),
    UNIT_TEST(the_paused_consumer_of_a_source_is_explained),
    UNIT_TEST(the_only_replica_loses_messages),
    UNIT_TEST(a_long_backoff_is_no_problem),
    UNIT_LONG_TEST(a_consumer_that_is_created_again_and_again_is_no_problem),
    UNIT_TEST(a_power_cut_after_early_acks_fails_no_stream),
    UNIT_TEST(a_majority_that_falls_silent_is_a_lost_quorum),
    UNIT_TEST(a_member_that_hung_before_an_election_is_offline),
    UNIT_TEST(a_consumer_on_a_member_without_room_is_offline),
    UNIT_TEST(bounded_streams_are_no_problem),
    UNIT_TEST(intended_removals_are_no_problem),
    UNIT_TEST(a_problem_is_silenced_for_one_stream_or_consumer),
    UNIT_TEST(an_offline_server_keeps_its_name_across_restarts),
    UNIT_TEST(a_full_disk_is_one_problem_until_it_has_room),
    UNIT_TEST(other_accounts_stay_hidden),
};
UNIT_MAIN("problems", tests)
