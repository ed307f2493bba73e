/* A stream keeps its messages while it is scaled and moved beside crashes (sim/resize_sim.h).
 *
 * SEEDS in the environment: how many are played; SEED: only that one. */
#include "sim/resize_sim.h"
#include "unit.h"

static void nothing_is_lost_and_every_change_ends(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(RESIZE_SIM_SEEDS, resize_sim), 0);
}

static const struct unit_test tests[] = {UNIT_TEST(nothing_is_lost_and_every_change_ends)};
UNIT_MAIN("scaling and moving beside crashes", tests)
