/* operator-sim FIRST [LAST]: runs sim/operator_sim.h with these seeds; one seed alone is logged line by line.
 */
#include "sim/operator_sim.h"

int main(int argc, char **argv)
{
    return sim_seeds_main(argc, argv, operator_sim);
}
