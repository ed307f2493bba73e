/* `replica_ack`: which requests get their reply while the fsyncs of all servers hang. */
#include "sim/cluster_rig.h"
#include "sim/json_edit.h"
#include "sim/rig_consumers.h"
#include "sim/sim_disk.h"
#include "unit.h"

#define WRITTEN      "replica_ack: written"
#define SHOWN        "\"midge_replica_ack\":\"written\""
#define R3           "\"num_replicas\":3"
#define WITH(mode)   R3 ",\"metadata\":{\"midge.replica_ack\":\"" mode "\"}"
#define UPDATE(more) "{\"name\":\"S\",\"subjects\":[\"s.>\"]," more "}"

static struct cluster_rig rig;

static void hang(enum sim_stall how)
{
    for (unsigned i = 0; i < rig.count; i++) {
        if (sim_server_core(rig.servers[i]) != NULL)
            sim_server_stall(rig.servers[i], how);
    }
}

static bool replies(const char *subject, const char *body)
{
    const char *reply = rig_request(&rig, 0, false, subject, body, 40 * RIG_MS);
    CU_ASSERT(strstr(reply, "\"error\"") == NULL && strstr(reply, "NATS/1.0 503") == NULL);
    return reply[0] != '\0';
}

static bool replies_without_fsync(const char *subject, const char *body)
{
    rig_run(&rig, RIG_SECOND);
    hang(SIM_STALL_JOBS);
    bool replied = replies(subject, body);
    hang(SIM_STALL_NONE);
    rig_run(&rig, RIG_SECOND);
    return replied;
}

static bool shows_written(const char *subject)
{
    CU_ASSERT(rig_await(&rig, 0, subject, "", "\"leader\""));
    return strstr(rig.reply, SHOWN) != NULL;
}

static void open_with_stream(const char *keys, const char *config)
{
    rig_open(&rig, 1, 3, keys);
    CU_ASSERT_FATAL(rig_create(&rig, 0, config) && rig_publish(&rig, 0, 1, 5, 1, 20));
}

static void expect_mode(bool written)
{
    CU_ASSERT_EQUAL(replies_without_fsync("s.0", "x"), written);
    CU_ASSERT_EQUAL(shows_written("$JS.API.STREAM.INFO.S"), written);
}

static void update(const char *config)
{
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.STREAM.UPDATE.S", config, "\"config\""));
}

static void reload_all(const char *keys)
{
    rig.jetstream = keys;
    for (unsigned i = 0; i < rig.count; i++)
        CU_ASSERT(rig_reload(&rig, i));
    CU_ASSERT(rig_expect(&rig, 0, "s.0", "x", "\"seq\""));
}

static void test_the_stream_outranks_the_server(void)
{
    open_with_stream("", R3);
    expect_mode(false);
    update(UPDATE(WITH("written")));
    expect_mode(true);
    update(UPDATE(WITH("")));
    expect_mode(false);
    reload_all(WRITTEN);
    expect_mode(true);
    update(UPDATE(WITH("synced")));
    expect_mode(false);
    update(UPDATE(WITH("writen")));
    expect_mode(false);
    update(UPDATE(WITH("")));
    reload_all("replica_ack: synced");
    expect_mode(false);
    CU_ASSERT_FALSE(sim_config_is_good("jetstream { replica_ack: sometimes }"));
    rig_close(&rig);
}

static void test_a_misspelt_key_cannot_weaken_a_stream(void)
{
    static const char *const keys[] = {"midge.replica-ack", "Midge.ReplicaAck", "midge.replcia_ack",
                                       "mdige.replica_ack", "replica_ack"};
    open_with_stream(WRITTEN, R3 ",\"metadata\":{\"state\":\"synced\"}");
    expect_mode(true);
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        update(text_of(UPDATE(R3 ",\"metadata\":{\"midge.pin\":\"true\",\"%s\":\"synced\"}"), keys[i]));
        expect_mode(false);
    }
    rig_close(&rig);
}

static void test_every_member_must_agree_and_be_there(void)
{
    open_with_stream(WRITTEN, R3);
    CU_ASSERT(rig_lead(&rig, 0));
    rig.jetstream = "";
    CU_ASSERT(rig_reload(&rig, 2) && rig_expect(&rig, 0, "s.0", "x", "\"seq\""));
    CU_ASSERT_FALSE(replies_without_fsync("s.0", "x"));
    reload_all(WRITTEN);
    CU_ASSERT(replies_without_fsync("s.0", "x"));
    rig_kill(&rig, 2);
    CU_ASSERT_FALSE(replies_without_fsync("s.0", "x"));
    CU_ASSERT(rig_expect(&rig, 0, "s.0", "x", "\"seq\""));
    rig_close(&rig);
}

