/* keys-sim FIRST [LAST]: games of ordering by key and dead letters in a cluster; one seed alone is traced. */
#include "sim/keys_sim.h"
#include "sim/sim_seeds.h"

static const char *play(uint64_t seed, FILE *log)
{
    static struct keys_result r;
    keys_sim(seed, &r, log);
    if (log != NULL)
        fprintf(log,
                "%u stored, %u deliveries, %u dead letters; %u cuts, %u stops, %u kills, %u power cuts\n",
                r.stored, r.delivered, r.dead, r.faults.cuts, r.faults.stops, r.faults.kills,
                r.faults.power_cuts);
    return r.failed ? r.violation : NULL;
}

int main(int argc, char **argv)
{
    return sim_seeds_main(argc, argv, play);
}
