#include "store/dir_lock.h"

#include "base/must.h"
#include "store/files.h"

/* Opens the path and locks it. Returns 0 with *out NULL if the file system cannot lock it, or a system call
 * filter refuses. */
static int open_locked(struct disk *d, const char *path, int flags, struct disk_file **out)
{
    struct disk_file *f;
    int rc = disk_open(d, path, flags, &f);
    if (rc < 0)
        return rc == -EISDIR ? 0 : rc;
    rc = disk_lock(f);
    if (rc == 0)
        *out = f;
    else
        disk_close(f);
    bool unsupported = rc == -ENOLCK || rc == -ENOSYS || rc == -EOPNOTSUPP || rc == -EINVAL || rc == -EBADF ||
                       rc == -EPERM || rc == -EACCES;
    return unsupported ? 0 : rc;
}

int dir_lock_take_to_read(struct dir_lock *l, struct disk *d, const char *dir)
{
    *l = (struct dir_lock){.disk = d};
    return open_locked(d, dir, DISK_READ, &l->dir);
}

int dir_lock_take(struct dir_lock *l, struct disk *d, const char *dir)
{
    char path[DISK_PATH_MAX];
    int rc = dir_lock_take_to_read(l, d, dir);
    if (rc == 0 && !files_path(path, dir, DIR_LOCK_FILE))
        rc = -ENAMETOOLONG;
    if (rc == 0)
        rc = open_locked(d, path, DISK_WRITE | DISK_CREATE, &l->file);
    if (files_full(files_rc(rc))) /* the server must start, so that streams can be deleted */
        rc = 0;
    if (rc == 0)
        l->path = must_strdup(path);
    if (rc < 0)
        dir_lock_release(l);
    return rc;
}

bool dir_lock_is_held(const struct dir_lock *l)
{
    return l->dir != NULL || l->file != NULL;
}

void dir_lock_release(struct dir_lock *l)
{
    if (l->path != NULL)
        (void)disk_unlink(l->disk, l->path); /* a file that stays is harmless */
    if (l->file != NULL)
        disk_close(l->file);
    if (l->dir != NULL)
        disk_close(l->dir);
    free(l->path);
    *l = (struct dir_lock){0};
}
