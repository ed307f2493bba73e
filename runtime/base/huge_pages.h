/* huge_pages.h: maps large buffers on huge pages, where the system has them.
 *
 * The page faults of small pages cost more than filling them, and a direct write from them needs many DMA
 * segments. The buffers bypass malloc, because they would fragment the heap. Any thread. */
#ifndef BASE_HUGE_PAGES_H
#define BASE_HUGE_PAGES_H

#include <stddef.h>

#define HUGE_PAGE ((size_t)2 << 20)

/* Returns the size of the mapping that holds `size` bytes. */
static inline size_t huge_pages_round_up(size_t size)
{
    return (size + HUGE_PAGE - 1) / HUGE_PAGE * HUGE_PAGE;
}

/* Returns an aligned mapping for huge_pages_unmap, or NULL on allocation failure. */
void *huge_pages_map(size_t size);
void huge_pages_unmap(void *, size_t size);

#endif
