/* must_reserve.h: gives the allocations of must.h memory that other allocations cannot get.
 *
 * Without a reserve, payloads could take the last free bytes, and the next small allocation would end the
 * process. Only the midge executable sets up a reserve (server/process/address_limits.h). Any thread may call
 * the function.
 *
 * Tests: test_must */
#ifndef BASE_MUST_RESERVE_H
#define BASE_MUST_RESERVE_H

/* Sets the hook that releases the reserve. A thread whose allocation fails calls `use(true)`, retries, and
 * calls `use(false)` if the retry succeeds. `use` must not allocate. */
void must_set_memory_reserve_hook(void (*use)(bool on));

#endif
