#include "base/huge_pages.h"

#include <stdint.h>
#include <sys/mman.h>

void *huge_pages_map(size_t size)
{
    const size_t len = huge_pages_round_up(size);
    uint8_t *p = mmap(NULL, len + HUGE_PAGE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (p == MAP_FAILED)
        return NULL;
    const size_t before = -(uintptr_t)p % HUGE_PAGE;
    if (before > 0)
        munmap(p, before);
    munmap(p + before + len, HUGE_PAGE - before);
    (void)madvise(p + before, len, MADV_HUGEPAGE); /* If this fails, small pages work too. */
    return p + before;
}

void huge_pages_unmap(void *p, size_t size)
{
    munmap(p, huge_pages_round_up(size));
}
