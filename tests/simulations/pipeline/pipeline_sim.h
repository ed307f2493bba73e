/* pipeline_sim.h: a pipeline against a model of what each of its streams must hold.
 *
 *     hub (one server or three)                              leaf node
 *     O  the origin: limits or work queue, file or memory    M  mirrors O, if that has limits retention
 *     T  has O as its source                                 C  mirrors T
 *     Q  a work queue with the consumer w; D takes w's dead letters
 *     F  a work queue or an interest stream that has the stream E as its source
 *
 * O is backed up, restored and created again. M is sealed, or has a limit. The consumer's filters change, it
 * is reset, and its dead letters are redriven. Servers stop, are killed and lose power, leaders change, and
 * the leaf connection is cut. The model requires:
 *
 *   - T gets every message of O, unless O lost it before T could. It gets one twice only from an older
 * backup.
 *   - C equals T. M holds one history of O: it equals O, or has stopped and says so, and obeys its own rules.
 *   - A direct get of O on the leaf node returns O's last message, or finds no responder.
 *   - Q keeps each job until it is acknowledged. A dead letter comes back only by a redrive, and once.
 *     A redrive into a full Q evicts nothing.
 *   - F gets each message of E once, also after it has removed that message and both were restored.
 *
 * Single-threaded. The same seed is the same history. */
#ifndef SIM_PIPELINE_SIM_H
#define SIM_PIPELINE_SIM_H

#include <stdint.h>
#include <stdio.h>

/* Plays one seed: an odd one with one hub server, an even one with three. Returns the violation, which is
 * valid until the next call, or NULL. `log` may be NULL. */
const char *pipeline_sim(uint64_t seed, FILE *log);
/* Plays one script: a server leads the queue before it has learned of a new filter. */
const char *pipeline_sim_old_filter(uint64_t seed, FILE *log);

#endif
