/* mqtt_hubs_sim.h: forwarding queues between a leaf node and its two hubs.
 *
 * The seed selects a cell: the leaf node is a cluster or a single server, and it extends the JetStream of its
 * first hub or stays apart in one of several ways. The seed also draws which sides have a domain, which
 * members have the second remote, the addresses of the remotes, and the side that stores the streams. A
 * device on each server publishes while links are cut, servers are killed and leaders step down, at times for
 * longer than the duplicate window. Each side has an offline session, and all have the same client ID.
 *
 * - Every session gets each acknowledged message of all sides, and none of QoS 2 twice.
 * - The leaf node and each hub end with the retained value that the other has written last.
 *
 * Single-threaded; the seed determines the run. */
#ifndef SIM_MQTT_HUBS_SIM_H
#define SIM_MQTT_HUBS_SIM_H

#include "sim/sim_seeds.h"

enum { MQTT_HUBS_CELLS = 7 };

/* Runs one seed. Returns the violation, or NULL. */
sim_run_fn mqtt_hubs_sim;

#endif
