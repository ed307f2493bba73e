/* sim_server.h: whole midge servers, and scripted clients, in a simulated world.
 *
 * A world has one server, or several that may be joined by routes, gateways and leaf links, each on a host of
 * its own (10.0.0.1, 10.0.0.2 ..); all clients are on another one. A test queues lines for clients and runs
 * the world until what it waits for has happened; virtual time passes only there, and in calls that say so.
 * The same seed is the same history. Single-threaded; a failed expectation aborts with what was received, so
 * that a seed can be replayed.
 *
 * Configurations name the address to listen on: the addresses of a wildcard are those of the real machine. */
#ifndef SIM_SERVER_H
#define SIM_SERVER_H

#include "server/server.h"
#include "sim/sched.h"
#include "sim/sim_env.h"

#include <stdio.h>

struct sim_server;
struct sim_client;

/* Would a server take this text of a config file? */
bool sim_config_is_good(const char *config);
/* Returns its options, for server_new or server_reload. Aborts if it is refused. */
struct options *sim_options_of(const char *config);

/* A world with a server. `config` is the text of a config file; clients come to port 4222. */
struct sim_server *sim_server_new(uint64_t seed, unsigned loops, const char *config);
/* The same in a world of another nature than the default one. */
struct sim_server *sim_server_new_in(uint64_t seed, unsigned loops, const char *config,
                                     const struct sim_options *nature);
/* The same with a disk, for JetStream. */
struct sim_server *sim_server_with_disk(uint64_t seed, unsigned loops, const char *config);
struct sim_server *sim_server_with_disk_in(uint64_t seed, unsigned loops, const char *config,
                                           const struct sim_options *nature);
/* Another one in the world of `other`, with a disk if that has one. Time passes until it listens. */
struct sim_server *sim_server_beside(struct sim_server *other, unsigned loops, const char *config);

/* What a server stands on, for faults: its disk (NULL: none), its machine, and its clocks in this life. */
struct sim_disk *sim_server_disk(struct sim_server *s);
struct sim_host *sim_server_host(struct sim_server *s);
struct sim_env *sim_server_env(struct sim_server *s);
/* Returns the bucket that stands in for the tier of all servers of the world (sim_bucket.h). */
struct sim_bucket *sim_server_bucket(struct sim_server *s);

/* How a life of the server ends. */
enum sim_end {
    SIM_END_STOP,  /* in order */
    SIM_END_KILL,  /* the process is gone; what it has written is there */
    SIM_END_POWER, /* what was not synced may be there or not */
};
/* It ends now, if its disk is not off already, which takes a second. Unless it is stopped in order, nobody
 * hears of it before sim_server_again. */
void sim_server_end(struct sim_server *s, enum sim_end how);
/* Turns its disk and network off now (not SIM_END_STOP), and lets no time pass, so that several servers can
 * end in one instant. sim_server_end has to follow. */
void sim_server_cut_off(struct sim_server *s, enum sim_end how);
/* It ends (not SIM_END_STOP) in the n-th call that changes the disk, from now; 0: never. Then the disk is
 * off, and sim_server_end has to follow. */
void sim_server_end_at(struct sim_server *s, enum sim_end how, uint64_t n);
/* Stops the server in order, but ends it (not SIM_END_STOP) in the n-th call that changes the disk. The disk
 * is off afterwards if the stop had that many. */
void sim_server_stop_until(struct sim_server *s, enum sim_end how, uint64_t n);
/* It starts again, on the same disk. */
void sim_server_again(struct sim_server *s, const char *config);
/* Does the same with a start that may fail. Returns false with the fatal log line; the server is then down.
 */
enum { SIM_REFUSAL_MAX = 2048 };
bool sim_server_try(struct sim_server *s, const char *config, char refusal[SIM_REFUSAL_MAX]);
/* Removes the JetStream directory of a server that is down, as when its disk is replaced. */
void sim_server_wipe(struct sim_server *s);
/* Exchanges the disks of two servers that are down. */
void sim_server_swap_disks(struct sim_server *a, struct sim_server *b);

/* Sets the offset of the machine's wall clock, which outlasts restarts. The server may be down. */
void sim_server_skew(struct sim_server *s, int64_t ns);

enum sim_stall {
    SIM_STALL_NONE,
    SIM_STALL_JOBS,    /* the storage thread and the disk pool hang, as in an fsync */
    SIM_STALL_ALL,     /* JetStream's loops hang too, as on a frozen file system */
    SIM_STALL_PROCESS, /* everything hangs, as after SIGSTOP */
    SIM_STALL_API,     /* as SIM_STALL_JOBS, and the API loop hangs in an fsync of its own */
};
/* Makes the disk of a running server hang, or work again. A stall ends with the server. */
void sim_server_stall(struct sim_server *s, enum sim_stall how);

/* Has that end come? */
bool sim_server_is_cut_off(const struct sim_server *s);

/* Stops all servers and clients of the world and checks that nothing is left. Returns the digest of the
 * history. */
uint64_t sim_server_free(struct sim_server *any);
struct sched *sim_server_sched(struct sim_server *s);
struct sim_world *sim_server_world(struct sim_server *s);
struct server *sim_server_core(struct sim_server *s);

/* As at a SIGHUP, with a new text of the config file. false: the server refused it. */
bool sim_server_reload(struct sim_server *s, const char *config);

/* From now on the logs of all servers go there, with virtual seconds and the server's number (from 1). */
void sim_server_log(struct sim_server *s, FILE *f);

/* Connect and wait for INFO; with `hello` also CONNECT (not verbose, headers, no_responders) and its PONG. */
struct sim_client *sim_client_new(struct sim_server *s, bool hello);
/* Connect to another port: as a server, perhaps. Nothing is waited for. */
struct sim_client *sim_peer_new(struct sim_server *s, uint16_t port);
/* Queue text to be sent; "\r\n" is not added. */
__attribute__((format(printf, 2, 3))) void sim_client_send(struct sim_client *c, const char *fmt, ...);
/* Run until `text` has been received behind what was consumed before; consumes through it. The result is
 * everything before it (valid until the next call for this client). Aborts after 60 s of virtual time. */
const char *sim_client_expect(struct sim_client *c, const char *text);
/* Ask that subject every `step` until an answer has that text: after how many virtual seconds one had, or a
 * negative number when none came within `patience` of them. PINGs are answered meanwhile, and all is
 * consumed. The client has subscribed to _A.*. */
double sim_client_ask(struct sim_client *c, const char *subject, const char *body, const char *wanted,
                      double patience, int64_t step);
/* PING and wait for its PONG: everything received before the PONG. */
const char *sim_client_sync(struct sim_client *c);
/* The same for who may have been sent away: false when it was. *text is what it received before the PONG, or
 * before the end, and was not consumed yet. */
bool sim_client_settle(struct sim_client *c, const char **text);
/* What it has received and not consumed, good until the world runs again; and consume so much of it. */
const char *sim_client_text(const struct sim_client *c);
void sim_client_consume(struct sim_client *c, size_t len);
/* Number of times that `text` stands in what is received up to a PONG of a sync. */
unsigned sim_client_count(struct sim_client *c, const char *text);
/* Do not read any more, or again. */
void sim_client_pause(struct sim_client *c, bool paused);
void sim_client_close(struct sim_client *c);
bool sim_client_closed(struct sim_client *c); /* by the server, after running a while */
void sim_server_run(struct sim_server *s, int64_t ns);
/* Nothing passes between clients and server, and nobody is told; or again. */
void sim_server_cut(struct sim_server *s, bool cut);

#endif
