#include "store/appender.h"

#include <stdlib.h>

static size_t partial_page_bytes(const struct appender *a)
{
    return (size_t)(a->size % DISK_PAGE);
}

static bool grow(struct appender *a, size_t need)
{
    size_t cap = (size_t)disk_whole_pages(need + need / 2);
    uint8_t *pages = aligned_alloc(DISK_PAGE, cap);
    if (pages == NULL)
        return false;
    if (a->pages != NULL)
        memcpy(pages, a->pages, partial_page_bytes(a) + a->gathered);
    free(a->pages);
    a->pages = pages;
    a->cap = cap;
    return true;
}

uint8_t *appender_room(struct appender *a, size_t n)
{
    size_t at = partial_page_bytes(a) + a->gathered;
    a->failed = a->failed || (at + n > a->cap && !grow(a, at + n));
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
    return rc;
}

void appender_restart(struct appender *a, size_t kept_max)
{
    if (a->cap > kept_max)
        appender_free(a);
    *a = (struct appender){.pages = a->pages, .cap = a->cap};
}

void appender_free(struct appender *a)
{
    free(a->pages);
    *a = (struct appender){0};
}
