/* fabric-sim FIRST [LAST]: games of servers that belong together; one seed alone is told line by line. */
#include "sim/fabric_sim.h"
#include "sim/sim_seeds.h"

static const char *play(uint64_t seed, FILE *log)
{
    static struct fabric_result r;
    fabric_sim(seed, (enum fabric_shape)(seed % 4), &r, log);
    if (log != NULL)
        fprintf(log,
                "%u messages, %u deliveries, %u answers, %u refusals; %u cuts, %u delays, %u resets, %u "
                "lives, %u jumps\n",
                r.messages, r.deliveries, r.answers, r.refusals, r.cuts, r.delays, r.resets, r.lives,
                r.jumps);
    return r.failed ? r.violation : NULL;
}

int main(int argc, char **argv)
{
    return sim_seeds_main(argc, argv, play);
}
