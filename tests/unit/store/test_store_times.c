/* A search by time in a block without a summary finds what a scan finds, also after the clock has stepped
 * back. */
#include "store_rig.h"

enum { MESSAGES = 700 };

static int64_t stamps[MESSAGES + 1];

static void check_all_times(struct rig *r)
{
    for (int64_t ts = NOW - 1; ts <= stamps[MESSAGES] + 1; ts += 3) {
        uint64_t wanted = 1, found;
        while (wanted <= MESSAGES &&
               (stamps[wanted] < ts || wanted % 7 == 0 || (wanted > 200 && wanted <= 300)))
            wanted++;
        CU_ASSERT_EQUAL_FATAL(store_seq_from_time(r->s, ts, &found), STORE_OK);
        CU_ASSERT_EQUAL_FATAL(found, wanted);
    }
}

static void test_a_search_by_time_agrees_with_a_scan(void)
{
    struct rig r;
    start(&r, 1);
    r.o.block_size = 1 << 20;
    up(&r);
    for (uint64_t i = 1, seq; i <= MESSAGES; i++) {
        stamps[i] = NOW + (int64_t)(i / 2 * 4) - (i > 400 && i <= 500 ? 300 : 0);
        const struct store_append a = {.ts = stamps[i], .subject = SLICE_LIT("a"), .data = SLICE_LIT("data")};
        CU_ASSERT_EQUAL_FATAL(store_append(r.s, &a, NOW, &seq), STORE_OK);
    }
    for (uint64_t seq = 1; seq <= MESSAGES; seq++) {
        if (seq % 7 == 0 || (seq > 200 && seq <= 300))
            drop(&r, seq, STORE_REMOVE);
    }
    check_all_times(&r);
    CU_ASSERT_EQUAL(store_sync_now(r.s), STORE_OK);
    die(&r, true);
    check_all_times(&r);
    down(&r);
    up(&r);
    check_all_times(&r);
    stop(&r);
}

static const struct unit_test tests[] = {UNIT_TEST(test_a_search_by_time_agrees_with_a_scan)};
UNIT_MAIN("searches by time", tests)
