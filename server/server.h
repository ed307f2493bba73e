/* server.h: one server: loops, listener, settings, accounts and the log put together.
 *
 * The server is driven from outside by a few calls (from main's signals, or from a simulation) and reports
 * its end by `done`. It blocks nobody: everything that it does after server_start happens on its loops.
 *
 * Tests: test_program, test_system, scenarios_client */
#ifndef SERVER_SERVER_H
#define SERVER_SERVER_H

#include "base/env.h"
#include "base/log.h"
#include "server/config/options.h"

struct server;

struct server_config {
    struct env *env;
    struct log *log;
    struct options *options; /* the server owns them from server_new on */
    unsigned loops;          /* 1 to NET_LOOPS_MAX */
    bool busy_poll;          /* the default of that key */
    const char *program;     /* base name, for the ports file */
    long pid;
    bool no_client_port; /* Clients come by server_accept_in_process alone. */
    int argc;            /* the command line for monitoring, with nothing secret in it; may be 0 */
    char *const *argv;
    /* [first loop] Clients are served from now on; may be NULL. */
    void (*ready)(void *ctx);
    /* On the first loop: the server wants to end (lame duck mode is over, or it could not listen). The owner
     * answers by server_free from outside the loops. */
    void (*done)(void *ctx, int exit_code);
    /* [first loop] Somebody asks for a reload over the system account: load the configuration, then call done
     * with what is wrong, or NULL. NULL: it can not. */
    void (*reload)(void *ctx, void (*done)(void *arg, const char *error), void *arg);
    /* [the thread that reloads] Applies changed log options, or returns false with a sentence in err
     * (LOG_ERROR_MAX bytes). NULL: log_open does. */
    bool (*open_log)(void *ctx, const struct options *options, char *err);
    void *ctx;
};

/* Make the server and log its banner; nothing listens yet. NULL with a sentence in err (512 bytes; empty when
 * the log has it). */
struct server *server_new(const struct server_config *config, char *err);
/* Listen. Failure is logged and reported by `done`. */
void server_start(struct server *s);
/* Close everything and wait for the loops. Not from a loop. */
void server_free(struct server *s);

/* [any thread, not a loop] What signals ask for. */
void server_lame_duck(struct server *s);
bool server_in_lame_duck(const struct server *s);
/* Tell the system account that the server ends, then call `done` with 0. */
void server_end(struct server *s);
/* Take over new options that were loaded and checked; they are the server's from here on. false with a
 * sentence in err (512 bytes): nothing has changed. Only the thread that made the server may reload it. */
bool server_reload(struct server *s, struct options *options, char *err);

/* Blocks until every loop has applied the last reload, so that new accounts have their JetStream API. Call it
 * on the thread that reloads, and not in the simulator. */
void server_await_reload(struct server *s);
/* Reports to monitoring that a new configuration could not be read or applied. */
void server_reload_failed(struct server *s);
const struct options *server_options(const struct server *s);

/* [any thread, until server_free] Serves a client in the same process on this pipe, which the server owns
 * from now on. Returns 0 or -ENOMEM. */
void server_accept_in_process(struct server *s, struct env_pipe *pipe);

/* [any] The port that clients connect to; 0 until it listens. */
int server_port(const struct server *s);

#endif
