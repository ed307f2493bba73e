/* Elections, handovers and placement prefer the members that can serve, and veto nobody. */
#include "sim/cluster_rig.h"
#include "sim/json_edit.h"
#include "sim/rig_consumers.h"
#include "sim/sim_disk.h"
#include "unit.h"

#include <errno.h>

#define NEED CU_ASSERT_TRUE_FATAL

enum { SICK = 2, CONSUMERS = 8 };

static struct cluster_rig rig, *const r = &rig;

/* Returns the server that an info reply names as the leader, or RIG_SERVERS_MAX. */
static unsigned leader_in(const char *reply)
{
    static const char key[] = "\"leader\":\"s";
    const char *at = strstr(reply, key);
    return at == NULL ? RIG_SERVERS_MAX : (unsigned)(at[sizeof key - 1] - '1');
}

static unsigned leader_of(const char *info_subject)
{
    return leader_in(rig_request(r, 0, false, info_subject, "", RIG_SECOND));
}

static unsigned stream_leader(void)
{
    return leader_of("$JS.API.STREAM.INFO.S");
}

static unsigned consumer_leader(const char *name)
{
    return leader_of(text_of("$JS.API.CONSUMER.INFO.S.%s", name));
}

static bool is_healthy_one(unsigned server)
{
    return server < SICK;
}

static bool publishes(void)
{
    const char *reply = rig_request(r, 0, false, "s.1", "x", RIG_SECOND);
    return strstr(reply, "\"seq\":") != NULL && strstr(reply, "\"error\"") == NULL;
}

static void publish_for(unsigned seconds)
{
    for (unsigned i = 0; i < 2 * seconds; i++) {
        struct sim_client *c = rig_client(r, 0, false);
        sim_client_send(c, "PUB s.1 1\r\nx\r\n");
        rig_run(r, 500 * RIG_MS);
        sim_client_close(c);
    }
}

/* The sick server leads the stream S, its consumer W and the meta group. */
static void open_led_by_sick(uint64_t seed)
{
    rig_open(r, seed, 3, "");
    NEED(rig_create(r, 0, "\"num_replicas\":3") && rig_add_durable(r, "W", 3));
    NEED(rig_lead(r, SICK) && rig_lead_consumer(r, SICK, "W") && rig_lead_meta(r, SICK));
    NEED(rig_publish(r, 0, 1, 20, 1, 40));
}

/* Another program takes all space that becomes free. */
static void keep_full(unsigned seconds)
{
    struct sim_disk *disk = sim_server_disk(r->servers[SICK]);
    for (unsigned i = 0; i < 10 * seconds; i++) {
        sim_disk_limit(disk, sim_disk_used(disk) + 1, 0);
        rig_run(r, 100 * RIG_MS);
    }
}

/* Each request has less time than an election takes, so its first leader must have been able. */
static void new_assets_go_to_healthy_servers(const char *prefix, bool streams)
{
    for (unsigned i = 0; i < 2 * CONSUMERS; i++) {
        unsigned replicas = i < CONSUMERS ? 1 : 3;
        const char *reply = rig_request(
            r, 0, false, text_of("$JS.API.CONSUMER.CREATE.S.%s%u", prefix, i),
            text_of("{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"%s%u\",\"num_replicas\":%u}}",
                    prefix, i, replicas),
            2 * RIG_SECOND);
        CU_ASSERT_TRUE(is_healthy_one(leader_in(reply)));
        if (!streams)
            continue;
        reply = rig_request(r, 0, false, text_of("$JS.API.STREAM.CREATE.%s%u", prefix, i),
                            text_of("{\"name\":\"%s%u\",\"num_replicas\":%u}", prefix, i, replicas),
                            2 * RIG_SECOND);
        CU_ASSERT_TRUE(is_healthy_one(leader_in(reply)));
    }
}

static void a_leader_with_a_hung_disk_gives_way(void)
{
    open_led_by_sick(1);
    sim_server_stall(r->servers[SICK], SIM_STALL_JOBS);
    publish_for(10);
    CU_ASSERT_TRUE(is_healthy_one(stream_leader()) && is_healthy_one(consumer_leader("W")));
    CU_ASSERT_PTR_NULL(strstr(rig_monitor(r, 0, "JSZ"), "\"leader\":\"s3\""));
    CU_ASSERT_TRUE(publishes() && rig_consume(r, "W", 25));
    new_assets_go_to_healthy_servers("N", true);
    sim_server_stall(r->servers[SICK], SIM_STALL_NONE);
    CU_ASSERT_TRUE(rig_await_monitor(r, SICK, "HEALTHZ", "\"status\":\"ok\"") && rig_lead(r, SICK));
    publish_for(10);
    CU_ASSERT_EQUAL(stream_leader(), SICK);
    rig_close(r);
}

