/* written_sim.h: simulates a cluster with `replica_ack: written`, whose servers end while their fsyncs hang.
 *
 * Three or five servers, plain or encrypted, hold a limits stream and a work queue, each with a durable
 * consumer. The mode comes from the servers' configuration or from the streams' metadata. Each round may
 * scale a stream, lets disks hang and cuts a server off under load, and then has one of these crashes: a kill
 * of all servers, that beside a power cut, a power cut of one server, of each in turn, of all but one or of
 * all. The servers return in any order, and clients go on meanwhile. The simulation checks that:
 *
 *   1. An acknowledged message keeps its sequence, and a confirmed ack is not undone, unless a quorum has
 * lost power at once.
 *   2. A quorum loses only messages that were acknowledged within 150 ms of each other, and no earlier than
 *      100 ms before the disks began to hang.
 *   3. Every server recovers without an operator, and every stream serves.
 *   4. The consumers deliver every message that their streams have.
 *   5. The replicas are equal.
 *
 * A seed determines the whole run. Single-threaded. */
#ifndef SIM_WRITTEN_SIM_H
#define SIM_WRITTEN_SIM_H

#include "sim/sim_seeds.h"

/* What all runs so far have seen, to show that they reach the cases that matter. */
struct written_totals {
    unsigned acked;
    unsigned acked_unsynced; /* while every disk hung */
    unsigned lost;           /* as rule 2 allows */
};
extern struct written_totals written_totals;

sim_run_fn written_sim;

#endif
