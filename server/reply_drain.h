/* reply_drain.h: lets the clients get the replies to their last requests before the server stops.
 *
 * The drain calls client_retire for all clients, and waits up to a second until none expects a reply. Its
 * state belongs to the first loop, and starts zeroed. */
#ifndef SERVER_REPLY_DRAIN_H
#define SERVER_REPLY_DRAIN_H

#include "net/loop.h"

struct reply_drain { /* private */
    struct net_loops *loops;
    struct net_timer timer;
    /* The task that resumes on the first loop after all loops have checked their clients. */
    struct net_task asked;
    atomic_bool expected; /* a client expects a reply */
    int64_t deadline;
    void (*done)(void *ctx); /* NULL while no drain is running. */
    void *ctx;
};

/* Starts the drain, which calls `done` on the first loop when it ends. Does nothing if a drain is running
 * already. */
void reply_drain_start(struct reply_drain *d, struct net_loops *loops, void (*done)(void *ctx), void *ctx);
/* Cancels the wait when the loop stops. */
void reply_drain_stop(struct reply_drain *d, struct net_loop *first);

#endif
