/* mqtt_sim.h: random histories of MQTT sessions on one server, in a cluster and on leaf nodes, checked
 * against a model of the standard.
 *
 * A publisher sends numbered messages to five topics and retransmits as MQTT prescribes. Persistent
 * subscribers of both versions, with small windows, acknowledge late, drop their connections, take their own
 * sessions over and move between servers, which are stopped, killed and cut off. Disks fill up, and JetStream
 * requests are refused or dropped. The subscribers add and remove filters, and in two seeds of seven the
 * servers convert the sessions between queues and consumers. Each subscriber checks every packet:
 *
 * - QoS 2 arrives exactly once and in order. QoS 1 arrives in order without gaps.
 * - A message that is sent again has DUP and its first packet id, for QoS 1 unless a server has failed
 *   meanwhile.
 * - With queues, overlapping filters bring one copy, and the order holds across topics and QoS.
 * - The window is never exceeded, and the session is always present.
 * - A delayed will arrives once, before the first message of a clean start with its client id.
 * - In most seeds a stream captures the topics. It has each acknowledged message, in order, and a second copy
 *   only if the client has repeated a message of QoS 1.
 * - In a quarter of the seeds an absent session fills a small store, and later gets all that was
 * acknowledged.
 * - Each filter of a share name gets one copy of a NATS message, also of one with the headers of QoS 1.
 *
 * At the end everything has arrived, a shared subscription's messages at one of its members at least, and
 * nothing is left in the streams once the sessions have ended. Single-threaded; the seed determines the run.
 */
#ifndef SIM_MQTT_SIM_H
#define SIM_MQTT_SIM_H

#include "sim/sim_seeds.h"

struct mqtt_sim_totals {
    unsigned received, resent, takeovers, moves, restarts, full_disks, full_stores, refusals, captured;
};

/* Runs one seed. Returns the violation, or NULL. */
sim_run_fn mqtt_sim;

/* Returns what has happened in all runs of this process. */
struct mqtt_sim_totals mqtt_sim_totals(void);

#endif
