/* prefetch.h: a hint that makes the processor load an address into its cache. */
#ifndef BASE_PREFETCH_H
#define BASE_PREFETCH_H

/* Any address is allowed, NULL too. Use this instead of __builtin_prefetch: gcc 12 finds that a function
 * which only prefetches has no effect, and removes the calls to it. The empty volatile statement is such an
 * effect. */
static inline void prefetch(const void *address)
{
    __builtin_prefetch(address);
    __asm__ volatile("");
}

#endif
