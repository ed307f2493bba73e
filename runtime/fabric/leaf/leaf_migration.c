/* [first loop] Handles an unreachable hub. With `migrate`, other servers of the cluster, which may still
 * reach their hub, lead the account's streams until this server reaches its hub again. */
#include "fabric/leaf/leaf_private.h"

#include "base/container_of.h"

static struct net_loop *loop_of(const struct leaf_nodes *n)
{
    return &n->options.params.loops->loops[0];
}

static void report_hub_reachability(struct leaf_dial *d, bool there)
{
    const struct leaf_options *o = &((struct leaf_nodes *)d->dial.owner)->options;
    d->away = !there;
    if (o->reached != NULL)
        o->reached(o->reached_ctx, d->remote.account, there);
}

static void on_migration_delay(void *ctx)
{
    report_hub_reachability(ctx, false);
}

/* Without a migration delay, the hub is reported as unreachable before every attempt but the first. The
 * report is repeated because there may be new streams. */
bool leaf_next_attempt(struct dial *dial)
{
    struct leaf_dial *d = CONTAINER_OF(dial, struct leaf_dial, dial);
    struct net_loop *l = loop_of(dial->owner);
    leaf_take_urls(d);
    /* Start loading the account, which is needed when the hub replies. */
    accounts_lookup(d->params.accounts, d->remote.account);
    if (!d->remote.migrate)
        return false;
    if (d->remote.migrate_delay <= 0 && dial->attempts > 0)
        report_hub_reachability(d, false);
    else if (d->remote.migrate_delay > 0 && d->migration_timer.slot == 0)
        net_arm(l, &d->migration_timer, l->now + d->remote.migrate_delay, on_migration_delay, d);
    return false;
}

void leaf_cancel_migration(struct leaf_dial *d)
{
    net_disarm(loop_of(d->dial.owner), &d->migration_timer);
    if (d->away)
        report_hub_reachability(d, true);
}
