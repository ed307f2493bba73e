/* With a sync_interval, an fsync of any block fails and the process is killed before it can replace the
 * block. What the next start has synced must survive a power cut (store/file/load/doubt.h). */
#include "store/room.h"
#include "store_rig.h"

#include <errno.h>

enum { BLOCKS = 4 };

static void start_unsynced(struct rig *r, uint64_t seed)
{
    start(r, seed);
    r->o.sync = STORE_SYNC_INTERVAL;
    up(r);
    put(r, "ababefghijk");
    CU_ASSERT_EQUAL(store_commit(r->s), STORE_OK);
    while (storage_run(r->storage) || storage_poll(r->host.port) > 0) {
    }
}

static void kill_process(struct rig *r)
{
    sim_disk_kill(r->sim);
    down(r);
    sim_disk_heal(r->sim);
    sim_disk_start(r->sim);
}

static void fail_calls(struct rig *r, enum sim_disk_op op, const char *path)
{
    sim_disk_fail(r->sim, (struct sim_disk_rule){.ops = SIM_OP(op), .path = path, .error = -EIO});
}

static void fail_fsync_while_running(struct rig *r, const char *path)
{
    fail_calls(r, SIM_SYNC, path);
    fail_calls(r, SIM_OPEN, "*.tmp");
    CU_ASSERT_NOT_EQUAL(store_sync_now(r->s), STORE_OK);
    kill_process(r);
}

/* The sync_interval may have been removed from the configuration meanwhile. */
static void fail_fsync_at_start(struct rig *r, const char *path)
{
    kill_process(r);
    r->o.sync = sched_below(r->sched, 2) == 0 ? STORE_SYNC_ALWAYS : STORE_SYNC_INTERVAL;
    fail_calls(r, SIM_SYNC, path);
    CU_ASSERT_NOT_EQUAL(try_up(r), STORE_OK);
    kill_process(r);
}

static void try_each_block(void (*fail)(struct rig *, const char *))
{
    for (unsigned i = 0; i < SEEDS * BLOCKS; i++) {
        struct rig r;
        char block[32], marker[32];
        snprintf(block, sizeof block, "/js/S/msgs/%u.blk", 1 + i % BLOCKS);
        snprintf(marker, sizeof marker, "/js/S/msgs/%u.sync", 1 + i % BLOCKS);
        start_unsynced(&r, 1 + i);
        fail(&r, block);
        up(&r);
        CU_ASSERT_FALSE(exists(&r, marker));
        die(&r, true);
        CHECK(&r, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11);
        stop(&r);
    }
}

static void test_failure_while_running(void)
{
    try_each_block(fail_fsync_while_running);
}

static void test_failure_at_start(void)
{
    try_each_block(fail_fsync_at_start);
}

/* The start enforces a limit, and appends its record to the block in doubt. */
static void test_start_appends_to_last_block(void)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct rig r;
        start_unsynced(&r, seed);
        fail_fsync_while_running(&r, "/js/S/msgs/4.blk");
        r.o.limits.max_per_subject = 1;
        up(&r);
        die(&r, true);
        CHECK(&r, 3, 4, 5, 6, 7, 8, 9, 10, 11);
        stop(&r);
    }
}

static unsigned warnings;

static void count_warning(void *ctx, int level, const char *line)
{
    (void)ctx;
    warnings += level == 2 && strstr(line, "cannot be marked") != NULL;
}

static void test_no_room_for_markers(void)
{
    struct rig r;
    start_unsynced(&r, 1);
    kill_process(&r);
    r.o.hooks.log = count_warning;
    up(&r);
    put(&r, "lmnopqr");
    CU_ASSERT_EQUAL(store_sync_now(r.s), STORE_OK);
    CU_ASSERT_EQUAL(warnings, 0);
    stop(&r);

    start_unsynced(&r, 1);
    kill_process(&r);
    sim_disk_fail(r.sim, (struct sim_disk_rule){.ops = SIM_OP(SIM_OPEN), .path = "*.sync", .error = -ENOSPC});
    r.o.hooks.log = count_warning;
    up(&r);
    CU_ASSERT_EQUAL(warnings, 1);
    die(&r, true);
    CHECK(&r, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11);
    stop(&r);
}

/* The disk has room for messages, but the start cannot copy the block in doubt. */
static void test_no_room_for_a_copy(void)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct rig r;
        start_unsynced(&r, seed);
        fail_fsync_while_running(&r, "/js/S/msgs/4.blk");
        sim_disk_fail(r.sim,
                      (struct sim_disk_rule){.ops = SIM_OP(SIM_OPEN), .path = "*.blk.tmp", .error = -ENOSPC});
        up(&r);
        CU_ASSERT_FALSE(store_has_room(r.s, 1));
        sim_disk_heal(r.sim);
        CU_ASSERT_EQUAL(store_maintain(r.s, 0), STORE_OK);
        CU_ASSERT(store_has_room(r.s, 1));
        put(&r, "l");
        CU_ASSERT_EQUAL(store_sync_now(r.s), STORE_OK);
        die(&r, true);
        CHECK(&r, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12);
        stop(&r);
    }
}

/* The search for markers shares its listing with the search for leftovers and for blocks. The other listings
 * are for the journal, an unfinished purge (two) and the Go server's batches. */
static void test_start_lists_the_blocks_once(void)
{
    struct rig r;
    start_unsynced(&r, 1);
    down(&r);
    uint64_t before = sim_disk_counts(r.sim)->calls[SIM_LIST];
    up(&r);
    CU_ASSERT(sim_disk_counts(r.sim)->calls[SIM_LIST] - before == 5);
    CHECK(&r, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11);
    stop(&r);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_failure_while_running),       UNIT_TEST(test_failure_at_start),
    UNIT_TEST(test_start_appends_to_last_block), UNIT_TEST(test_no_room_for_markers),
    UNIT_TEST(test_no_room_for_a_copy),          UNIT_TEST(test_start_lists_the_blocks_once)};
UNIT_MAIN("store blocks in doubt", tests)
