/* pipeline-sim FIRST [LAST]: mirrors, sources, a work queue and redrives; one seed alone is traced. */
#include "sim/pipeline_sim.h"
#include "sim/sim_seeds.h"

int main(int argc, char **argv)
{
    return sim_seeds_main(argc, argv, pipeline_sim);
}
