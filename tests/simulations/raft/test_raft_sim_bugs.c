/* The Raft simulation finds each bug that raft/bug.h plants in the engine, as the violation that the bug
 * causes. This program is built with RAFT_WITH_BUGS. Some bugs show in one of several hundred seeds, so each
 * test names the seed at which its search starts. That seed only saves time: update it if the test prints
 * another. */
#include "raft/bug.h"
#include "simulations/raft/raft_sim.h"
#include "unit.h"

int raft_bug;

#define VOTES    "one vote"
#define ELECTION "election safety"
#define COMPLETE "leader completeness"
#define MACHINE  "state machine safety"
#define LIVENESS "liveness"
#define SNAPSHOT "to the snapshot of"

enum { SEARCHED_SEEDS = 3000 };

static bool fails_with(enum raft_bug_number bug, uint64_t seed, const char *says)
{
    struct raft_sim_options o = {.faults = RAFT_FAULT_ALL};
    struct raft_plan p;
    struct raft_result r;
    raft_plan_make(&p, seed, &o);
    raft_bug = (int)bug;
    raft_plan_run(&p, &r, NULL);
    raft_bug = RAFT_BUG_NONE;
    raft_plan_free(&p);
    return r.failed && strstr(r.violation, says) != NULL;
}

/* Returns the first seed from `first` on that has this violation with the bug. Requires that the seed passes
 * without the bug. */
static uint64_t is_found(enum raft_bug_number bug, uint64_t first, const char *says)
{
    uint64_t seed = first;
    while (seed < first + SEARCHED_SEEDS && !fails_with(bug, seed, says))
        seed++;
    CU_ASSERT_FATAL(seed < first + SEARCHED_SEEDS);
    if (seed != first)
        printf("bug %d is found by seed %llu, not by %llu\n", (int)bug, (unsigned long long)seed,
               (unsigned long long)first);
    CU_ASSERT_FALSE(fails_with(RAFT_BUG_NONE, seed, ""));
    return seed;
}

static void a_vote_told_before_it_is_synced(void)
{
    is_found(RAFT_BUG_VOTE_BEFORE_SYNC, 1054, VOTES);
}

/* An entry of an earlier term must be counted, lost with its leader and overwritten. */
static void entries_of_an_earlier_term_committed_by_count(void)
{
    is_found(RAFT_BUG_COMMIT_OLD_TERM, 174, COMPLETE);
}

static void entries_stored_without_a_look_at_the_one_before(void)
{
    is_found(RAFT_BUG_NO_LOG_MATCHING, 13, MACHINE);
}

static void a_vote_forgotten_at_a_restart(void)
{
    is_found(RAFT_BUG_FORGET_VOTE, 101, VOTES);
}

static void two_membership_changes_at_once(void)
{
    is_found(RAFT_BUG_TWO_CHANGES, 16, ELECTION);
}

static void entries_acknowledged_before_they_are_synced(void)
{
    is_found(RAFT_BUG_ACK_BEFORE_SYNC, 72, MACHINE);
}

static void a_snapshot_older_than_the_commit(void)
{
    is_found(RAFT_BUG_OLD_SNAPSHOT, 148, SNAPSHOT);
}

static void damaged_entries_served(void)
{
    is_found(RAFT_BUG_SERVE_DAMAGED, 65, MACHINE);
}

static void a_lost_tail_unnoticed(void)
{
    is_found(RAFT_BUG_NO_PROMISE, 112, COMPLETE);
}

static void votes_without_comparing_logs(void)
{
    is_found(RAFT_BUG_VOTE_ANY_LOG, 4, COMPLETE);
}

static void a_delayed_entry_cuts_off_later_ones(void)
{
    is_found(RAFT_BUG_TRUNCATE_ON_OLD, 524, LIVENESS);
}

static void acknowledgements_of_learners_counted(void)
{
    is_found(RAFT_BUG_COUNT_NON_MEMBERS, 1524, COMPLETE);
}

static void a_repeated_vote_counted_twice(void)
{
    is_found(RAFT_BUG_DOUBLE_COUNT_VOTE, 24, ELECTION);
}

static void votes_of_a_wiped_member_counted(void)
{
    is_found(RAFT_BUG_EMPTY_VOTES_COUNT, 48, COMPLETE);
}

static void a_leader_that_ignores_a_later_term(void)
{
    is_found(RAFT_BUG_KEEP_OLD_TERM_LEADER, 4, ELECTION);
}

/* A plan that fails is shortened, and still fails in the same way. */
static void a_failing_plan_is_shortened(void)
{
    struct raft_sim_options o = {.faults = RAFT_FAULT_ALL};
    struct raft_plan p;
    struct raft_result first, again;
    raft_plan_make(&p, is_found(RAFT_BUG_NO_LOG_MATCHING, 13, MACHINE), &o);
    raft_bug = RAFT_BUG_NO_LOG_MATCHING;
    raft_plan_run(&p, &first, NULL);
    size_t before = p.action_count;
    unsigned runs = raft_plan_shrink(&p, first.violation, 25);
    raft_plan_run(&p, &again, NULL);
    raft_bug = RAFT_BUG_NONE;
    CU_ASSERT(first.failed && runs > 0 && p.action_count < before);
    CU_ASSERT(again.failed && strncmp(again.violation, first.violation, strlen(MACHINE)) == 0);
    raft_plan_free(&p);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_vote_told_before_it_is_synced),
    UNIT_TEST(entries_of_an_earlier_term_committed_by_count),
    UNIT_TEST(entries_stored_without_a_look_at_the_one_before),
    UNIT_TEST(a_vote_forgotten_at_a_restart),
    UNIT_TEST(two_membership_changes_at_once),
    UNIT_TEST(entries_acknowledged_before_they_are_synced),
    UNIT_TEST(a_snapshot_older_than_the_commit),
    UNIT_TEST(damaged_entries_served),
    UNIT_TEST(a_lost_tail_unnoticed),
    UNIT_TEST(votes_without_comparing_logs),
    UNIT_TEST(a_delayed_entry_cuts_off_later_ones),
    UNIT_TEST(acknowledgements_of_learners_counted),
    UNIT_TEST(a_repeated_vote_counted_twice),
    UNIT_TEST(votes_of_a_wiped_member_counted),
    UNIT_TEST(a_leader_that_ignores_a_later_term),
    UNIT_TEST(a_failing_plan_is_shortened),
};

UNIT_MAIN("raft in the simulator, with mistakes", tests)
