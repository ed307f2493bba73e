/* JetStream on a server that loses its power and whose disk fails: sim/js_sim.h.
 *
 * SEEDS in the environment: how many are played (2,000 before a release); SEED: only that one. */
#include "sim/js_sim.h"
#include "sim/sim_seeds.h"
#include "unit.h"

static struct js_result sum;

static const char *play(uint64_t seed, FILE *log)
{
    static struct js_result r;
    (void)log;
    js_sim(seed, &r);
    sum.published += r.published;
    sum.acked += r.acked;
    sum.duplicates += r.duplicates;
    sum.refused += r.refused;
    sum.delivered += r.delivered;
    sum.faults += r.faults;
    return r.failed ? r.violation : NULL;
}

static void test_seeds(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(12, play), 0);
    printf("%u published: %u acknowledged, %u duplicates, %u refused; %u delivered; %u faults\n",
           sum.published, sum.acked, sum.duplicates, sum.refused, sum.delivered, sum.faults);
    CU_ASSERT(sum.acked > 0 && sum.duplicates > 0 && sum.refused > 0 && sum.delivered > 0);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_seeds),
};
UNIT_MAIN("JetStream, simulated", tests)
