/* conditions.h: the lasting troubles that the cluster simulations share, and the check that a server has
 * recovered from them. The troubles are wrong clocks, narrow and slow links, and stalled disks.
 *
 * The functions take the servers of one world, which are named s1, s2, ... Single-threaded. */
#ifndef SIM_CONDITIONS_H
#define SIM_CONDITIONS_H

#include "sim/sim_server.h"

enum {
    RECOVERY_S = 60,          /* after the faults have ended, every server is healthy within this time */
    ROUTE_QUEUE_MAX = 1 << 18 /* the bytes that may wait for a route of a server that has recovered */
};

/* Begins or ends one random trouble, drawn from RNG_FAULTS. A clock is wrong by at most `skew_s` seconds.
 * `log`, unless NULL, gets a line. */
void conditions_change(struct sim_server *const *servers, unsigned count, int64_t skew_s, FILE *log);
/* Ends all troubles. */
void conditions_clear(struct sim_server *const *servers, unsigned count);

/* Requests a monitoring endpoint such as "HEALTHZ" from a running server, as the system account's user s with
 * the password s. Returns the reply, which is valid until the next call, or "" after three seconds. */
const char *conditions_monitor(struct sim_server *, const char *endpoint);
/* Returns the most bytes that wait for one route of a running server. */
uint64_t conditions_route_queue(struct sim_server *);
/* Returns NULL if a running server is healthy and has exactly its routes, with short queues, and otherwise
 * the reason, which is valid until the next call. Health covers all of its Raft groups. */
const char *conditions_unrecovered(struct sim_server *);

#endif
