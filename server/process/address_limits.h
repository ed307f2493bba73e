/* address_limits.h: keeps the program within RLIMIT_AS and RLIMIT_DATA (`ulimit -v` and `ulimit -d`).
 *
 * These limits count mapped memory, resident or not: the heap, thread stacks, and for RLIMIT_AS also code.
 * The program lowers its soft limits by an eighth, and raises them only briefly, to retry a failed allocation
 * of base/must.h. So allocations whose size comes from input, such as payloads, fail first, while the small
 * ones that must succeed still have room.
 *
 * libmidge does not use this file. After address_limits_reserve_headroom, any thread may call the functions.
 *
 * Tests: memory_limits */
#ifndef SERVER_PROCESS_ADDRESS_LIMITS_H
#define SERVER_PROCESS_ADDRESS_LIMITS_H

#include <stdint.h>

/* Lowers the limits, and gives later threads smaller stacks. Does nothing without a limit. Call it once,
 * before the first thread starts. */
void address_limits_reserve_headroom(void);

/* Returns the smaller of RLIMIT_AS and RLIMIT_DATA in bytes, as address_limits_reserve_headroom has lowered
 * them. Returns 0 if neither is set, or before that call. */
int64_t address_limits_lowest_bytes(void);

/* Returns the used fraction of RLIMIT_AS or RLIMIT_DATA, as lowered at the start, whichever is higher, or 0
 * if unknown. The `unused` bytes, which the allocator has mapped but does not use, count as free. This
 * function does not allocate. */
double address_limit_used_fraction(int64_t unused);

#endif
