/* Catch-ups, repairs and mirrors over a narrow link end, and send little twice. All times are virtual. */
#include "sim/cluster_rig.h"
#include "store/files.h"
#include "unit.h"

#define KIB INT64_C(1024)

enum { LEADER = 0, BEHIND = 2, SIZE = 16 * KIB };

static struct cluster_rig rig;

static void open_stream(void)
{
    rig_open_with(&rig, 1, 3, "", "ping_max: 10,");
    rig.noise = true;
    CU_ASSERT_FATAL(rig_create(&rig, LEADER, "\"num_replicas\":3") && rig_lead(&rig, LEADER));
}

/* Starts BEHIND on a link of that rate, and returns what its links have carried so far. */
static uint64_t start_behind(int64_t rate)
{
    rig_narrow(&rig, BEHIND, rate);
    rig_start(&rig, BEHIND);
    return rig_carried(&rig, BEHIND);
}

static void check_carried(uint64_t before, uint64_t messages)
{
    uint64_t carried = rig_carried(&rig, BEHIND) - before;
    printf("%llu KiB crossed for %llu KiB\n", (unsigned long long)(carried / KIB),
           (unsigned long long)(messages * SIZE / KIB));
    CU_ASSERT(carried > messages * SIZE && carried < messages * SIZE * 5 / 4);
}

/* The smaller backlog is all in the Raft log. The larger one needs a snapshot and the stream's catch-up. */
static void a_catch_up_keeps_what_is_in_flight_through_stalls(void)
{
    for (uint64_t messages = 200; messages <= 800; messages += 600) {
        open_stream();
        rig_stop(&rig, BEHIND);
        for (uint64_t n = 1; n <= messages; n += 4)
            CU_ASSERT_FATAL(rig_publish(&rig, LEADER, n, n + 3, 1, SIZE));
        uint64_t before = start_behind((int64_t)messages * KIB / 2);
        for (unsigned i = 0; i < 4; i++) {
            rig_run(&rig, 4 * RIG_SECOND);
            rig_stall(&rig, LEADER, BEHIND, true);
            rig_run(&rig, 2500 * RIG_MS);
            rig_stall(&rig, LEADER, BEHIND, false);
        }
        CU_ASSERT(rig_await_copy(&rig, BEHIND, messages));
        check_carried(before, messages);
        rig_close(&rig);
    }
}

/* The live traffic takes two thirds of the link. */
static void a_catch_up_ends_beside_live_traffic(void)
{
    enum { BACKLOG = 50, LIVE = 240 };
    open_stream();
    rig_stop(&rig, BEHIND);
    for (uint64_t n = 1; n <= BACKLOG; n++)
        CU_ASSERT_FATAL(rig_publish(&rig, LEADER, n, n, 1, SIZE));
    uint64_t before = start_behind(6 * SIZE);
    for (uint64_t n = BACKLOG + 1; n <= BACKLOG + LIVE; n++) {
        CU_ASSERT_FATAL(rig_publish(&rig, LEADER, n, n, 1, SIZE));
        rig_run(&rig, 50 * RIG_MS); /* rig_publish has taken 200 ms */
    }
    CU_ASSERT_PTR_NOT_NULL(strstr(rig_monitor(&rig, BEHIND, "HEALTHZ"), "\"status\":\"ok\""));
    check_carried(before, BACKLOG + LIVE);
    rig_close(&rig);
}

/* In the second round one message takes longer than the timeout of a request. */
static void a_repair_ends(void)
{
    static const size_t sizes[] = {SIZE, 500 * KIB};
    for (size_t i = 0; i < 2; i++) {
        uint64_t messages = 2000 * KIB / sizes[i];
        open_stream();
        CU_ASSERT_FATAL(rig_publish(&rig, LEADER, 1, messages, 1, sizes[i]));
        CU_ASSERT_FATAL(rig_await_copy(&rig, BEHIND, messages));
        rig_stop(&rig, BEHIND);
        struct disk *disk = sim_disk_base(sim_server_disk(rig.servers[BEHIND]));
        CU_ASSERT_EQUAL(disk_unlink(disk, RIG_STREAM_DIR "/msgs/1.blk"), 0);
        uint64_t before = start_behind(140 * KIB);
        CU_ASSERT(rig_await_copy(&rig, BEHIND, messages));
        if (i == 0)
            check_carried(before, messages);
        rig_close(&rig);
    }
}

/* After a kill, only the peers' replies show that a file is missing. Here they take longer than a timeout. */
static void a_replica_with_a_lost_file_waits_for_slow_peers(void)
{
    enum { MESSAGES = 20 };
    open_stream();
    CU_ASSERT_FATAL(rig_publish(&rig, LEADER, 1, MESSAGES, 1, 500 * KIB));
    CU_ASSERT_FATAL(rig_await_copy(&rig, BEHIND, MESSAGES));
    rig_run(&rig, 200 * RIG_SECOND);
    rig_kill(&rig, BEHIND);
    struct disk *disk = sim_disk_base(sim_server_disk(rig.servers[BEHIND]));
    CU_ASSERT_EQUAL(disk_unlink(disk, RIG_STREAM_DIR "/msgs/1.blk"), 0);
    (void)disk_unlink(disk, RIG_STREAM_DIR "/msgs/index.db"); /* A kill may leave none. */
    start_behind(400 * KIB);
    CU_ASSERT(rig_await_monitor(&rig, BEHIND, "HEALTHZ", "\"status\":\"ok\""));
    CU_ASSERT_PTR_NOT_NULL(strstr(rig_monitor(&rig, BEHIND, "JSZ"), "\"state\":{\"messages\":20,"));
    rig_close(&rig);
}

