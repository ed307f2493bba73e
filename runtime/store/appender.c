#include "store/appender.h"

#include "base/huge_pages.h"
#include "base/memory_budget.h"

#include <stdlib.h>

#define HUGE_FROM    (128u << 10) /* A buffer above this size uses huge pages. */
#define HUGE_AHEAD   (8u << 20)   /* The capacity mapped up front. Untouched pages use no memory. */
#define HUGE_DIVISOR 64           /* Huge pages may take 1/64 of a memory limit. */

static size_t partial_page_bytes(const struct appender *a)
{
    return (size_t)(a->size % DISK_PAGE);
}

static bool may_use_huge_pages(const struct appender *a, size_t cap)
{
    return memory_budget_pressure(a->memory) == MEMORY_AMPLE &&
           (int64_t)huge_pages_round_up(cap) <= memory_budget_share(a->memory, HUGE_DIVISOR, INT64_MAX);
}

/* Frees the appender's buffer, and takes ownership of `pages`, which may be NULL. */
static void replace_buffer(struct appender *a, uint8_t *pages, size_t cap, bool is_huge)
{
    if (a->is_huge)
        huge_pages_unmap(a->pages, a->cap);
    else
        free(a->pages);
    memory_budget_follow(a->memory, MEMORY_CACHES, (int64_t)a->cap, (int64_t)cap);
    a->pages = pages;
    a->cap = cap;
    a->is_huge = is_huge;
}

/* Moves the bytes to a buffer of at least `size` bytes. Returns false on allocation failure. */
static bool resize(struct appender *a, size_t size)
{
    const bool is_huge = size > HUGE_FROM && may_use_huge_pages(a, size);
    if (is_huge && size < HUGE_AHEAD && may_use_huge_pages(a, HUGE_AHEAD))
        size = HUGE_AHEAD;
    const size_t cap = is_huge ? huge_pages_round_up(size) : (size_t)disk_whole_pages(size);
    uint8_t *pages = is_huge ? huge_pages_map(cap) : aligned_alloc(DISK_PAGE, cap);
    if (pages == NULL)
        return false;
    if (a->pages != NULL)
        memcpy(pages, a->pages, partial_page_bytes(a) + a->gathered);
    replace_buffer(a, pages, cap, is_huge);
    return true;
}

uint8_t *appender_room(struct appender *a, size_t n)
{
    size_t at = partial_page_bytes(a) + a->gathered;
    a->failed = a->failed || (at + n > a->cap && !resize(a, at + n + (at + n) / 2));
    if (a->failed)
        return NULL;
    a->gathered += n;
    return a->pages + at;
}

static int write_pages(struct appender *a, struct disk_file *f)
{
    size_t len = partial_page_bytes(a) + a->gathered;
    const struct iovec all = {.iov_base = a->pages, .iov_len = (size_t)disk_whole_pages(len)};
    memset(a->pages + len, 0, all.iov_len - len);
    int rc = disk_pwritev_synced(f, &all, 1, a->size - partial_page_bytes(a));
    if (rc < 0)
        return rc;
    a->size += a->gathered;
    memmove(a->pages, a->pages + len - partial_page_bytes(a), partial_page_bytes(a));
    return 0;
}

int appender_flush(struct appender *a, struct disk_file *f)
{
    int rc = a->failed ? -ENOMEM : f == NULL ? -EBADF : a->gathered == 0 ? 0 : write_pages(a, f);
    a->gathered = 0;
    a->failed = false;
    if (memory_budget_pressure(a->memory) != MEMORY_AMPLE)
        appender_shrink(a);
    return rc;
}

void appender_shrink(struct appender *a)
{
    if (a->cap > HUGE_FROM && a->gathered == 0)
        (void)resize(a, DISK_PAGE); /* On allocation failure the large buffer stays in use. */
}

void appender_reset_for_new_file(struct appender *a, size_t kept_max)
{
    if (a->cap > kept_max)
        replace_buffer(a, NULL, 0, false);
    a->size = a->gathered = 0;
    a->failed = false;
}

void appender_free(struct appender *a)
{
    appender_reset_for_new_file(a, 0);
}
