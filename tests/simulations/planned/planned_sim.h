/* planned_sim.h: simulates busy clients of a cluster that has only planned events: step-downs, clean stops,
 * lame duck mode, scaling and moves. The clients use a server that the event does not stop. It checks:
 *
 *   1. Each request gets its right reply within a second, and no second one.
 *   2. The stream stores each publish once and in order, also equal ones without a reply subject.
 *   3. A worker that acknowledges at once gets each message once.
 *   4. No server logs a warning or an error, except about a stopped peer and plaintext passwords.
 *
 * A seed determines the whole run. Single-threaded. */
#ifndef SIM_PLANNED_SIM_H
#define SIM_PLANNED_SIM_H

#include "sim/sim_seeds.h"

sim_run_fn planned_sim;

#endif
