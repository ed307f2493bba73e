/* sim_seeds.h: runs a simulation over a range of seeds, for tests, planted-bug tests and command-line
 * programs. Single-threaded. */
#ifndef SIM_SEEDS_H
#define SIM_SEEDS_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

/* Runs one seed. Returns the violation, valid until the next run, or NULL if there was none. `log`, unless
 * NULL, gets a trace. */
typedef const char *sim_run_fn(uint64_t seed, FILE *log);

/* Runs the seeds from 1 to `usual`. In the environment, SEEDS=1000 selects the first thousand and SEED=17
 * only that one. Prints the violations, and returns the number of seeds that failed. */
unsigned sim_seeds_run(uint64_t usual, sim_run_fn *play);

/* Returns the first seed up to `most` that fails, and prints its violation. Returns 0 if all pass. */
uint64_t sim_seeds_find(uint64_t most, sim_run_fn *play);

/* Plants a bug by setting the test's enum `*bug`, whose value 0 means none, and takes it out again. Returns
 * true if a seed up to `most` fails with the bug and passes without it. */
bool sim_seeds_find_bug(unsigned *bug, unsigned which, uint64_t most, sim_run_fn *play);

/* The main function of a program with the arguments FIRST [LAST]. A single seed is traced to stdout. Returns
 * 1 if a seed failed, and otherwise 0. */
int sim_seeds_main(int argc, char **argv, sim_run_fn *play);

#endif
