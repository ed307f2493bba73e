/* outage_sim.h: no outage is silent, and no alarm outlasts its cause.
 *
 * One, three or five servers have streams with one and with three replicas, each with a consumer and a
 * mirror. In each episode, some servers get a lasting trouble: they end, hang, are cut off, or have a disk
 * that stalls, fails or is full. Clients on the other servers keep publishing, pulling and reading the
 * mirrors.
 *
 *   - If a stream, consumer or mirror has not served for a minute, a problem of some server must name it. A
 *     problem of its stream also explains a consumer. A server whose JetStream hangs cannot name its streams,
 * so without a meta leader only that is reported.
 *   - After the troubles have ended, all of them serve again, and no problem about them remains.
 *
 * The check reads the servers' books directly, so only their own timers have looked for problems. A seed
 * determines the whole run. Single-threaded. */
#ifndef SIM_OUTAGE_SIM_H
#define SIM_OUTAGE_SIM_H

#include "sim/sim_seeds.h"

/* Runs one seed. Returns the violation, or NULL. */
sim_run_fn outage_sim;

#endif
