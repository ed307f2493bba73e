/* mqtt_copies_sim.h: MQTT messages of QoS 1 or 2 that need a second stored copy, while servers crash and
 * links fail.
 *
 * The seed selects the setup. In some, a sender's requests cross a service import, and a responder answers
 * each. In the others, the sender's leaf node keeps its sessions at a hub, which maps or imports the topic.
 * All devices have persistent sessions, repeat what is unacknowledged, and go offline at times.
 *
 * - The receiver gets every response or mapped message.
 * - With QoS 2 it gets each once, and the responder gets each request once.
 *
 * Single-threaded; the seed determines the run. */
#ifndef SIM_MQTT_COPIES_SIM_H
#define SIM_MQTT_COPIES_SIM_H

#include "sim/sim_seeds.h"

enum { MQTT_COPIES_SETUPS = 9 };

/* Runs one seed. Returns the violation, or NULL. */
sim_run_fn mqtt_copies_sim;

#endif
