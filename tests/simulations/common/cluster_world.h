/* cluster_world.h: the common base of the JetStream cluster simulations. It runs three to five whole servers
 * with one client each, injects faults, and records the first violation.
 *
 * A simulation embeds the struct as its first member. Each client subscribes to _P.N.* (PubAcks), _R.N
 * (deliveries, sid 2), _C.N.* (replies to acks) and _A.N.* (API replies), where N is the index of its server.
 * Single-threaded. */
#ifndef SIM_CLUSTER_WORLD_H
#define SIM_CLUSTER_WORLD_H

#include "sim/events.h"
#include "sim/sim_frame.h"

#define MS     INT64_C(1000000)
#define SECOND INT64_C(1000000000)

enum { WORLD_SERVERS = 5 /* at most */ };

struct cluster_world {
    /* The caller sets the first five fields before world_open, and zeroes the rest. */
    unsigned size;
    FILE *log; /* NULL: none */
    /* A server that ends may lose its disk. No other one does until its health check has passed. */
    bool wipes;
    const char *jetstream; /* NULL, or more keys for that block, each after a comma */
    void (*take)(struct cluster_world *, struct sim_client *, const struct sim_frame *);

    struct sched *sched;
    struct sim_server *servers[WORLD_SERVERS];
    struct sim_client *clients[WORLD_SERVERS]; /* NULL: the server is down */
    char configs[WORLD_SERVERS][1024];
    bool died[WORLD_SERVERS]; /* it has been killed or lost power at least once */
    unsigned wiped;           /* the server that has lost its disk and is not healthy yet, from 1; 0: none */
    struct sim_client *admin; /* polls that server's health; NULL while it is down */
    struct event_site site;
    bool failed;
    char violation[1024];
};

/* Creates and starts `size` servers and their clients. The seed determines all that follows. */
void world_open(struct cluster_world *, uint64_t seed);
/* Starts the servers that are down, then stops all cleanly. Their disks remain until sim_server_free. */
void world_stop(struct cluster_world *);

/* Writes a line to the log, if there is one. */
__attribute__((format(printf, 2, 3))) void cluster_trace(struct cluster_world *, const char *fmt, ...);
/* Records a violation and sets `failed`. Only the first one is kept. */
__attribute__((format(printf, 2, 3))) void world_violation(struct cluster_world *, const char *fmt, ...);

/* Runs the servers, and hands what the clients receive to `take`. Returns early after a violation. */
void world_pass_time(struct cluster_world *, int64_t ns);
/* Returns the index of the client's server. The client must be one of `clients`. */
unsigned world_index_of(const struct cluster_world *, const struct sim_client *);
/* Returns a random client whose server is up. At least one must be. */
struct sim_client *world_any_client(struct cluster_world *);

/* Ends a running server by one of these events (events.h). site_start starts it again. */
void world_end(struct cluster_world *, unsigned server, uint32_t kinds);

/* Applies one random event to a server or its links, or ends one. */
void world_inject_fault(struct cluster_world *);
/* Draws from RNG_FAULTS, and returns true in one of n calls. */
bool world_fault_is_due(struct cluster_world *, unsigned n);
/* Restores all links, clocks and disks, and starts all servers. */
void world_restore(struct cluster_world *);
/* Does the same, and waits until all servers have recovered. After RECOVERY_S that is a violation. */
void world_recover(struct cluster_world *);

#endif
