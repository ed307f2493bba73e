/* bare_server.h: servers that do only the system calls that a load needs, to show the machine's limit.
 *
 * A bare server parses nothing: it knows the sizes of the frames. Each runs in a child process with one
 * thread and talks over loopback TCP. A failure ends the program. */
#ifndef TESTS_BENCH_BARE_SERVER_H
#define TESTS_BENCH_BARE_SERVER_H

#include "nats_load.h"

enum bare_kind {
    BARE_RELAY,  /* copies what the first connection sends to all others */
    BARE_SWAP,   /* copies between two connections, in both directions */
    BARE_REPLY,  /* replies to each request */
    BARE_APPEND, /* writes the requests to a file first */
    BARE_SYNC,   /* and calls fdatasync; the file's blocks exist already, so no metadata is written */
    BARE_QUORUM, /* and waits until one of two other processes has done the same */
};

struct bare_shape {
    enum bare_kind kind;
    unsigned connections;
    size_t request, reply; /* bytes */
};

/* Starts a server and fills `links` with its connections. Returns the process for bare_stop. */
pid_t bare_start(struct net *net, const struct bare_shape *shape, struct link **links);
void bare_stop(pid_t server);

#endif
