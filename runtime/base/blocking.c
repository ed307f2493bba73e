#include "base/blocking.h"

#include "base/turn_work.h"
#include "base/sync_exemption.h"

#include <stdio.h>
#include <stdlib.h>

static _Thread_local struct blocking_policy *current;
static _Thread_local enum sync_exemption exemption;

struct blocking_policy *blocking_set_policy(struct blocking_policy *policy)
{
    struct blocking_policy *previous = current;
    current = policy;
    return previous;
}

void blocking_call(const char *what)
{
    if (current != NULL)
        current->before(current, what);
}

void blocking_sync(const char *what)
{
    if (current != NULL && current->forbids_syncs && exemption == SYNC_NOT_EXEMPT) {
        fprintf(stderr, "midge: a worker loop waits for an fsync without an exemption: %s\n", what);
        abort();
    }
    blocking_call(what);
}

enum sync_exemption sync_exemption_current(void)
{
    return exemption;
}

enum sync_exemption sync_exemption_begin(enum sync_exemption why)
{
    enum sync_exemption outer = exemption;
    (void)turn_exemption_begin();
    if (outer == SYNC_NOT_EXEMPT)
        exemption = why;
    return outer;
}

void sync_exemption_end(const enum sync_exemption *outer)
{
    turn_exemption_end(NULL);
    exemption = *outer;
}
