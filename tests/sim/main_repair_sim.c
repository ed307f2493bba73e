/* repair-sim FIRST [LAST]: runs sim/repair_sim.h with these seeds. A single seed is traced. */
#include "sim/repair_sim.h"
#include "sim/sim_seeds.h"
#include "store/file_store.h"

uint64_t __wrap_file_store_block_size(const struct file_store_sizing *sizing);
uint64_t __wrap_file_store_block_size(const struct file_store_sizing *sizing)
{
    (void)sizing;
    return REPAIR_BLOCK_SIZE;
}

int main(int argc, char **argv)
{
    return sim_seeds_main(argc, argv, repair_sim_run);
}
