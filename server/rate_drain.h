/* rate_drain.h: processes the client input that rate limits have delayed, before the server stops.
 *
 * It lifts the limits of all accounts, and waits until the limited connections have published nothing for a
 * moment, but for two seconds at most. It belongs to the first loop, and starts as {0}. */
#ifndef SERVER_RATE_DRAIN_H
#define SERVER_RATE_DRAIN_H

#include "client/host.h"

struct rate_drain { /* private */
    struct client_host *host;
    struct net_timer timer;
    int64_t deadline;
    uint64_t passed;
    void (*done)(void *ctx);
    void *ctx;
};

/* Calls `done` when the delayed input has been processed, or at once if no message was ever delayed. */
void rate_drain_start(struct rate_drain *d, struct client_host *host, void (*done)(void *ctx), void *ctx);
/* Cancels the wait when the loop stops. */
void rate_drain_stop(struct rate_drain *d, struct net_loop *first);

#endif
