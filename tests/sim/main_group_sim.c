/* group-sim FIRST [LAST]: games of a replicated stream; one seed alone is told line by line. */
#include "sim/group_sim.h"
#include "sim/sim_seeds.h"

static const char *play(uint64_t seed, FILE *log)
{
    static struct group_result r;
    group_sim(seed, &r, log);
    if (log != NULL)
        fprintf(log, "%u published, %u acknowledged, %u removed, %u batches, %u lives ended, %u leaders\n",
                r.published, r.acked, r.removed, r.batches, r.crashes, r.leaders);
    return r.failed ? r.violation : NULL;
}

int main(int argc, char **argv)
{
    return sim_seeds_main(argc, argv, play);
}