static void a_follower_with_a_hung_disk_stops_nobody(void)
{
    open_led_by_sick(1);
    NEED(rig_lead(r, 0) && rig_lead_consumer(r, 1, "W") && rig_lead_meta(r, 0));
    sim_server_stall(r->servers[SICK], SIM_STALL_JOBS);
    r->noise = true;
    NEED(rig_publish(r, 0, 21, 420, 1, 50000));
    publish_for(12);
    CU_ASSERT_PTR_NOT_NULL(strstr(rig_monitor(r, SICK, "HEALTHZ"), "disk has not completed a write"));
    CU_ASSERT_TRUE(rig_consume(r, "W", 5));
    for (unsigned i = 0; i < CONSUMERS; i++) {
        CU_ASSERT_TRUE(rig_expect(r, 0, "$JS.API.STREAM.LEADER.STEPDOWN.S", "", "\"success\":true"));
        rig_run(r, RIG_SECOND);
        CU_ASSERT_TRUE(publishes());
    }
    rig_close(r);
}

/* Each disk hangs for six seconds and then works for one, at another time than the others. */
static void the_lead_stays_when_all_disks_are_slow(void)
{
    open_led_by_sick(1);
    char since[64];
    NEED(stream_leader() == SICK);
    snprintf(since, sizeof since, "%.40s", strstr(r->reply, "\"leader_since\""));
    for (unsigned second = 0; second < 42; second++) {
        for (unsigned i = 0; i < 3; i++)
            sim_server_stall(r->servers[i], (second + 2 * i + 3) % 7 == 6 ? SIM_STALL_NONE : SIM_STALL_JOBS);
        publish_for(1);
    }
    for (unsigned i = 0; i < 3; i++)
        sim_server_stall(r->servers[i], SIM_STALL_NONE);
    CU_ASSERT_TRUE(rig_expect(r, 0, "$JS.API.STREAM.INFO.S", "", since));
    rig_close(r);
}

/* The write that closes the log is that of a message, or of the transfer itself. No follower waits for its
 * election timeout. */
static void a_leader_whose_log_closes_hands_over(void)
{
    for (uint64_t seed = 1; seed <= 6; seed++) {
        open_led_by_sick(seed);
        sim_disk_fail(sim_server_disk(r->servers[SICK]),
                      (struct sim_disk_rule){.ops = SIM_OP(SIM_WRITE), .error = -EIO});
        if (seed % 2 == 0)
            (void)publishes();
        else
            rig_request(r, 0, false, "$JS.API.STREAM.LEADER.STEPDOWN.S", "", RIG_SECOND);
        rig_run(r, RIG_SECOND);
        CU_ASSERT_TRUE(is_healthy_one(stream_leader()));
        CU_ASSERT_TRUE(publishes());
        rig_close(r);
    }
}

static void one_full_disk_refuses_nothing(void)
{
    open_led_by_sick(1);
    keep_full(10);
    CU_ASSERT_TRUE(is_healthy_one(stream_leader()) && is_healthy_one(consumer_leader("W")));
    CU_ASSERT_TRUE(publishes());
    keep_full(10);
    new_assets_go_to_healthy_servers("N", true);
    sim_disk_limit(sim_server_disk(r->servers[SICK]), 0, 0);
    new_assets_go_to_healthy_servers("M", false);
    CU_ASSERT_TRUE(rig_await_monitor(r, SICK, "HEALTHZ", "\"status\":\"ok\""));
    rig_close(r);
}

static void a_purge_frees_three_full_disks(void)
{
    open_led_by_sick(1);
    r->noise = true;
    NEED(rig_publish(r, 0, 21, 420, 1, 50000));
    rig_run(r, 5 * RIG_SECOND);
    for (unsigned i = 0; i < 3; i++) { /* Only a part of the headroom is left. */
        struct sim_disk *disk = sim_server_disk(r->servers[i]);
        sim_disk_limit(disk, sim_disk_used(disk) + sim_disk_used(disk) / 10, 0);
    }
    rig_run(r, 15 * RIG_SECOND);
    CU_ASSERT_EQUAL(stream_leader(), SICK);
    CU_ASSERT_TRUE(rig_expect(r, 0, "$JS.API.STREAM.PURGE.S", "", "\"success\":true"));
    rig_run(r, 5 * RIG_SECOND);
    CU_ASSERT_TRUE(publishes());
    rig_close(r);
}

/* The sick server fetches the stream for about two minutes. Its consumers' logs are short, and arrive first.
 */
static void open_with_catch_up(void)
{
    rig_open(r, 1, 3, "");
    r->noise = true;
    NEED(rig_create(r, 0, "\"num_replicas\":3"));
    for (unsigned i = 0; i < CONSUMERS; i++)
        NEED(rig_add_durable(r, text_of("W%u", i), 3));
    rig_stop(r, SICK);
    NEED(rig_publish(r, 0, 1, 4000, 1, 4000));
    rig_narrow(r, SICK, 128 << 10);
    rig_start(r, SICK);
    rig_run(r, 10 * RIG_SECOND);
}