static void test_a_member_whose_fsyncs_lag_ends_the_early_acks(void)
{
    open_with_stream(WRITTEN, R3);
    CU_ASSERT(rig_lead(&rig, 0));
    for (unsigned slow = 0; slow < 3; slow++) {
        rig_run(&rig, RIG_SECOND);
        sim_server_stall(rig.servers[slow], SIM_STALL_JOBS);
        CU_ASSERT(replies("s.0", "x"));
        rig_run(&rig, 110 * RIG_MS);
        hang(SIM_STALL_JOBS);
        CU_ASSERT_FALSE(replies("s.0", "x"));
        hang(SIM_STALL_NONE);
        CU_ASSERT_FALSE(replies_without_fsync("s.0", "x")); /* Its last fsync was slow. */
        CU_ASSERT(replies_without_fsync("s.0", "x"));
    }
    rig_close(&rig);
}

static void test_a_purge_and_an_erase_wait_for_the_fsync(void)
{
    open_with_stream(WRITTEN, R3);
    CU_ASSERT(replies_without_fsync("$JS.API.STREAM.MSG.DELETE.S", "{\"seq\":1,\"no_erase\":true}"));
    CU_ASSERT_FALSE(replies_without_fsync("$JS.API.STREAM.MSG.DELETE.S", "{\"seq\":2}"));
    hang(SIM_STALL_JOBS);
    CU_ASSERT_FALSE(replies("$JS.API.STREAM.PURGE.S", ""));
    CU_ASSERT_FALSE(replies("s.0", "x"));
    hang(SIM_STALL_NONE);
    CU_ASSERT(replies_without_fsync("s.0", "x"));
    rig_close(&rig);
}

/* Returns whether the consumer confirms the ack of its next message without an fsync. */
static bool confirms_without_fsync(const char *next)
{
    char ack[256] = "";
    CU_ASSERT(rig_await(&rig, 0, next, "1", "$JS.ACK."));
    const char *at = strstr(rig.reply, "$JS.ACK.");
    CU_ASSERT_FATAL(at != NULL && sscanf(at, "%255s", ack) == 1);
    return replies_without_fsync(ack, "+ACK");
}

static void test_consumers_follow_their_stream_unless_they_have_dead_letters(void)
{
    open_with_stream("", WITH("written"));
    CU_ASSERT(rig_add_durable(&rig, "plain", 3));
    CU_ASSERT(
        rig_await(&rig, 0, "$JS.API.CONSUMER.CREATE.S.dead",
                  "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"dead\",\"ack_policy\":\"explicit\","
                  "\"max_deliver\":3,\"metadata\":{\"midge.dead_letter\":\"dead.letters\"}}}",
                  "\"config\""));
    CU_ASSERT(confirms_without_fsync("$JS.API.CONSUMER.MSG.NEXT.S.plain"));
    CU_ASSERT(shows_written("$JS.API.CONSUMER.INFO.S.plain"));
    CU_ASSERT_FALSE(confirms_without_fsync("$JS.API.CONSUMER.MSG.NEXT.S.dead"));
    CU_ASSERT_FALSE(shows_written("$JS.API.CONSUMER.INFO.S.dead"));
    CU_ASSERT_FALSE(replies_without_fsync("$JS.API.CONSUMER.RESET.S.plain", "{\"seq\":1}"));
    update(UPDATE(WITH("")));
    CU_ASSERT_FALSE(confirms_without_fsync("$JS.API.CONSUMER.MSG.NEXT.S.plain"));
    rig_close(&rig);
}

static void test_other_kinds_of_stream_stay_synced(void)
{
    open_with_stream(WRITTEN, R3 ",\"sources\":[{\"name\":\"O\"}]");
    expect_mode(false);
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.STREAM.CREATE.M",
                        "{\"name\":\"M\"," R3 ",\"mirror\":{\"name\":\"S\"}}", "\"config\""));
    CU_ASSERT_FALSE(shows_written("$JS.API.STREAM.INFO.M"));
    CU_ASSERT(
        rig_await(&rig, 0, "$JS.API.STREAM.CREATE.$MQTT_x", "{\"name\":\"$MQTT_x\"," R3 "}", "\"config\""));
    CU_ASSERT_FALSE(shows_written("$JS.API.STREAM.INFO.$MQTT_x"));
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.STREAM.CREATE.one", "{\"name\":\"one\"}", "\"config\""));
    CU_ASSERT_FALSE(replies_without_fsync("one", "x"));
    CU_ASSERT_FALSE(replies_without_fsync("$JS.API.STREAM.CREATE.two", "{\"name\":\"two\"}"));
    rig_close(&rig);
}

