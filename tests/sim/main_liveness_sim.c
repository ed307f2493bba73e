/* liveness-sim FIRST [LAST]: runs sim/liveness_sim.h with these seeds; one seed alone is logged line by line.
 */
#include "sim/liveness_sim.h"

int main(int argc, char **argv)
{
    return sim_seeds_main(argc, argv, liveness_sim);
}