static void close_after_catch_up(void)
{
    CU_ASSERT_PTR_NULL(strstr(rig_monitor(r, SICK, "HEALTHZ"), "\"status\":\"ok\""));
    rig_narrow(r, SICK, 0);
    NEED(rig_await_copy(r, SICK, 4000));
    rig_run(r, 2 * RIG_SECOND);
    CU_ASSERT_TRUE(rig_lead_consumer(r, SICK, "W0"));
    rig_run(r, 10 * RIG_SECOND);
    CU_ASSERT_EQUAL(consumer_leader("W0"), SICK);
    rig_close(r);
}

static void consumers_avoid_a_replica_that_catches_up(void)
{
    open_with_catch_up();
    new_assets_go_to_healthy_servers("N", false);
    for (unsigned i = 0; i < CONSUMERS; i++) {
        NEED(rig_expect(r, 0, text_of("$JS.API.CONSUMER.LEADER.STEPDOWN.S.W%u", i), "", "\"success\":true"));
        rig_run(r, 500 * RIG_MS);
        CU_ASSERT_TRUE(is_healthy_one(consumer_leader(text_of("W%u", i))));
    }
    close_after_catch_up();
}

static void a_consumer_leaves_a_replica_that_catches_up(void)
{
    open_with_catch_up();
    NEED(rig_expect(r, 0, "$JS.API.CONSUMER.LEADER.STEPDOWN.S.W1", "{\"placement\":{\"preferred\":\"s3\"}}",
                    "\"success\":true"));
    rig_run(r, 10 * RIG_SECOND);
    CU_ASSERT_TRUE(is_healthy_one(consumer_leader("W1")));
    close_after_catch_up();
}

static void a_step_down_passes_over_a_replica_that_catches_up(void)
{
    open_with_catch_up();
    NEED(rig_expect(r, 0, "$JS.API.STREAM.LEADER.STEPDOWN.S", "{\"placement\":{\"preferred\":\"s3\"}}",
                    "\"success\":true"));
    rig_run(r, 500 * RIG_MS);
    CU_ASSERT_TRUE(is_healthy_one(stream_leader()));
    close_after_catch_up();
}

/* The sick server's disk was slow a moment ago. It would keep a lead that it won. */
static void an_able_member_wins_the_election(void)
{
    open_led_by_sick(1);
    NEED(rig_lead(r, 1));
    for (unsigned i = 0; i < CONSUMERS; i++)
        NEED(rig_add_durable(r, text_of("W%u", i), 3) && rig_lead_consumer(r, 1, text_of("W%u", i)));
    sim_server_stall(r->servers[SICK], SIM_STALL_JOBS);
    publish_for(3);
    sim_server_stall(r->servers[SICK], SIM_STALL_NONE);
    rig_run(r, 2 * RIG_SECOND);
    rig_kill(r, 1);
    rig_run(r, 2 * RIG_SECOND);
    CU_ASSERT_EQUAL(stream_leader(), 0);
    CU_ASSERT_EQUAL(consumer_leader("W"), SICK);
    for (unsigned i = 0; i < CONSUMERS; i++)
        CU_ASSERT_EQUAL(consumer_leader(text_of("W%u", i)), 0);
    rig_close(r);
}

static void streams_are_spread_when_the_room_is_about_equal(void)
{
    unsigned hosted[RIG_SERVERS_MAX + 1] = {0};
    rig_open(r, 1, 3, "");
    NEED(rig_create(r, 0, "\"num_replicas\":2,\"max_bytes\":20000000"));
    for (unsigned i = 0; i < 13; i++)
        hosted[leader_in(rig_request(r, 0, false, text_of("$JS.API.STREAM.CREATE.T%u", i),
                                     text_of("{\"name\":\"T%u\"}", i), 2 * RIG_SECOND))]++;
    CU_ASSERT_TRUE(hosted[0] >= 4 && hosted[1] >= 4 && hosted[2] >= 4);
    rig_close(r);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_leader_with_a_hung_disk_gives_way),
    UNIT_TEST(a_follower_with_a_hung_disk_stops_nobody),
    UNIT_TEST(the_lead_stays_when_all_disks_are_slow),
    UNIT_TEST(a_leader_whose_log_closes_hands_over),
    UNIT_TEST(one_full_disk_refuses_nothing),
    UNIT_TEST(a_purge_frees_three_full_disks),
    UNIT_TEST(consumers_avoid_a_replica_that_catches_up),
    UNIT_TEST(a_consumer_leaves_a_replica_that_catches_up),
    UNIT_TEST(a_step_down_passes_over_a_replica_that_catches_up),
    UNIT_TEST(an_able_member_wins_the_election),
    UNIT_TEST(streams_are_spread_when_the_room_is_about_equal),
};
UNIT_MAIN("can serve", tests)
