/* prefetch.h: a hint that makes the processor load an address into its cache. */
#ifndef BASE_PREFETCH_H
#define BASE_PREFETCH_H

/* Hints that the memory will be read soon. Any address is allowed, NULL too. */
static inline void prefetch(const void *address)
{
    __builtin_prefetch(address);
}

#endif
