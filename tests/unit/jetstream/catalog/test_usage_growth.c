/* What counts as an account's growth, for a server that has one stream with three replicas. */
#include "jetstream/catalog/account_usage.h"
#include "unit.h"

enum { HOLDER, OTHER_HOLDER, STRANGER /* has no replica of that stream */, MEMBERS };

static struct account_usage usage;
static struct usage_history histories[MEMBERS];

static void report(unsigned member, uint64_t bytes)
{
    struct usage_history *const members[] = {&histories[0], &histories[1], &histories[2]};
    account_usage_follow(&usage, USAGE_ALL, STORE_FILE, members[member], bytes, members, MEMBERS);
}

/* The stream has 1000 bytes. Beside it, the first holder has 300 and the stranger 5000. */
static void begin(void)
{
    memset(&usage, 0, sizeof usage);
    memset(histories, 0, sizeof histories);
    account_usage_add_opened(&usage, 3, STORE_FILE, 1000);
    report(HOLDER, 1300);
    report(OTHER_HOLDER, 1000);
    report(STRANGER, 5000);
}

static struct usage_growth growth(void)
{
    return account_usage_growth(&usage, 3, STORE_FILE, 0);
}

static void opened_streams_and_first_reports_are_no_growth(void)
{
    begin();
    CU_ASSERT_EQUAL(account_usage_local(&usage, USAGE_ALL, STORE_FILE), 1000);
    CU_ASSERT(growth().here == 0 && growth().on_peers == 0 && growth().in_quota == 0);
}

static void replicated_bytes_count_once(void)
{
    begin();
    account_usage_add(&usage, 3, STORE_FILE, 100);
    report(HOLDER, 1400);
    CU_ASSERT_EQUAL(growth().on_peers, 100);
    report(OTHER_HOLDER, 1100);
    CU_ASSERT(growth().here == 100 && growth().on_peers == 100 && growth().in_quota == 100);
    CU_ASSERT_EQUAL(account_usage_growth(&usage, 3, STORE_FILE, 100).on_peers, 0);
}

static void streams_without_a_replica_here_count(void)
{
    begin();
    report(STRANGER, 5600);
    CU_ASSERT(growth().here == 0 && growth().on_peers == 600 && growth().in_quota == 200);
    report(HOLDER, 1000);
    CU_ASSERT_EQUAL(growth().on_peers, 300);
}

static void a_removal_counts_once_in_any_order_of_the_reports(void)
{
    static const uint64_t after[MEMBERS] = {900, 600, 5000};
    for (unsigned first = 0; first < MEMBERS; first++) {
        begin();
        account_usage_add(&usage, 3, STORE_FILE, -400);
        for (unsigned i = first; i < first + MEMBERS; i++) {
            report(i % MEMBERS, after[i % MEMBERS]);
            CU_ASSERT_EQUAL(growth().on_peers, -400);
        }
        report(HOLDER, 950);
        CU_ASSERT_EQUAL(growth().on_peers, -350);
    }
}

static void a_member_that_fetches_its_replicas_again_adds_nothing(void)
{
    begin();
    report(OTHER_HOLDER, 0);
    int64_t before = growth().on_peers;
    report(OTHER_HOLDER, 500);
    report(OTHER_HOLDER, 1000);
    CU_ASSERT(before <= 0 && growth().on_peers == before);
}

static void huge_reports_do_not_overflow(void)
{
    begin();
    report(STRANGER, INT64_MAX);
    report(HOLDER, INT64_MAX);
    CU_ASSERT(growth().on_peers > 0);
    report(STRANGER, 0);
    report(HOLDER, 0);
    CU_ASSERT(growth().on_peers <= 0);
}

static const struct unit_test tests[] = {
    UNIT_TEST(opened_streams_and_first_reports_are_no_growth),
    UNIT_TEST(replicated_bytes_count_once),
    UNIT_TEST(streams_without_a_replica_here_count),
    UNIT_TEST(a_removal_counts_once_in_any_order_of_the_reports),
    UNIT_TEST(a_member_that_fetches_its_replicas_again_adds_nothing),
    UNIT_TEST(huge_reports_do_not_overflow),
};

UNIT_MAIN("growth of an account", tests)
