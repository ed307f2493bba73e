/* The C library's malloc. glibc keeps the free pages inside of a heap until malloc_trim is called. Other
 * libraries return free pages automatically and have nothing to tune. */
#include "server/heap/allocator.h"
#include "server/heap/trim_plan.h"
#include "server/heap/heap.h"
#include "server/process/address_limits.h"

#include <stdlib.h>
#include <time.h>

/* Does nothing, because the per-thread caches of C libraries are small. */
void allocator_thread_idle(void)
{
}

int64_t allocator_unused_address_space(void)
{
    struct heap_usage usage = {};
#if defined __GLIBC__ && __GLIBC_MINOR__ >= 33
    heap_usage(&usage);
#endif
    return (int64_t)(usage.held - usage.used);
}

#ifdef __GLIBC__
#include <malloc.h>

#define TOP_KEPT (8 << 20) /* free bytes that stay at the top of a heap */
#define TOP_STEP (1 << 20) /* bytes by which a heap grows */

static struct trim_plan plan;

/* Outboxes free their chunks in every turn. By default glibc returns the top of a heap to the kernel at once,
 * and each turn would pay for page faults and TLB shootdowns. */
void allocator_start(void)
{
    mallopt(M_TRIM_THRESHOLD, TOP_KEPT);
    mallopt(M_TOP_PAD, TOP_STEP);
    mallopt(M_MMAP_THRESHOLD, TOP_KEPT);
    if (address_limits_lowest_bytes() > 0) /* Each further malloc arena would map 64 MiB. */
        mallopt(M_ARENA_MAX, 1);
}

static int64_t read_clock(clockid_t clock)
{
    struct timespec t = {0};
    clock_gettime(clock, &t);
    return (int64_t)t.tv_sec * 1000000000 + t.tv_nsec;
}

void allocator_tick(void)
{
    if (!trim_plan_is_due(&plan, read_clock(CLOCK_MONOTONIC), read_clock(CLOCK_PROCESS_CPUTIME_ID)))
        return;
    int64_t before = read_clock(CLOCK_THREAD_CPUTIME_ID);
    malloc_trim(0);
    plan.cost = read_clock(CLOCK_THREAD_CPUTIME_ID) - before;
}

void allocator_reclaim(void)
{
    malloc_trim(0);
}

#if __GLIBC_PREREQ(2, 33)
void heap_usage(struct heap_usage *out)
{
    struct mallinfo2 m = mallinfo2();
    *out = (struct heap_usage){.used = m.uordblks + m.hblkhd, .held = m.arena + m.hblkhd};
}
#endif

#else

void allocator_start(void)
{
}

void allocator_tick(void)
{
}

void allocator_reclaim(void)
{
}

#endif
