/* A member on an earlier snapshot of its own volume keeps its only copies offline. Nothing else does. */
#include "sim/json_edit.h"
#include "sim/rig_consumers.h"
#include "sim/sim_disk.h"
#include "sim/volume_snapshot.h"
#include "unit.h"

#define API "$JS.API."

static struct cluster_rig rig;
static unsigned host, other;

static bool create(const char *name, const char *more)
{
    return rig_await(&rig, other, text_of(API "STREAM.CREATE.%s", name),
                     text_of("{\"name\":\"%s\",%s}", name, more), "\"state\"");
}

/* S has one replica on `host`, and three messages. */
static void open_cluster(uint64_t seed)
{
    unsigned order[RIG_SERVERS_MAX] = {0};
    other = 0;
    rig_open(&rig, seed, 3, "");
    CU_ASSERT_FATAL(create("S", "\"subjects\":[\"s.>\"]") && rig_publish(&rig, 0, 1, 3, 1, 20) &&
                    rig_replicas(&rig, 0, order) == 1);
    host = order[0];
    other = (host + 1) % 3;
    rig_run(&rig, 3 * RIG_SECOND);
}

static void restart(unsigned server)
{
    rig_stop(&rig, server);
    rig_start(&rig, server);
    CU_ASSERT_FATAL(rig_await_monitor(&rig, server, "HEALTHZ", "\"status\":\"ok\""));
}

/* Starts the host on its snapshot, and checks that no publish is acknowledged from then on. */
static void expect_offline(const char *subject)
{
    volume_snapshot_restore(rig.servers[host]);
    rig_start(&rig, host);
    for (unsigned i = 0; i < 30; i++) {
        CU_ASSERT_PTR_NULL(strstr(rig_request(&rig, host, false, subject, "", RIG_SECOND / 2), "\"seq\""));
        rig_run(&rig, RIG_SECOND / 10);
    }
    CU_ASSERT(
        rig_await(&rig, other, API "STREAM.INFO.S", "", "newest copy is on another volume or snapshot"));
}

static void a_snapshot_of_a_running_member_is_noticed(void)
{
    for (unsigned seed = 1; seed <= 6; seed++) {
        open_cluster(seed);
        volume_snapshot_take(rig.servers[host]);
        CU_ASSERT(rig_publish(&rig, other, 4, 6, 1, 20) && rig_lead_meta(&rig, seed % 2 ? host : other));
        rig_run(&rig, 2 * RIG_SECOND);
        rig_kill(&rig, host);
        expect_offline("s.0");
        for (unsigned i = 0; i < 3; i++) /* The marks outlast what the others know. */
            restart(i);
        CU_ASSERT(rig_await(&rig, other, API "STREAM.INFO.S", "", "newest copy"));
        CU_ASSERT(rig_expect(&rig, other, API "STREAM.BEGIN_AGAIN.S", "", "\"success\":true") &&
                  rig_publish(&rig, other, 4, 4, 1, 20));
        restart(host);
        CU_ASSERT(rig_publish(&rig, other, 5, 5, 1, 20));
        rig_close(&rig);
    }
}

static void a_snapshot_of_an_earlier_run_is_noticed_after_a_restart_of_all(void)
{
    open_cluster(1);
    rig_stop(&rig, host);
    volume_snapshot_take(rig.servers[host]);
    rig_start(&rig, host);
    CU_ASSERT(rig_await(&rig, other, "s.0", "", "\"seq\":4"));
    rig_run(&rig, RIG_SECOND / 10);
    for (unsigned i = 0; i < 3; i++)
        rig_kill(&rig, (host + i) % 3);
    rig_start(&rig, other);
    rig_start(&rig, (host + 2) % 3);
    expect_offline("s.0");
    rig_close(&rig);
}

static void a_stream_that_is_newer_than_the_snapshot_does_not_begin_again(void)
{
    unsigned n = 0;
    open_cluster(1);
    volume_snapshot_take(rig.servers[host]);
    do {
        CU_ASSERT_FATAL(++n < 10 && create(text_of("T%u", n), "\"storage\":\"file\""));
    } while (strstr(rig.reply, text_of("\"leader\":\"s%u\"", host + 1)) == NULL);
    char name[8];
    snprintf(name, sizeof name, "T%u", n);
    CU_ASSERT(rig_await(&rig, other, name, "", "\"seq\":1"));
    rig_run(&rig, 2 * RIG_SECOND);
    rig_kill(&rig, host);
    expect_offline(name);
    rig_close(&rig);
}

