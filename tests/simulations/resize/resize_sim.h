/* resize_sim.h: a stream and its consumer change their size and their servers while servers crash.
 *
 * Five servers run a stream with one to five replicas. Clients scale it, move it and remove its peers, and
 * publish and consume meanwhile. Any number of servers may stop, be killed or lose power, but no disk is lost
 * and no server leaves the cluster. So no acknowledged message may be lost, and after the faults the stream
 * and the consumer must reach their targets. No confirmed ack may be forgotten.
 * Some power cuts hit the leader just after a change has begun, and its fsyncs may fail and drop their pages.
 * After that, changes must also end while one replica stays dead.
 * Clocks, links and disks have the troubles of conditions.h.
 * Single-threaded; the seed determines the run. */
#ifndef SIM_RESIZE_SIM_H
#define SIM_RESIZE_SIM_H

#include "sim/sim_seeds.h"

/* Plays one seed. Returns the violation, or NULL. */
sim_run_fn resize_sim;
/* Does the same with a short run, whose only fault is a power cut just after the consumer founds a group. */
sim_run_fn resize_sim_founding;

#endif
