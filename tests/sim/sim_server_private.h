/* sim_server_private.h: the state that sim_server.c (whole servers) and sim_client.c (their clients) share.
 * Private to them; sim_server.h is the interface. Single-threaded. */
#ifndef SIM_SERVER_PRIVATE_H
#define SIM_SERVER_PRIVATE_H

#include "sim/sim_server.h"

#define SIM_CLIENT_PORT 4222

enum { DEPLOYMENT_SERVERS = 16, DEPLOYMENT_CLIENTS = 4200 };

/* One simulated world with all its servers and clients. */
struct deployment {
    struct sched *sched;
    struct sim_world *world;
    struct sim_host *client_host;
    struct sim_env *client_env;
    struct env_loop *loop; /* of the clients */
    struct sim_server *servers[DEPLOYMENT_SERVERS];
    unsigned server_count;
    struct sim_client *clients[DEPLOYMENT_CLIENTS];
    unsigned client_count;
    FILE *log;                            /* NULL: no log */
    const char *const *expected_warnings; /* NULL: the logs are not watched */
    char unexpected_warning[400];
    struct sim_bucket *bucket;
};

struct sim_server {
    struct deployment *deployment;
    unsigned number; /* from 0 */
    struct sim_host *host;
    struct sim_env *env;   /* NULL while the server is down */
    struct sim_disk *disk; /* NULL: none */
    enum sim_end end;      /* how the server will end, after `end_in` more disk calls */
    uint64_t end_in;       /* 0: no end is planned */
    unsigned loops;
    struct log *log;
    struct server *server; /* NULL while the server is down */
    bool done;
    int64_t skew;  /* see sim_server_skew */
    bool stalled;  /* see sim_server_stall */
    char *refusal; /* during sim_server_try: gets the fatal log line */
};

/* Prints the message and ends the test program. */
__attribute__((format(printf, 1, 2), noreturn)) void sim_die(const char *fmt, ...);

/* Creates the clients' loop. */
void deployment_open_clients(struct deployment *t);
/* Stops and frees that loop, with its connections. */
void deployment_close_clients(struct deployment *t);
/* Frees the clients, after the world has ended. */
void deployment_free_clients(struct deployment *t);

#endif
