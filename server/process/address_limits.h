/* address_limits.h: keeps the program within RLIMIT_AS and RLIMIT_DATA (`ulimit -v` and `ulimit -d`).
 *
 * Those limits count mappings, whether or not their pages are resident: the heap and the stacks of threads,
 * and for RLIMIT_AS also code. Beyond them an allocation fails. So the program lowers its soft limits by an
 * eighth, and raises them only for a moment, for an allocation of base/must.h that has failed. Payloads and
 * other blocks whose size comes from input are thus refused while small blocks still have room.
 *
 * The library does not use this file. Any thread may call the functions, after the first.
 *
 * Tests: memory_limits */
#ifndef SERVER_PROCESS_ADDRESS_LIMITS_H
#define SERVER_PROCESS_ADDRESS_LIMITS_H

#include <stdint.h>

/* Lowers the limits, and gives later threads smaller stacks. Does nothing without a limit. Call it once,
 * before the first thread starts. */
void address_limits_start(void);

/* Returns the lower of the two lowered limits in bytes, or 0 if there is none or before the start. */
int64_t address_limit(void);

/* Returns the largest share that the process uses of a lowered limit, where 1 is all of it, or 0 if that is
 * unknown. `unused` is the number of mapped bytes that the allocator holds free. It does not allocate. */
double address_limit_used_fraction(int64_t unused);

#endif
