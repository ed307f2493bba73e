/* sim_alloc.h: fails a chosen allocation of the simulated servers, and counts the live ones.
 *
 * A program that uses this header links the CMake target midge-sim-alloc, which wraps malloc and its
 * relatives. The wrappers call the real allocator, so sanitizers work as usual.
 *
 * An allocation is a server's if midge's code makes it in a turn or job of that server (sim_server.h), or
 * while sim_server_try creates the server. Those of the simulator, the clients, the test and shared libraries
 * never fail. Neither do those of base/must.h, which would end the process, and they are not counted. A
 * failure may end a start, so cancel it before any start other than sim_server_try. Single-threaded; the
 * state belongs to the process and not to a world. */
#ifndef SIM_ALLOC_H
#define SIM_ALLOC_H

#include <stdbool.h>
#include <stdint.h>

struct sim_host;

/* Makes the n-th allocation from now fail, once. It counts those of the server on `host`, or with NULL those
 * of all servers. An n of 0 cancels the failure. */
void sim_alloc_fail(const struct sim_host *host, uint64_t n);
/* Returns true if that failure has happened since the last sim_alloc_fail. */
bool sim_alloc_has_failed(void);
/* Prints the stack of the latest failure to stdout, as offsets for `addr2line -f -e PROGRAM`. In a debugger,
 * break at sim_alloc_note_failure. */
void sim_alloc_print_failure(void);

/* Returns how many allocations the servers have requested so far. */
uint64_t sim_alloc_count(void);
/* Returns the whole program's allocations minus its frees. Without a leak, it is the same before a world is
 * created and after it is freed. Freeing what a shared library has allocated, as getline does, lowers it. */
int64_t sim_alloc_live(void);

#endif
