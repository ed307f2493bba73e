/* matrix.h: the cells of the topology matrix.
 *
 * A cell is one scenario in one topology. On a single server the runner starts the server itself; in the
 * other topologies it starts topology/main.py in its place. README.md describes the topologies.
 *
 * One thread. A cell points into its script and lives as long as that. */
#ifndef TESTS_SCENARIO_MATRIX_H
#define TESTS_SCENARIO_MATRIX_H

#include "bytes.h"
#include "script.h"

struct cell {
    const struct scenario *scenario;
    enum topology topology;
};

/* Reads "all" or comma-separated topology names into a bit mask. Returns false for an unknown name. */
bool matrix_read_topologies(const char *list, unsigned *mask);

/* Returns true for about one cell in `every`. The choice depends only on the title and the topology, so
 * adding a scenario does not move others into or out of the sample. A sample leaves out the
 * scenarios that ask for a retry: they depend on the clock, and a topology makes every step slower. */
bool matrix_samples(struct cell cell, unsigned every);

/* Returns the number of processes that the cell starts, at least 1. A step in a loop counts once. */
unsigned cell_processes(struct cell cell);

#endif
