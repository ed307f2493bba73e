/* cluster_rig.h: a simulated JetStream cluster for directed tests of membership, reads and repair.
 *
 * Servers are named s1, s2, ... and are numbered from 0 here. Clients belong to account A, and the stream
 * under test is S, with the subjects s.>. Connections are made again after a restart.
 * Functions that return bool give up after a minute of virtual time. Single-threaded. */
#ifndef SIM_CLUSTER_RIG_H
#define SIM_CLUSTER_RIG_H

#include "sim/sim_server.h"

#define RIG_MS         INT64_C(1000000)
#define RIG_SECOND     INT64_C(1000000000)
#define RIG_STREAM_DIR "/data/jetstream/A/streams/S"

enum { RIG_SERVERS_MAX = 6 };

struct cluster_rig {
    struct sim_server *servers[RIG_SERVERS_MAX];
    struct sim_client *clients[RIG_SERVERS_MAX][2]; /* of account A and of the system account; or NULL */
    unsigned count;
    unsigned requests;
    unsigned routes;       /* the configurations name the first so many servers */
    const char *jetstream; /* more keys for the jetstream block */
    const char *cluster;   /* more keys for the cluster block */
    const char *limits;    /* the jetstream block of account A, from the next reload or start on; or NULL */
    const char *accounts;  /* more accounts, likewise */
    const char *tag;       /* the server tag, likewise */
    const char *more;      /* more top-level keys, likewise */
    bool noise;            /* rig_publish makes bodies that do not compress */
    char reply[8192];      /* of the last request: its MSG line, headers and body, cut off if longer */
};

/* Starts `count` servers and waits until all are members. A single server runs without a cluster.
 * With LOG in the environment the logs are printed. RIG_SEED=N adds N to the seed, to show that a scripted
 * test does not depend on it. */
void rig_open(struct cluster_rig *, uint64_t seed, unsigned count, const char *jetstream);
/* Does the same with more keys for the cluster block. */
void rig_open_with(struct cluster_rig *, uint64_t seed, unsigned count, const char *jetstream,
                   const char *cluster);
/* Fills in a site for the events of events.h. The rig is its `ctx`. */
struct event_site;
void rig_site(struct cluster_rig *, struct event_site *, FILE *log);
/* Frees the servers and their clients. */
void rig_close(struct cluster_rig *);
/* Advances virtual time by `ns`. */
void rig_run(struct cluster_rig *, int64_t ns);
/* Starts one more server. */
void rig_grow(struct cluster_rig *);
/* Stops a server as a signal does. */
void rig_stop(struct cluster_rig *, unsigned server);
/* Kills a server, and lets its peers see their connections end. */
void rig_kill(struct cluster_rig *, unsigned server);
/* Starts a server that was stopped or killed, with its disk. */
void rig_start(struct cluster_rig *, unsigned server);
/* Does the same with a start that may be refused. Returns false then. */
bool rig_try_start(struct cluster_rig *, unsigned server);
/* Reloads a server's configuration, after a change of `jetstream`. */
bool rig_reload(struct cluster_rig *, unsigned server);
/* Cuts or restores the links between a server and all others. */
void rig_isolate(struct cluster_rig *, unsigned server, bool cut);
/* Holds back what one server sends to another, or lets it pass again. */
void rig_stall(struct cluster_rig *, unsigned from, unsigned to, bool on);
/* Limits what each other server sends to this one to so many bytes a second; 0 lifts the limit. */
void rig_narrow(struct cluster_rig *, unsigned server, int64_t rate);
/* Returns the bytes that the other servers have sent to this one. */
uint64_t rig_carried(struct cluster_rig *, unsigned server);
/* Makes the server the meta leader. */
bool rig_lead_meta(struct cluster_rig *, unsigned server);

/* Returns a new client of account A, or of the system account, that has subscribed to _A.*. */
struct sim_client *rig_client(struct cluster_rig *, unsigned server, bool system);
/* Sends one request and returns its reply; "" if none comes within `timeout`. */
const char *rig_request(struct cluster_rig *, unsigned server, bool system, const char *subject,
                        const char *body, int64_t timeout);
/* Sends one request as account A. Returns true if a reply with `wanted` comes within five seconds. */
bool rig_expect(struct cluster_rig *, unsigned server, const char *subject, const char *body,
                const char *wanted);
/* Repeats a request until its reply contains `wanted`. */
bool rig_await(struct cluster_rig *, unsigned server, const char *subject, const char *body,
               const char *wanted);
bool rig_await_system(struct cluster_rig *, unsigned server, const char *subject, const char *body,
                      const char *wanted);
/* Asks the server itself for a monitoring endpoint such as "HEALTHZ" or "JSZ", once or until `wanted`
 * appears. */
const char *rig_monitor(struct cluster_rig *, unsigned server, const char *endpoint);
bool rig_await_monitor(struct cluster_rig *, unsigned server, const char *endpoint, const char *wanted);
/* Waits until the server's own copy of S has so many messages and its health check passes. */
bool rig_await_copy(struct cluster_rig *, unsigned server, uint64_t messages);

/* Creates S with more configuration, such as "\"num_replicas\":3". */
bool rig_create(struct cluster_rig *, unsigned server, const char *config);
/* Publishes messages first..last and waits for their acks. Message n has the subject s.<n % subjects> and a
 * body of `size` bytes that starts with "message-<n>-". */
bool rig_publish(struct cluster_rig *, unsigned server, uint64_t first, uint64_t last, unsigned subjects,
                 size_t size);
/* Makes the server the leader of S. */
bool rig_lead(struct cluster_rig *, unsigned server);
/* Makes the server the leader of a replicated consumer of S. */
bool rig_lead_consumer(struct cluster_rig *, unsigned server, const char *consumer);
/* Fills `order` with the leader of S, then its other replicas, then the other servers. Returns the number of
 * replicas. */
unsigned rig_replicas(struct cluster_rig *, unsigned server, unsigned order[RIG_SERVERS_MAX]);

#endif
