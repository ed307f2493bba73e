/* The clean stop of a server with many replicas. Their last snapshots share the fsyncs of the stop, and a
 * kill or a power cut at any call loses nothing. */
#include "base/blocking.h"
#include "sim/rig_consumers.h"
#include "sim/sim_disk.h"
#include "unit.h"

#include <string.h>

enum { SERVERS = 3, STOPPED = 2, FEW = 2, MANY = 60, MESSAGES = 4 };

static struct cluster_rig rig;

static const char *name_of(unsigned i)
{
    static char name[16];
    snprintf(name, sizeof name, "C%u", i);
    return name;
}

/* Each consumer acknowledges one more message, so each group has entries after its snapshot. */
static void use(unsigned consumers, unsigned round)
{
    CU_ASSERT_FATAL(rig_publish(&rig, 0, (round - 1) * MESSAGES + 1, (uint64_t)round * MESSAGES, 1, 100));
    for (unsigned i = 0; i < consumers; i++)
        CU_ASSERT_FATAL(rig_consume(&rig, name_of(i), 1));
    rig_run(&rig, RIG_SECOND);
}

static void begin(uint64_t seed, unsigned consumers)
{
    rig_open(&rig, seed, SERVERS, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3"));
    for (unsigned i = 0; i < consumers; i++)
        CU_ASSERT_FATAL(rig_add_durable(&rig, name_of(i), SERVERS));
    use(consumers, 1);
}

/* The server that was stopped has to lead each group, so that the replies show its own state. */
static void check(unsigned consumers, unsigned rounds)
{
    CU_ASSERT_FATAL(rig_await_copy(&rig, STOPPED, (uint64_t)rounds * MESSAGES));
    for (unsigned i = 0; i < consumers; i++) {
        CU_ASSERT_FATAL(rig_lead_consumer(&rig, STOPPED, name_of(i)));
        CU_ASSERT_FATAL(rig_has_acked(&rig, name_of(i), rounds));
    }
}

struct work {
    unsigned fsyncs_on_shards, snapshots, removed_blocks;
};

static void count_call(void *ctx, enum sim_disk_op op, const char *path, uint64_t)
{
    struct work *w = ctx;
    struct blocking_policy *policy = blocking_set_policy(NULL); /* Storage threads have none. */
    blocking_set_policy(policy);
    if (strstr(path, "-R3F-") == NULL)
        return;
    w->fsyncs_on_shards += policy != NULL && (op == SIM_SYNC || op == SIM_SYNC_DIR);
    w->snapshots += op == SIM_RENAME && strstr(path, "/snapshots/") != NULL;
    w->removed_blocks += op == SIM_UNLINK && strstr(path, ".blk") != NULL;
}

static void the_last_snapshots_share_their_fsyncs(void)
{
    begin(1, MANY);
    for (unsigned round = 1; round <= 2; round++) {
        struct work stop = {}, start = {};
        struct sim_disk *disk = sim_server_disk(rig.servers[STOPPED]);
        sim_disk_on_call(disk, count_call, &stop);
        rig_stop(&rig, STOPPED);
        CU_ASSERT(stop.snapshots > MANY);
        CU_ASSERT_EQUAL(stop.fsyncs_on_shards, 0);
        sim_disk_crash(disk);
        sim_disk_on_call(disk, count_call, &start);
        rig_start(&rig, STOPPED);
        check(MANY, round);
        sim_disk_on_call(disk, NULL, NULL);
        CU_ASSERT(start.removed_blocks > MANY);
        use(MANY, round + 1);
    }
    rig_close(&rig);
}

/* Ends the stop in its n-th changing call. Returns false if it has fewer calls. */
static bool interrupt_stop(enum sim_end how, uint64_t n)
{
    begin(n, FEW);
    sim_server_stop_until(rig.servers[STOPPED], how, n);
    const bool was_cut = sim_disk_is_off(sim_server_disk(rig.servers[STOPPED]));
    rig_start(&rig, STOPPED);
    check(FEW, 1);
    use(FEW, 2);
    check(FEW, 2);
    rig_close(&rig);
    return was_cut;
}

static void an_interrupted_stop_loses_nothing(void)
{
    for (int kind = 0; kind < 2; kind++) {
        uint64_t n = 1 + (uint64_t)kind;
        while (interrupt_stop(kind == 0 ? SIM_END_KILL : SIM_END_POWER, n))
            n += 2;
        CU_ASSERT(n > 20);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(the_last_snapshots_share_their_fsyncs),
    UNIT_LONG_TEST(an_interrupted_stop_loses_nothing),
};
UNIT_MAIN("a stop with many replicas", tests)
