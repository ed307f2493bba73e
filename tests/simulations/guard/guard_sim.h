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

/* Draws a user's plain lists or grants under the default settings, and lets it configure a stream with
 * subjects, external mirrors, sources, transforms, republishing, schedules and restores. It may read, write
 * and answer nothing beyond its rights, and its ordinary configurations must be accepted. */
sim_run_fn behalf_sim;

/* What all runs of behalf_sim have seen: configurations, and allowed reads and writes of foreign subjects. */
extern struct behalf_totals {
    unsigned accepted, refused, read, written;
} behalf_totals;

/* Draws a sequence of requests by one user with a deny entry: streams and sources that come and go, dead
 * letters, pushes, gets and pulls into streams, HTTP, and MQTT's streams. No denied byte may reach that user.
 */
sim_run_fn denied_sim;

/* What all runs of denied_sim have seen: replies of the API, and allowed messages that the user has read. */
extern struct denied_totals {
    unsigned accepted, refused, read;
} denied_totals;

/* Draws rights and stamped subjects, and lets senders publish over NATS, HTTP and MQTT, through a leaf node,
 * an import, a schedule and a get. Each message must arrive if it is allowed, and name its true sender. */
sim_run_fn sender_sim;

/* What all runs of sender_sim have seen: stamps by their way in, and refused messages. */
extern struct sender_totals {
    unsigned named[10], refused;
} sender_totals;

/* Draws consumers of every ack policy on interest streams and work queues, and workers with deny entries
 * beyond routes, gateways, leaf connections and imports. No message may leak, and none may be lost. */
sim_run_fn withheld_sim;

/* The rounds of withheld_sim in which a denied message was kept for a later worker, or went to another one.
 */
extern struct withheld_totals {
    unsigned kept, shared;
} withheld_totals;

#endif
