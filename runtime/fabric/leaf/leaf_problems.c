#include "fabric/leaf/leaf_problems.h"

#include "fabric/leaf/leaf_private.h"

#include <stdio.h>

void leaf_note_dropped_replication(const struct leaf *f, size_t size, int32_t limit)
{
    struct leaf_nodes *n = leaf_nodes_of(f);
    atomic_store(&n->dropped.size, size);
    atomic_store(&n->dropped.limit, limit);
    atomic_fetch_add(&n->dropped.count, 1);
}

/* A remote counts as connected once its handshake has ended. Dialled connections belong to the first loop. */
void leaf_find_problems(const struct fabric *f, const struct finding_sink *sink)
{
    const struct leaf_nodes *n = f == NULL ? NULL : f->leafs;
    char address[300];
    if (n != NULL && n->dropped.count > 0)
        problem_report(sink, PROBLEM_LEAF_DROPS_REPLICATION, (struct finding){.stamp = n->dropped.count},
                       "the last had %llu bytes, and the peer takes %d", (unsigned long long)n->dropped.size,
                       (int)n->dropped.limit);
    for (const struct leaf_dial *d = n == NULL ? NULL : n->dials; d != NULL; d = d->next) {
        if (d->dial.over || d->remote.url_count == 0 || (d->leaf != NULL && d->leaf->at != NULL))
            continue;
        snprintf(address, sizeof address, "%.*s:%u", LOG_SLICE(d->remote.urls[0].host),
                 d->remote.urls[0].port);
        problem_report(sink, PROBLEM_HUB_UNREACHABLE,
                       (struct finding){.account = d->remote.account, .subject = slice_str(address)},
                       "the remote of account %.*s has no connection",
                       LOG_SLICE(d->remote.account.len > 0 ? d->remote.account : SLICE_LIT("$G")));
    }
}
