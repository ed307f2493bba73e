/* A leaf node and its two hubs lose no acknowledged MQTT message (mqtt_hubs_sim.h). */
#include "simulations/mqtt/mqtt_hubs_sim.h"
#include "unit.h"

static void every_kind_of_leaf_node_forwards_to_both_hubs(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(MQTT_HUBS_CELLS, mqtt_hubs_sim), 0);
}

static const struct unit_test tests[] = {
    UNIT_TEST(every_kind_of_leaf_node_forwards_to_both_hubs),
};
UNIT_MAIN("MQTT between a leaf node and two hubs, simulated", tests)
