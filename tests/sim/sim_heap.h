/* sim_heap.h: the simulator's own memory, and whose code is running.
 *
 * The simulator runs inside the servers' calls, and these functions keep its allocations apart from theirs:
 * sim_alloc.h never fails them. They abort if the machine is out of memory. Release the results with free.
 * Single-threaded. */
#ifndef SIM_HEAP_H
#define SIM_HEAP_H

#include <stddef.h>

struct sim_host;

/* Returns zeroed memory. */
void *sim_alloc(size_t size);
void *sim_realloc(void *p, size_t size);
char *sim_strndup(const char *text, size_t len);

/* Returns the machine of the server whose code is running, or NULL while the test's code runs. */
const struct sim_host *sim_heap_user(void);
/* Sets that machine and returns the previous one, which the caller sets again afterwards. A test's hook that
 * allocates inside a server's call sets NULL meanwhile. */
const struct sim_host *sim_heap_set_user(const struct sim_host *);

#endif
