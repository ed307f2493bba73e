#include "server/rate_drain.h"

#define QUIET_NS     INT64_C(250000000) /* Longer than the time that TCP needs to reopen a closed window. */
#define DRAIN_MAX_NS INT64_C(2000000000)

static void end_pauses(struct net_loop *l, void *)
{
    for (struct net_conn *c = l->conns; c != NULL; c = c->next)
        net_conn_end_pause(c);
}

static void check(void *ctx)
{
    struct rate_drain *d = ctx;
    struct net_loop *l = &d->host->loops->loops[0];
    net_enter(l);
    const struct accounts *all = accounts_now(&d->host->accounts);
    struct account *a;
    uint64_t before = d->passed;
    d->passed = 0;
    for (size_t i = 0; (a = accounts_at(all, i)) != NULL; i++)
        d->passed += rate_buckets_lift(&a->rates);
    if (d->passed == before || l->now >= d->deadline) {
        d->done(d->ctx);
    } else {
        net_gather(d->host->loops, end_pauses, NULL, NULL);
        net_arm(l, &d->timer, l->now + QUIET_NS, check, d);
    }
}

void rate_drain_start(struct rate_drain *d, struct client_host *host, void (*done)(void *ctx), void *ctx)
{
    if (net_timer_armed(&d->timer))
        return;
    *d = (struct rate_drain){
        .host = host, .deadline = host->loops->loops[0].now + DRAIN_MAX_NS, .done = done, .ctx = ctx};
    check(d);
}

void rate_drain_stop(struct rate_drain *d, struct net_loop *first)
{
    net_disarm(first, &d->timer);
}