static void the_right_volume_serves_again(void)
{
    open_cluster(1);
    volume_snapshot_take(rig.servers[host]);
    CU_ASSERT(rig_publish(&rig, other, 4, 6, 1, 20));
    rig_run(&rig, 2 * RIG_SECOND);
    rig_stop(&rig, host);
    volume_copy(rig.servers[host], "/data", "/newest");
    expect_offline("s.0");
    rig_stop(&rig, host);
    volume_copy(rig.servers[host], "/newest", "/data");
    rig_start(&rig, host);
    CU_ASSERT(rig_publish(&rig, other, 7, 7, 1, 20));
    rig_close(&rig);
}

/* The first process cannot write its marks, and the meta group's snapshot is of no help to the next. */
static void a_mark_that_was_not_written_is_set_again(void)
{
    open_cluster(1);
    volume_snapshot_take(rig.servers[host]);
    CU_ASSERT(rig_publish(&rig, other, 4, 6, 1, 20));
    rig_run(&rig, 2 * RIG_SECOND);
    rig_kill(&rig, host);
    struct sim_disk *disk = sim_server_disk(rig.servers[host]);
    sim_disk_fail(disk, (struct sim_disk_rule){.ops = SIM_OP(SIM_OPEN), .path = "*partial*", .error = -EIO});
    expect_offline("s.0");
    rig_kill(&rig, host);
    sim_disk_heal(disk);
    rig_start(&rig, host);
    rig_run(&rig, 10 * RIG_SECOND);
    CU_ASSERT(rig_await(&rig, other, API "STREAM.INFO.S", "", "newest copy"));
    rig_close(&rig);
}

static void a_snapshot_that_lacks_no_message_serves(void)
{
    open_cluster(1);
    volume_snapshot_take(rig.servers[host]);
    CU_ASSERT(create("R", "\"num_replicas\":3") && rig_await(&rig, other, "R", "", "\"seq\":1"));
    restart(host);
    rig_stop(&rig, host);
    volume_snapshot_restore(rig.servers[host]);
    rig_start(&rig, host);
    CU_ASSERT(rig_publish(&rig, other, 4, 4, 1, 20));
    rig_close(&rig);
}

static void a_cluster_returns_to_snapshots_of_different_moments(void)
{
    open_cluster(1);
    for (unsigned i = 0; i < 3; i++) {
        volume_snapshot_take(rig.servers[(host + i) % 3]);
        CU_ASSERT(rig_publish(&rig, other, 4 + i, 4 + i, 1, 20));
        rig_run(&rig, 3 * RIG_SECOND);
    }
    for (unsigned i = 0; i < 3; i++) {
        rig_stop(&rig, i);
        volume_snapshot_restore(rig.servers[i]);
    }
    for (unsigned i = 3; i-- > 0;)
        rig_start(&rig, (host + i) % 3);
    CU_ASSERT(rig_publish(&rig, other, 4, 4, 1, 20));
    rig_close(&rig);
}

static void a_power_cut_is_no_snapshot(void)
{
    open_cluster(1);
    for (unsigned seq = 4; seq < 16; seq++) {
        CU_ASSERT_FATAL(rig_publish(&rig, other, seq, seq, 1, 20));
        rig_run(&rig, seq % 4 * RIG_SECOND / 3);
        sim_server_end(rig.servers[host], SIM_END_POWER);
        rig_start(&rig, host);
    }
    rig_close(&rig);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_snapshot_of_a_running_member_is_noticed),
    UNIT_TEST(a_snapshot_of_an_earlier_run_is_noticed_after_a_restart_of_all),
    UNIT_TEST(a_stream_that_is_newer_than_the_snapshot_does_not_begin_again),
    UNIT_TEST(the_right_volume_serves_again),
    UNIT_TEST(a_mark_that_was_not_written_is_set_again),
    UNIT_TEST(a_snapshot_that_lacks_no_message_serves),
    UNIT_TEST(a_cluster_returns_to_snapshots_of_different_moments),
    UNIT_TEST(a_power_cut_is_no_snapshot),
};
UNIT_MAIN("earlier snapshots of a volume", tests)
