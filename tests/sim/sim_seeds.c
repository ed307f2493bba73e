#include "sim/sim_seeds.h"

#include <stdlib.h>

static bool is_lost(uint64_t seed, sim_run_fn *play, FILE *log)
{
    const char *violation = play(seed, log);
    if (violation != NULL)
        printf("seed %llu: %s\n", (unsigned long long)seed, violation);
    fflush(stdout);
    return violation != NULL;
}

unsigned sim_seeds_run(uint64_t usual, sim_run_fn *play)
{
    const char *only = getenv("SEED"), *many = getenv("SEEDS");
    uint64_t first = only == NULL ? 1 : strtoull(only, NULL, 10);
    uint64_t last = only != NULL ? first : many != NULL ? strtoull(many, NULL, 10) : usual;
    unsigned lost = 0;
    for (uint64_t seed = first; seed <= last; seed++)
        lost += is_lost(seed, play, NULL);
    return lost;
}

uint64_t sim_seeds_find(uint64_t most, sim_run_fn *play)
{
    for (uint64_t seed = 1; seed <= most; seed++) {
        if (is_lost(seed, play, NULL))
            return seed;
    }
    return 0;
}

bool sim_seeds_find_bug(unsigned *bug, unsigned which, uint64_t most, sim_run_fn *play)
{
    *bug = which;
    uint64_t seed = sim_seeds_find(most, play);
    *bug = 0;
    if (seed == 0)
        printf("no seed finds bug %u\n", which);
    return seed != 0 && !is_lost(seed, play, NULL);
}

int sim_seeds_main(int argc, char **argv, sim_run_fn *play)
{
    uint64_t first = argc > 1 ? strtoull(argv[1], NULL, 10) : 1;
    uint64_t last = argc > 2 ? strtoull(argv[2], NULL, 10) : first;
    unsigned lost = 0;
    for (uint64_t seed = first; seed <= last; seed++)
        lost += is_lost(seed, play, first == last ? stdout : NULL);
    printf("%llu seeds, %u failed\n", (unsigned long long)(last - first + 1), lost);
    return lost > 0;
}
