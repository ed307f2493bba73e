/* jobs_sim.h: simulates dead letters and redrives between streams of every durability, under power cuts.
 *
 * Four servers hold a stream of jobs and a dead-letter stream, each with one replica or three. The seed
 * modulo JOBS_MODES selects the servers' mode, and a stream with one replica may have `persist_mode: async`.
 * The jobs lie in a work queue or an interest stream, perhaps with a max_age, or in a limits stream. They are
 * synced before the first round. In each round, workers give jobs up and an operator redrives them while some
 * disks hang. Those servers then lose power. At the end the workers finish all jobs. The simulation checks
 * that:
 *
 *   1. A worker has finished every job that was stored.
 *   2. Neither a queue nor the dead-letter stream keeps a message.
 *   3. After a purge of the dead letters, a redrive counts the held jobs and leaves them, and one with
 *      `without_letter` brings exactly those back.
 *
 * A seed determines the whole run. Single-threaded. */
#ifndef SIM_JOBS_SIM_H
#define SIM_JOBS_SIM_H

#include "sim/sim_seeds.h"

enum jobs_mode { JOBS_SYNCED, JOBS_WRITTEN, JOBS_INTERVAL, JOBS_WRITTEN_AND_INTERVAL, JOBS_MODES };

/* What all runs so far have seen, to show that they reach the cases that matter. */
struct jobs_totals {
    unsigned terminated, redriven, without_letter;
};
extern struct jobs_totals jobs_totals;

sim_run_fn jobs_sim;

#endif
