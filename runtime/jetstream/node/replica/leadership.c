/* Implements js_node_allow_leadership. A server must not lead an account's streams while the account's
 * clients on other servers cannot reach it. */
#include "jetstream/node/replica/replica.h"

struct permission {
    struct js_node *node;
    bool on;
    slice account; /* stored after the struct */
};

static void each_loop(struct net_loop *l, void *ctx)
{
    const struct permission *p = ctx;
    for (struct hosted_stream *h = p->node->shards[l->index].streams; h != NULL; h = h->next) {
        if (h->replica == NULL || !slice_eq(h->account->name, p->account))
            continue;
        replica_allow_leadership(h->replica, p->on);
        for (struct consumer_replica *r = h->consumer_replicas; r != NULL; r = consumer_replica_next(r))
            consumer_replica_allow_leadership(r, p->on);
    }
}

void js_node_allow_leadership(struct js_node *n, slice account, bool on)
{
    if (n->cluster == NULL)
        return;
    struct permission *p = malloc(sizeof *p + account.len);
    if (p != NULL) {
        *p = (struct permission){.node = n, .on = on, .account = {(uint8_t *)(p + 1), account.len}};
        memcpy(p + 1, account.ptr, account.len);
    }
    if (p != NULL && net_gather(n->options.loops, each_loop, free, p) == 0)
        return;
    free(p);
    log_err(n->options.log, "out of memory: leadership of the streams of account %.*s is unchanged",
            LOG_SLICE(account));
}
