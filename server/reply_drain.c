#include "server/reply_drain.h"

#include "base/container_of.h"
#include "base/duration.h"
#include "client/client.h"

#define POLL_NS      INT64_C(5000000)
#define DRAIN_MAX_NS NS_PER_SECOND

static void finish(struct reply_drain *d)
{
    void (*done)(void *ctx) = d->done;
    d->done = NULL;
    done(d->ctx);
}

static bool retire(struct client *c, void *ctx)
{
    struct reply_drain *d = ctx;
    if (client_retire(c) || client_has_open_request(c))
        atomic_store(&d->expected, true);
    return true;
}

static void retire_loop_clients(struct net_loop *l, void *ctx)
{
    client_each(l, retire, ctx);
}

static void return_to_first_loop(void *ctx)
{
    struct reply_drain *d = ctx;
    net_post(&d->loops->loops[0], &d->asked);
}

static void poll_loops(void *ctx)
{
    struct reply_drain *d = ctx;
    atomic_store(&d->expected, false);
    net_gather(d->loops, retire_loop_clients, return_to_first_loop, d);
}

static void on_loops_polled(struct net_task *task, struct net_loop *l)
{
    struct reply_drain *d = CONTAINER_OF(task, struct reply_drain, asked);
    if (d->done == NULL)
        return;
    if (!atomic_load(&d->expected) || l->now >= d->deadline)
        finish(d);
    else
        net_arm(l, &d->timer, l->now + POLL_NS, poll_loops, d);
}

void reply_drain_start(struct reply_drain *d, struct net_loops *loops, void (*done)(void *ctx), void *ctx)
{
    if (d->done != NULL)
        return;
    d->loops = loops;
    d->asked.fn = on_loops_polled;
    d->deadline = loops->loops[0].now + DRAIN_MAX_NS;
    d->done = done;
    d->ctx = ctx;
    poll_loops(d);
}

void reply_drain_stop(struct reply_drain *d, struct net_loop *first)
{
    net_disarm(first, &d->timer);
    d->done = NULL;
}
