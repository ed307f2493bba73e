/* mqtt-sim FIRST [LAST]: runs sim/mqtt_sim.h with these seeds. A single seed is traced. */
#include "sim/mqtt_sim.h"

int main(int argc, char **argv)
{
    return sim_seeds_main(argc, argv, mqtt_sim);
}