/* One message takes longer than three heartbeats of a mirror's consumer. Each of the origin's peers gets one
 * mirror, because it has the fewest streams. */
static void a_mirror_copies_messages_that_take_many_seconds(void)
{
    enum { MESSAGES = 8, LARGE = 900 * KIB };
    for (int64_t seconds = 5; seconds <= 11; seconds += 6) {
        char subject[64], body[128];
        unsigned order[RIG_SERVERS_MAX];
        rig_open_with(&rig, 1, 3, "", "ping_max: 100,"); /* PINGs wait behind the messages too. */
        rig.noise = true;
        CU_ASSERT_FATAL(rig_await(&rig, LEADER, "$JS.API.STREAM.CREATE.S",
                                  "{\"name\":\"S\",\"subjects\":[\"s.>\"]}", "\"created\""));
        CU_ASSERT_EQUAL_FATAL(rig_replicas(&rig, LEADER, order), 1);
        for (unsigned m = 0; m < rig.count - 1; m++) {
            snprintf(subject, sizeof subject, "$JS.API.STREAM.CREATE.M%u", m);
            snprintf(body, sizeof body, "{\"name\":\"M%u\",\"mirror\":{\"name\":\"S\"}}", m);
            CU_ASSERT_FATAL(rig_await(&rig, LEADER, subject, body, "\"created\""));
        }
        rig_narrow(&rig, order[1], LARGE / seconds);
        uint64_t before = rig_carried(&rig, order[1]);
        CU_ASSERT_FATAL(rig_publish(&rig, order[0], 1, MESSAGES, 1, LARGE));
        rig_run(&rig, 3 * MESSAGES * seconds * RIG_SECOND);
        for (unsigned m = 0; m < rig.count - 1; m++) {
            snprintf(subject, sizeof subject, "$JS.API.STREAM.INFO.M%u", m);
            CU_ASSERT(rig_expect(&rig, order[0], subject, "", "\"messages\":8,"));
        }
        uint64_t carried = rig_carried(&rig, order[1]) - before;
        printf("%llu KiB crossed for %d KiB\n", (unsigned long long)(carried / KIB),
               (int)(MESSAGES * LARGE / KIB));
        CU_ASSERT(carried > MESSAGES * LARGE && carried < 2 * MESSAGES * LARGE);
        rig_close(&rig);
    }
}

/* The replica stops acknowledging in the middle of the stream's catch-up, and still gets what is in flight.
 */
static void max_outstanding_catchup_limits_a_catch_up(void)
{
    for (int limited = 0; limited < 2; limited++) {
        rig_open(&rig, 1, 3, limited ? "max_outstanding_catchup: 64KB" : "");
        rig.noise = true;
        CU_ASSERT_FATAL(rig_create(&rig, LEADER, "\"num_replicas\":3") && rig_lead(&rig, LEADER));
        rig_stop(&rig, BEHIND);
        for (uint64_t n = 1; n <= 800; n += 4)
            CU_ASSERT_FATAL(rig_publish(&rig, LEADER, n, n + 3, 1, SIZE));
        rig_run(&rig, 300 * RIG_SECOND); /* A snapshot then replaces the Raft log. */
        uint64_t before = start_behind(1000 * KIB);
        for (int i = 0; i < 600 && rig_carried(&rig, BEHIND) - before < 4000 * KIB; i++)
            rig_run(&rig, 100 * RIG_MS);
        sim_server_stall(rig.servers[BEHIND], SIM_STALL_ALL);
        before = rig_carried(&rig, BEHIND);
        rig_run(&rig, RIG_SECOND);
        uint64_t in_flight = rig_carried(&rig, BEHIND) - before;
        printf("%llu KiB were in flight\n", (unsigned long long)(in_flight / KIB));
        CU_ASSERT_EQUAL(in_flight < 100 * KIB, limited);
        sim_server_stall(rig.servers[BEHIND], SIM_STALL_NONE);
        CU_ASSERT(rig_await_copy(&rig, BEHIND, 800));
        rig_close(&rig);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(max_outstanding_catchup_limits_a_catch_up),
    UNIT_TEST(a_mirror_copies_messages_that_take_many_seconds),
    UNIT_TEST(a_replica_with_a_lost_file_waits_for_slow_peers),
    UNIT_TEST(a_catch_up_keeps_what_is_in_flight_through_stalls),
    UNIT_TEST(a_catch_up_ends_beside_live_traffic),
    UNIT_TEST(a_repair_ends),
};
UNIT_MAIN("transfers over narrow links", tests)
