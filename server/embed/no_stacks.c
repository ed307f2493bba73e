/* Replaces server/monitor/stacks.c in the embedded library, where the host program owns the signals. The
 * linker finds these definitions first, so the code that installs a SIGPROF handler is never linked. */
#include "server/monitor/stacks.h"

bool stacks_available(void)
{
    return false;
}

bool stacks_record(void)
{
    return false;
}

struct stacks stacks_take(void)
{
    return (struct stacks){0};
}

bool stacks_of_threads(struct stacks *out)
{
    *out = (struct stacks){0};
    return false;
}

void stacks_free(struct stacks *s)
{
    *s = (struct stacks){0};
}
