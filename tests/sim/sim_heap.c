#include "sim/sim_heap.h"

#include <stdlib.h>
#include <string.h>

/* It is volatile because compilers assume that realloc reads no variable of the program. */
static const struct sim_host *volatile user;

const struct sim_host *sim_heap_user(void)
{
    return user;
}

const struct sim_host *sim_heap_set_user(const struct sim_host *host)
{
    const struct sim_host *previous = user;
    user = host;
    return previous;
}

void *sim_realloc(void *p, size_t size)
{
    const struct sim_host *outer = sim_heap_set_user(NULL);
    p = realloc(p, size > 0 ? size : 1);
    if (p == NULL)
        abort();
    sim_heap_set_user(outer);
    return p;
}

void *sim_alloc(size_t size)
{
    return memset(sim_realloc(NULL, size), 0, size);
}

char *sim_strndup(const char *text, size_t len)
{
    len = strnlen(text, len);
    return memcpy(sim_alloc(len + 1), text, len);
}