static uint64_t syncs_of(unsigned server)
{
    return sim_disk_counts(sim_server_disk(rig.servers[server]))->calls[SIM_SYNC];
}

static struct sim_client *client;

/* Returns as soon as the reply has come, which rig_request does not. */
static void request(const char *subject)
{
    sim_client_send(client, "PUB %s _R 0\r\n\r\n", subject);
    CU_ASSERT(strstr(sim_client_expect(client, "}\r\n"), "error") == NULL);
}

static void open_with_client(const char *keys)
{
    open_with_stream(keys, R3);
    CU_ASSERT(rig_lead(&rig, 0));
    client = rig_client(&rig, 0, false);
    sim_client_send(client, "SUB _R 9\r\n");
}

static void publish_one_by_one(int count)
{
    for (int i = 0; i < count; i++)
        request("s.0");
}

static int64_t now(void)
{
    return sched_now(sim_server_sched(rig.servers[0]));
}

static void test_fsyncs_that_nothing_waits_for_share_a_timer(void)
{
    open_with_client(WRITTEN);
    publish_one_by_one(20);
    const uint64_t before[] = {syncs_of(0), syncs_of(1), syncs_of(2)};
    int64_t began = now();
    publish_one_by_one(300);
    uint64_t periods = (uint64_t)((now() - began) / (10 * RIG_MS));
    CU_ASSERT(periods < 100);
    for (unsigned i = 0; i < 3; i++) {
        uint64_t syncs = syncs_of(i) - before[i];
        CU_ASSERT(syncs >= periods / 2 && syncs <= periods + periods / 2);
    }
    rig_run(&rig, 25 * RIG_MS); /* The timer also covers the last publish. */
    for (unsigned i = 0; i < 3; i++)
        sim_server_cut_off(rig.servers[i], SIM_END_POWER);
    for (unsigned i = 0; i < 3; i++) {
        sim_server_end(rig.servers[i], SIM_END_POWER);
        rig.clients[i][0] = rig.clients[i][1] = NULL;
    }
    for (unsigned i = 0; i < 3; i++)
        rig_start(&rig, i);
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.STREAM.INFO.S", "", "\"messages\":325"));
    rig_close(&rig);
}

/* Returns the mean virtual time to the reply, if each request follows `publishes` plain ones. */
static int64_t mean_time_of(const char *subject, int publishes)
{
    enum { ROUNDS = 30 };
    int64_t total = 0;
    for (int i = 0; i < ROUNDS; i++) {
        publish_one_by_one(publishes);
        rig_run(&rig, 21 * RIG_MS);
        int64_t began = now();
        request(subject);
        total += now() - began;
    }
    return total / ROUNDS;
}

static void test_what_waits_for_an_fsync_does_not_wait_for_the_timer(void)
{
    int64_t purge[2], without_member[2];
    for (int written = 0; written < 2; written++) {
        open_with_client(written ? WRITTEN : "");
        purge[written] = mean_time_of("$JS.API.STREAM.PURGE.S", 5);
        publish_one_by_one(5);
        rig_kill(&rig, 2);
        without_member[written] = mean_time_of("s.0", 1);
        rig_close(&rig);
    }
    CU_ASSERT(purge[1] < purge[0] + 2 * RIG_MS);
    CU_ASSERT(without_member[1] < without_member[0] + 2 * RIG_MS);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_fsyncs_that_nothing_waits_for_share_a_timer),
    UNIT_TEST(test_what_waits_for_an_fsync_does_not_wait_for_the_timer),
    UNIT_TEST(test_the_stream_outranks_the_server),
    UNIT_TEST(test_a_misspelt_key_cannot_weaken_a_stream),
    UNIT_TEST(test_every_member_must_agree_and_be_there),
    UNIT_TEST(test_a_member_whose_fsyncs_lag_ends_the_early_acks),
    UNIT_TEST(test_a_purge_and_an_erase_wait_for_the_fsync),
    UNIT_TEST(test_consumers_follow_their_stream_unless_they_have_dead_letters),
    UNIT_TEST(test_other_kinds_of_stream_stay_synced),
};
UNIT_MAIN("replica_ack", tests)
