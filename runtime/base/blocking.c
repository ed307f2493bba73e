#include "base/blocking.h"

#include <stddef.h>

static _Thread_local struct blocking_policy *current;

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
