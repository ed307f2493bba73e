/* apply-sim FIRST [LAST]: plays sim/apply_sim.h with these seeds; one seed alone is logged line by line. */
#include "sim/apply_sim.h"
#include "sim/sim_seeds.h"

static const char *play(uint64_t seed, FILE *log)
{
    static struct apply_result r;
    apply_sim(seed, &r, log);
    if (log != NULL)
        fprintf(log, "%u steps, %u PubAcks, %u sourced, %u digests compared, %u restarts, %u wipes\n",
                r.steps, r.acked, r.sourced, r.compared, r.restarts, r.wipes);
    return r.failed ? r.violation : NULL;
}

int main(int argc, char **argv)
{
    return sim_seeds_main(argc, argv, play);
}
