/* tier-sim FIRST [LAST]: simulations of tiered storage; one seed alone is traced. */
#include "sim/sim_seeds.h"
#include "tier_sim.h"

int main(int argc, char **argv)
{
    return sim_seeds_main(argc, argv, tier_sim);
}
