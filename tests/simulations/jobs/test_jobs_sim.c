/* Runs jobs_sim.h, also with planted bugs. In the environment, SEEDS sets the number of seeds, and SEED
 * selects one. */
#include "jetstream/config/consumer_settings.h"
#include "jetstream/consumer/dead_copy.h"
#include "simulations/jobs/jobs_sim.h"
#include "unit.h"

enum { BUG_SEEDS = 200 };

static enum {
    NO_BUG,
    LETTER_UNSYNCED,  /* a stream confirms a dead letter before its fsync */
    REDRIVE_UNSYNCED, /* it does so with a redriven message */
    JOBS_NOT_SPARED,  /* max_age does not wait for dead letters */
} bug;

__typeof__(dead_copy_must_sync_before_ack) __real_dead_copy_must_sync_before_ack,
    __wrap_dead_copy_must_sync_before_ack;
bool __wrap_dead_copy_must_sync_before_ack(slice hdr)
{
    return bug != (dead_copy_addressee(hdr).len > 0 ? REDRIVE_UNSYNCED : LETTER_UNSYNCED) &&
           __real_dead_copy_must_sync_before_ack(hdr);
}

__typeof__(stream_max_age_awaits_dead_letters) __real_stream_max_age_awaits_dead_letters,
    __wrap_stream_max_age_awaits_dead_letters;
bool __wrap_stream_max_age_awaits_dead_letters(const struct stream_config *c)
{
    return bug != JOBS_NOT_SPARED && __real_stream_max_age_awaits_dead_letters(c);
}

static const char *play_written(uint64_t n, FILE *log)
{
    return jobs_sim(n * JOBS_MODES + JOBS_WRITTEN, log);
}

static const char *play_interval(uint64_t n, FILE *log)
{
    return jobs_sim(n * JOBS_MODES + JOBS_INTERVAL, log);
}

static void test_seeds(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(12, jobs_sim), 0);
    /* Few seeds end with held jobs. */
    for (uint64_t seed = 13; seed <= BUG_SEEDS && jobs_totals.without_letter == 0; seed++)
        CU_ASSERT_PTR_NULL(jobs_sim(seed, NULL));
    CU_ASSERT(jobs_totals.terminated > 0 && jobs_totals.redriven > 0 && jobs_totals.without_letter > 0);
}

static void test_an_unsynced_dead_letter_is_found(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, LETTER_UNSYNCED, BUG_SEEDS, play_written));
    CU_ASSERT(sim_seeds_find_bug(&bug, LETTER_UNSYNCED, BUG_SEEDS, play_interval));
}

static void test_an_unsynced_redrive_is_found(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, REDRIVE_UNSYNCED, BUG_SEEDS, play_written));
    CU_ASSERT(sim_seeds_find_bug(&bug, REDRIVE_UNSYNCED, BUG_SEEDS, play_interval));
}

static void test_a_job_that_max_age_removes_is_found(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, JOBS_NOT_SPARED, BUG_SEEDS, jobs_sim));
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_seeds),
    UNIT_LONG_TEST(test_an_unsynced_dead_letter_is_found),
    UNIT_LONG_TEST(test_an_unsynced_redrive_is_found),
    UNIT_LONG_TEST(test_a_job_that_max_age_removes_is_found),
};
UNIT_MAIN("dead letters and redrives under power cuts, simulated", tests)
