/* cluster-sim FIRST [LAST]: games of a cluster with JetStream; one seed alone is told line by line. */
#include "sim/cluster_sim.h"
#include "sim/sim_seeds.h"

static const char *play(uint64_t seed, FILE *log)
{
    static struct cluster_result r;
    cluster_sim(seed, &r, log);
    if (log != NULL)
        fprintf(log,
                "%u published, %u acknowledged, %u duplicates, %u refused, %u delivered, %u confirmed; %u "
                "cuts, %u resets, %u stops, %u kills, %u power cuts, %u conditions in %lld s\n",
                r.published, r.acked, r.duplicates, r.refused, r.delivered, r.confirmed, r.faults.cuts,
                r.faults.resets, r.faults.stops, r.faults.kills, r.faults.power_cuts, r.faults.conditions,
                (long long)(r.span / 1000000000));
    return r.failed ? r.violation : NULL;
}

int main(int argc, char **argv)
{
    return sim_seeds_main(argc, argv, play);
}
