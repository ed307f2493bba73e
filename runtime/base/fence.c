#include "base/fence.h"

#include <stdio.h>

void fence_set(struct fence *f, const char *dir, const char *sentinel, uint64_t inode)
{
    if (f == NULL)
        return;
    if (dir != NULL) {
        snprintf(f->sentinel, sizeof f->sentinel, "%s", sentinel);
        f->inode = inode;
    }
    atomic_store(&f->closed, false);
    atomic_store(&f->dir_len, dir == NULL ? 0 : strlen(dir));
}

int fence_check(struct fence *f)
{
    struct disk_stat st = {0};
    if (f == NULL || atomic_load(&f->dir_len) == 0)
        return 0;
    int rc = disk_stat(f->disk, f->sentinel, &st);
    bool known = rc == 0 || rc == -ENOENT || rc == -ENOTDIR;
    bool closed = known ? rc != 0 || st.inode != f->inode : fence_is_closed(f);
    if (closed != fence_is_closed(f))
        atomic_store(&f->closed, closed);
    return closed ? -ESTALE : 0;
}

bool fence_is_closed(const struct fence *f)
{
    return f != NULL && atomic_load_explicit(&f->closed, memory_order_relaxed);
}

bool fence_blocks_path(struct fence *f, const char *path, bool check)
{
    size_t len = f != NULL && (check || fence_is_closed(f)) ? atomic_load(&f->dir_len) : 0;
    if (len == 0 || strncmp(path, f->sentinel, len) != 0 || (path[len] != '/' && path[len] != '\0'))
        return false;
    return !check || fence_check(f) != 0;
}
