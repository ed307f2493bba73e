#include "server/lame_duck.h"

#include "base/duration.h"
#include "base/must.h"
#include "net/conn.h"
#include <stdlib.h>

#define STEP_MIN ((int64_t)1000000) /* ns; with more clients than that, several are closed at once */

static struct net_loop *first_loop(const struct lame_duck *d)
{
    return &d->host->loops->loops[0];
}

static bool tell_client(struct client *c, void *)
{
    client_send_lame_duck(c);
    return true;
}

static void tell_clients(struct net_loop *l, void *ctx)
{
    client_each(l, tell_client, ctx);
}

/* One round of closing: each loop takes its share of the connections to close now. */
struct close_round {
    _Atomic int64_t left;
    bool is_overdue; /* The lame duck duration is over, so open HTTP requests are cut off. */
};

static bool close_one(struct client *c, void *ctx)
{
    struct close_round *r = ctx;
    if (client_flush_backlog(c) || (!r->is_overdue && client_has_open_request(c)))
        return true;
    if (!client_is_retiring(c) && atomic_fetch_sub(&r->left, 1) <= 0)
        return false;
    if (!client_retire(c))
        client_close(c, CLOSE_SHUTDOWN);
    return true;
}

static void close_some(struct net_loop *l, void *ctx)
{
    client_each(l, close_one, ctx);
}

static void on_step(void *ctx);

/* Half of the base interval at least, the base at most. */
static void schedule(struct lame_duck *d)
{
    uint64_t random;
    env_random(d->host->env, &random, sizeof random);
    int64_t half = d->interval / 2;
    int64_t delay = half + (int64_t)(random % (uint64_t)(half + 1));
    net_arm(first_loop(d), &d->timer, first_loop(d)->now + delay, on_step, d);
}

static void round_done(void *ctx)
{
    free(ctx);
}

static void on_step(void *ctx)
{
    struct lame_duck *d = ctx;
    if (ledger_used(&d->host->connections) <= 0) {
        d->done(d->ctx);
        return;
    }
    struct close_round *r = must_malloc(sizeof *r);
    atomic_init(&r->left, d->per_close);
    r->is_overdue = first_loop(d)->now >= d->deadline;
    net_gather(d->host->loops, close_some, round_done, r);
    schedule(d);
}

static void on_grace_over(void *ctx)
{
    struct lame_duck *d = ctx;
    log_inf(d->host->log, "Closing existing clients");
    int64_t clients = ledger_used(&d->host->connections), time = d->duration - d->grace;
    d->interval = time / (clients > 0 ? clients : 1);
    d->per_close = 1;
    if (d->interval > NS_PER_SECOND)
        d->interval = NS_PER_SECOND;
    if (d->interval < STEP_MIN) {
        d->interval = STEP_MIN;
        d->per_close = clients / (time / STEP_MIN) + 1;
    }
    on_step(d);
}

void lame_duck_start(struct lame_duck *d)
{
    if (d->started)
        return;
    d->started = true;
    d->deadline = first_loop(d)->now + d->duration;
    if (ledger_used(&d->host->connections) <= 0 && !d->takes_posts) {
        d->done(d->ctx);
        return;
    }
    net_gather(d->host->loops, tell_clients, NULL, NULL);
    net_arm(first_loop(d), &d->timer, first_loop(d)->now + d->grace, on_grace_over, d);
}

void lame_duck_stop(struct lame_duck *d)
{
    if (d->started)
        net_disarm(first_loop(d), &d->timer);
}
