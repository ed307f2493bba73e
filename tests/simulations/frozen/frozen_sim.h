/* frozen_sim.h: a directory of the store cannot be changed, and an operator repairs that later.
 *
 * The directory is that of a stream, its messages, a consumer or a Raft group, on a single server or a member
 * of a cluster. It is read-only or belongs to another user, from before or after a stop, a kill or a power
 * cut. The server starts several times meanwhile, and may run on after the repair. A client publishes,
 * deletes, purges and acknowledges messages, and creates, updates and deletes streams and consumers.
 *
 * A run fails if a start is refused or another stream does not serve. It also fails if, after the repair and
 * a restart, a confirmed change is lost or something that was deleted has returned. Single-threaded. */
#ifndef SIM_FROZEN_SIM_H
#define SIM_FROZEN_SIM_H

#include "sim/sim_seeds.h"

sim_run_fn frozen_sim;

#endif
