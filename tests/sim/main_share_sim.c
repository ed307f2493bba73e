/* share-sim FIRST [LAST]: simulates accounts with imports and exports for each of these seeds. */
#include "sim/share_sim.h"
#include "sim/sim_seeds.h"

static const char *play(uint64_t seed, FILE *log)
{
    static struct share_result r;
    (void)log;
    share_sim(seed, &r);
    return r.failed ? r.violation : NULL;
}

int main(int argc, char **argv)
{
    return sim_seeds_main(argc, argv, play);
}
