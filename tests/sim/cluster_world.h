/* cluster_world.h: what the simulations of a JetStream cluster share: three or four whole servers with one
 * client each, the faults that befall them, and the record of the first violation.
 *
 * A simulation embeds the struct as its first member. Each client subscribes to _P.N.* (PubAcks), _R.N
 * (deliveries, sid 2), _C.N.* (replies to acks) and _A.N.* (API replies), where N is the index of its server.
 * Single-threaded. */
#ifndef SIM_CLUSTER_WORLD_H
#define SIM_CLUSTER_WORLD_H

#include "sim/sim_frame.h"
#include "sim/sim_server.h"

#define MS     INT64_C(1000000)
#define SECOND INT64_C(1000000000)

enum { WORLD_SERVERS = 4 /* at most */ };

struct cluster_faults {
    unsigned cuts, resets, stops, kills, power_cuts, jumps, wipes;
};

struct cluster_world {
    /* Set before world_open. */
    unsigned size;
    FILE *log; /* NULL: none */
    /* A server that ends may lose its disk. No other one does until its health check has passed. */
    bool wipes;
    void (*take)(struct cluster_world *, struct sim_client *, const struct sim_frame *);

    struct sched *sched;
    struct sim_server *servers[WORLD_SERVERS];
    struct sim_client *clients[WORLD_SERVERS]; /* NULL: the server is down */
    char configs[WORLD_SERVERS][1024];
    bool down[WORLD_SERVERS];
    bool died[WORLD_SERVERS]; /* it has been killed or lost power at least once */
    unsigned wiped;           /* the server that has lost its disk and is not healthy yet, from 1; 0: none */
    struct sim_client *admin; /* polls that server's health; NULL while it is down */
    struct cluster_faults faults;
    bool failed;
    char violation[1024];
};

void world_open(struct cluster_world *, uint64_t seed);
/* Starts the servers that are down, then stops all in order. Their disks remain until sim_server_free. */
void world_stop(struct cluster_world *);

__attribute__((format(printf, 2, 3))) void world_say(struct cluster_world *, const char *fmt, ...);
__attribute__((format(printf, 2, 3))) void world_violation(struct cluster_world *, const char *fmt, ...);

/* Runs the servers, and hands what the clients receive to `take`. Returns early after a violation. */
void world_pass_time(struct cluster_world *, int64_t ns);
unsigned world_index_of(const struct cluster_world *, const struct sim_client *);
/* A random client whose server is up. At least one must be. */
struct sim_client *world_any_client(struct cluster_world *);

/* One random fault, or the end of one: a link is cut, reset or restored, a clock jumps, a server ends,
 * perhaps with the loss of its disk, or starts. */
void world_disturb(struct cluster_world *);
/* Restores all links and starts all servers. */
void world_restore(struct cluster_world *);

#endif
