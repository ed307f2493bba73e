/* js-sim FIRST [LAST]: simulates JetStream on one server for each of these seeds. */
#include "sim/js_sim.h"
#include "sim/sim_seeds.h"

static const char *play(uint64_t seed, FILE *log)
{
    static struct js_result r;
    (void)log;
    js_sim(seed, &r);
    return r.failed ? r.violation : NULL;
}

int main(int argc, char **argv)
{
    return sim_seeds_main(argc, argv, play);
}
