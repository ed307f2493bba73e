/* The wait before a group commit (store/gather.h), on a model of a disk and its clients. */
#include "store/gather.h"
#include "unit.h"

#define US    INT64_C(1000)
#define FSYNC (2000 * US)
#define STEP  (10 * US)

enum { STEPS = 1000000, CLIENTS_MAX = 64 };

struct load {
    int64_t fsync;
    unsigned clients;   /* each sends its next request after the reply */
    int64_t round_trip; /* the first client's; each other one takes a STEP more */
    unsigned one_in;    /* 0, or a request arrives at random in one of so many steps */
};

struct outcome {
    double fsyncs; /* the mean time of a request */
    unsigned groups, waits;
};

static struct outcome play(struct load load, bool gathers)
{
    struct gather g = {0};
    struct outcome out = {0};
    int64_t due[CLIENTS_MAX] = {0}, ends = 0, waited = 0;
    uint64_t number[CLIENTS_MAX] = {0}, arrived = 0, taken = 0, done = 0, dice = 1;
    bool waits = false;
    for (unsigned i = 0; i < load.clients; i++)
        due[i] = i * load.fsync / load.clients / STEP * STEP + STEP;
    for (int64_t now = STEP; now < STEPS * STEP; now += STEP) {
        if (now == ends) {
            gather_end(&g, arrived, 0, now);
            for (unsigned i = 0; i < load.clients; i++)
                due[i] = number[i] > done && number[i] <= taken ? now + load.round_trip + i * STEP : due[i];
            done = taken;
        }
        dice = dice * UINT64_C(6364136223846793005) + 1;
        arrived += load.one_in > 0 && (dice >> 33) % load.one_in == 0;
        for (unsigned i = 0; i < load.clients; i++)
            number[i] = due[i] == now ? ++arrived : number[i];
        waited += (int64_t)(arrived - done) * STEP;
        if (now < ends || arrived == taken)
            continue;
        if (gathers && gather_waits(&g, arrived, now)) {
            out.waits += !waits;
            waits = true;
            continue;
        }
        if (waits)
            gather_waited(&g, arrived >= g.goal);
        waits = false;
        gather_begin(&g, arrived, now);
        taken = arrived;
        ends = now + load.fsync;
        out.groups++;
    }
    out.fsyncs = (double)waited / (double)done / (double)load.fsync;
    return out;
}

static void test_clients_that_wait_share_one_fsync(void)
{
    const struct load near = {FSYNC, 16, 100 * US, 0}, far = {FSYNC, 16, 1000 * US, 0};
    CU_ASSERT(play(near, false).fsyncs > 1.8);
    CU_ASSERT(play(near, true).fsyncs < 1.1);
    CU_ASSERT(play(far, false).fsyncs > 1.4);
    CU_ASSERT(play(far, true).fsyncs < 1.1);
}

static void test_a_lone_client_and_a_fast_disk_never_wait(void)
{
    CU_ASSERT_EQUAL(play((struct load){FSYNC, 1, 100 * US, 0}, true).waits, 0);
    CU_ASSERT_EQUAL(play((struct load){200 * US, 16, 50 * US, 0}, true).waits, 0);
}

static void test_random_requests_lose_little(void)
{
    for (unsigned one_in = 2; one_in <= 512; one_in *= 2) {
        const struct load load = {FSYNC, 0, 0, one_in};
        const struct outcome with = play(load, true), without = play(load, false);
        CU_ASSERT(with.fsyncs < 1.03 * without.fsyncs);
        CU_ASSERT(with.groups <= without.groups);
    }
}

static void test_one_stall_is_no_slow_disk(void)
{
    struct gather g = {0};
    gather_begin(&g, 10, 0);
    gather_end(&g, 10, 0, 200 * US);
    gather_begin(&g, 20, 300 * US);
    gather_end(&g, 20, 0, 50 * FSYNC);
    CU_ASSERT_FALSE(gather_waits(&g, 21, 50 * FSYNC));
}

static void test_a_late_replica_does_not_wait_for_clients_that_are_back(void)
{
    struct gather g = {.last_fsync = FSYNC};
    gather_begin(&g, 16, 0);
    gather_end(&g, 26, 10, FSYNC);
    CU_ASSERT(gather_waits(&g, 31, FSYNC));
    CU_ASSERT_FALSE(gather_waits(&g, 32, FSYNC));
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_clients_that_wait_share_one_fsync),
    UNIT_TEST(test_a_lone_client_and_a_fast_disk_never_wait),
    UNIT_TEST(test_random_requests_lose_little),
    UNIT_TEST(test_one_stall_is_no_slow_disk),
    UNIT_TEST(test_a_late_replica_does_not_wait_for_clients_that_are_back),
};
UNIT_MAIN("gathering a group commit", tests)
