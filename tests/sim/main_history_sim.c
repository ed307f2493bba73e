/* history-sim FIRST [LAST]: plays the histories of these seeds on simulated servers. A single seed that fails
 * is shrunk, and the short history is printed. */
#include "sim/history/history.h"
#include "sim/sim_seeds.h"

static const char *play(uint64_t seed, FILE *log)
{
    static char failure[1024];
    const struct history_target *t = history_sim_target(seed);
    const char *found = history_run(t, seed, NULL);
    if (found == NULL)
        return NULL;
    (void)snprintf(failure, sizeof failure, "%s", found);
    if (log != NULL)
        (void)history_shrink(t, seed, log);
    return failure;
}

int main(int argc, char **argv)
{
    return sim_seeds_main(argc, argv, play);
}
