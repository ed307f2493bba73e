/* resize-sim FIRST [LAST]: plays sim/resize_sim.h with these seeds; one seed alone is logged line by line. */
#include "sim/resize_sim.h"

int main(int argc, char **argv)
{
    return sim_seeds_main(argc, argv, resize_sim);
}
