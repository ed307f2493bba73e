#include "fabric/leaf/leaf_problems.h"

#include "fabric/leaf/leaf_private.h"

#include <stdio.h>

/* A connection counts from the end of its handshake. Dialled connections belong to the first loop. */
void leaf_find_problems(const struct fabric *f, const struct finding_sink *sink)
{
    const struct leaf_nodes *n = f == NULL ? NULL : f->leafs;
    char address[300];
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
