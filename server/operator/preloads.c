#include "server/operator/preloads.h"

void preloads_begin(struct client_host *h, const struct options *o)
{
    if (!o->jetstream.enabled || o->cluster.port == 0)
        return;
    for (size_t i = 0; i < o->operator.preload_count; i++)
        accounts_lookup(&h->accounts, o->operator.preloads[i].account);
}
