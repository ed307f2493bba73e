/* cluster_game.h: three or four whole servers with JetStream, in one cluster, while links and servers fail.
 *
 * Clients of all servers publish to replicated streams, repeat what they had no good answer for, read by
 * durable consumers and acknowledge. They judge what they are told: an acknowledged message stays at its
 * place, once, in the order of the acknowledgements; what a consumer has confirmed does not come again. After
 * calm everything works again, and in the end the disks are compared: the same messages on each, and among
 * them all that were acknowledged.
 *
 * Where there are four, an operator moves streams from one server to another all the while.
 *
 * One seed is one game, of more than ten virtual minutes. Single-threaded. */
#ifndef SIM_CLUSTER_GAME_H
#define SIM_CLUSTER_GAME_H

#include "sim/cluster_world.h"

struct cluster_result {
    bool failed;
    char violation[1024];
    unsigned published, acked, duplicates, refused, delivered, confirmed; /* what was seen */
    struct cluster_faults faults;
    unsigned moves;
    int64_t span; /* virtual time */
    uint64_t digest;
};

/* `log` may be NULL: else it gets what happens, and the servers' logs. */
void cluster_game(uint64_t seed, struct cluster_result *out, FILE *log);

#endif
