/* Scripted cases of one failed allocation, and the injector itself. */
#include "sim/cluster_rig.h"
#include "sim/sim_alloc.h"
#include "unit.h"

#include <stdlib.h>

static void test_only_the_chosen_server_fails(void)
{
    int64_t live = sim_alloc_live();
    struct cluster_rig r;
    rig_open(&r, 1, 3, "");
    CU_ASSERT(sim_alloc_live() > live);
    rig_stop(&r, 2);
    sim_alloc_fail(sim_server_host(r.servers[2]), 1);
    uint64_t count = sim_alloc_count();
    CU_ASSERT(rig_create(&r, 0, "\"num_replicas\":2"));
    CU_ASSERT(sim_alloc_count() > count && !sim_alloc_has_failed());

    sim_alloc_fail(NULL, 1);
    void *volatile own = malloc(1);
    CU_ASSERT(own != NULL && !sim_alloc_has_failed());
    free(own);
    rig_run(&r, 5 * RIG_SECOND);
    CU_ASSERT(sim_alloc_has_failed());
    rig_close(&r);
    CU_ASSERT_EQUAL(sim_alloc_live(), live);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_only_the_chosen_server_fails),
};
UNIT_MAIN("failed_allocations", tests)
