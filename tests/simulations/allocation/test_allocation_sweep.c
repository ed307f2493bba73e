/* The sweep of sweep.h. By default it fails a sample of the allocations.
 *
 * SWEEP_STEP=1 in the environment fails every allocation. SWEEP=OPERATION selects one operation, and
 * SWEEP='OPERATION SERVERS REPLICAS N' one run, whose logs LOG=1 prints. */
#include "simulations/allocation/sweep.h"
#include "unit.h"

#include <inttypes.h>
#include <stdlib.h>

static void sweep(unsigned servers, unsigned replicas, uint64_t usual_step)
{
    const char *selection = getenv("SWEEP"), *step = getenv("SWEEP_STEP");
    struct sweep_plan plan = {servers, replicas, 0, step != NULL ? strtoull(step, NULL, 10) : usual_step};
    struct sweep_totals totals = {0};
    char name[64] = "";
    if (selection != NULL &&
        sscanf(selection, "%63s %u %u %" SCNu64, name, &plan.servers, &plan.replicas, &plan.first) == 4)
        plan.step = 0;
    if (plan.servers != servers || plan.replicas != replicas)
        return;
    /* A sample under a sanitizer has only some operations, and others for each deployment. */
    size_t apart = step == NULL && selection == NULL ? unit_amount(1, 5) : 1;
    for (size_t i = (servers + replicas) % apart; i < sweep_operation_count; i += apart) {
        if (plan.step > 0) /* The first allocations of most operations are alike. */
            plan.first = 1 + 7 * i % plan.step;
        if (name[0] == 0 || strcmp(name, sweep_operations[i].name) == 0)
            sweep_run(&sweep_operations[i], &plan, &totals);
    }
    printf("%u failed allocations: %u refused, %u without a reply, %u violations\n", totals.runs,
           totals.refused, totals.unanswered, totals.violations);
    CU_ASSERT(totals.runs > 0);
    CU_ASSERT_EQUAL(totals.violations, 0);
}

static void one_server(void)
{
    sweep(1, 1, 7);
}

static void one_replica_in_a_cluster(void)
{
    sweep(3, 1, 307);
}

static void three_replicas(void)
{
    sweep(3, 3, 307);
}

static const struct unit_test tests[] = {
    UNIT_TEST(one_server),
    UNIT_TEST(one_replica_in_a_cluster),
    UNIT_TEST(three_replicas),
};
UNIT_MAIN("allocation sweep", tests)
