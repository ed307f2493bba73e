/* The number of loops follows the limits of the process. */
#include "server/process/loop_count.h"
#include "unit.h"

static unsigned of_64(int64_t mebibytes, int64_t descriptors, int64_t threads)
{
    return loop_count_within(64, (struct process_limits){mebibytes << 20, descriptors, threads}, NULL);
}

static void test_the_tightest_limit_decides(void)
{
    CU_ASSERT_EQUAL(of_64(0, 0, 0), 64);
    CU_ASSERT_EQUAL(of_64(1024, 65536, 4096), 64);
    CU_ASSERT_EQUAL(of_64(128, 65536, 0), 8);
    CU_ASSERT_EQUAL(of_64(1024, 1024, 0), 12);
    CU_ASSERT_EQUAL(of_64(128, 1024, 40), 5);
}

static void test_one_loop_always_runs(void)
{
    CU_ASSERT_EQUAL(of_64(1, 0, 0), 1);
    CU_ASSERT_EQUAL(of_64(0, 1, 1), 1);
}

static const struct unit_test tests[] = {UNIT_TEST(test_the_tightest_limit_decides),
                                         UNIT_TEST(test_one_loop_always_runs)};
UNIT_MAIN("loop_count", tests)
