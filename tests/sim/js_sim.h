/* js_sim.h: simulates JetStream on one server that loses power, is killed, and has a disk that fails and
 * fills up.
 *
 * Clients publish with message ids, retry what was not acknowledged, read and acknowledge. Whatever the
 * server has acknowledged or delivered must be stored once, at the same sequence, after its next restart. No
 * publisher may get "duplicate" for a message that is not stored. After the disk has recovered, the server
 * must work again.
 *
 * A seed determines the whole run, with several restarts of a server with 1 to 4 loops. Single-threaded. */
#ifndef SIM_JS_SIM_H
#define SIM_JS_SIM_H

#include "sim/sim_seeds.h"

#include <stdbool.h>
#include <stdint.h>

struct js_result {
    bool failed;
    char violation[1024];
    /* Counts of what happened. A run in which they are 0 proves nothing. */
    unsigned published, acked, duplicates, refused, delivered, faults;
};

/* Runs one seed and fills *out. */
void js_sim(uint64_t seed, struct js_result *out);
/* Does the same, and returns only the violation. */
sim_run_fn js_sim_run;

#endif
