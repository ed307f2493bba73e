/* guard_sim.h: the simulations of permissions and rate limits. A seed determines a whole run.
 * Single-threaded. */
#ifndef SIM_GUARD_SIM_H
#define SIM_GUARD_SIM_H

#include "sim/sim_seeds.h"

/* Draws a deployment (plan.h), and plays messages, replies, forged replies and reloads on it. Everything that
 * a connection receives must be allowed by the oracle (oracle.h), and everything that it demands must arrive.
 */
sim_run_fn guard_sim;

/* What all runs of guard_sim have checked, by the receiver's enum guest_kind. */
extern struct guard_totals {
    unsigned delivered[4], withheld[4];
} guard_totals;

/* Runs sources, workers, MQTT sessions or logins by callout with minimal lists, foreign traffic and a rate
 * limit. All allowed work must complete once, at about the allowed rate. */
sim_run_fn guarded_work_sim;

/* Draws a deployment, a subject that leads to the JetStream API, and a way to make a server or a responder
 * publish there. Only a request may arrive. The same way must still reach an ordinary subject. */
sim_run_fn api_target_sim;

#endif
