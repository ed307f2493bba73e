#include "base/mounts.h"

#include <limits.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

/* Resolves the symbolic links in the part of the path that exists, and appends the rest. `st` describes that
 * part. */
static bool resolve(const char *path, char out[PATH_MAX], struct stat *st)
{
    char head[PATH_MAX], real[PATH_MAX];
    if ((size_t)snprintf(head, sizeof head, "%s%s", path[0] == '/' ? "/" : "./", path) >= sizeof head)
        return false;
    size_t added = strlen(head) - strlen(path);
    while (realpath(head, real) == NULL) {
        char *slash = strrchr(head, '/');
        if (slash == NULL || strlen(head) == added)
            return false;
        *(slash < head + added ? head + added : slash) = '\0';
    }
    const char *rest = path + (strlen(head) - added);
    rest += strspn(rest, "/");
    return stat(real, st) == 0 && snprintf(out, PATH_MAX, "%s/%s%s", real[1] == '\0' ? "" : real, rest,
                                           rest[0] != '\0' ? "/" : "") < PATH_MAX;
}

/* A bind mount may stay on its parent's device, so its root is compared with its source. */
static bool is_mounted(const struct mntent *m)
{
    char parent[PATH_MAX];
    struct stat own, other;
    if (stat(m->mnt_dir, &own) != 0)
        return false;
    if (hasmntopt(m, "bind") != NULL || hasmntopt(m, "rbind") != NULL)
        return stat(m->mnt_fsname, &other) != 0 || (own.st_dev == other.st_dev && own.st_ino == other.st_ino);
    return (size_t)snprintf(parent, sizeof parent, "%s/..", m->mnt_dir) >= sizeof parent ||
           stat(parent, &other) != 0 || own.st_dev != other.st_dev;
}

/* Returns true if the fstab entry's mount point is at or above `dir` and is not mounted. A directory on
 * another device than the mount point has a volume of its own further down, so it does not count. */
static bool is_missing(const struct mntent *m, const char *dir, dev_t device)
{
    char point[PATH_MAX];
    struct stat st;
    return m->mnt_dir[0] == '/' && resolve(m->mnt_dir, point, &st) && strcmp(point, "/") != 0 &&
           strncmp(dir, point, strlen(point)) == 0 && st.st_dev == device && !is_mounted(m);
}

/* Returns whether the mount point is a prefix of either path. Other mount points are not examined, because an
 * unrelated network mount can hang. */
static bool may_contain(const struct mntent *m, const char *given, const char *real)
{
    size_t len = strlen(m->mnt_dir);
    return strncmp(given, m->mnt_dir, len) == 0 || strncmp(real, m->mnt_dir, len) == 0;
}

bool mounts_find_missing(struct disk *disk, const char *dir, char point[DISK_PATH_MAX])
{
    const char *named = getenv("LIBMOUNT_FSTAB"), *path = named != NULL ? named : "/etc/fstab";
    char real[PATH_MAX], line[3 * PATH_MAX];
    struct disk_stat table;
    struct stat st;
    struct mntent m;
    bool missing = false;
    FILE *f = disk_stat(disk, path, &table) == 0 && resolve(dir, real, &st) ? setmntent(path, "re") : NULL;
    while (f != NULL && !missing && getmntent_r(f, &m, line, sizeof line) != NULL)
        missing = may_contain(&m, dir, real) && is_missing(&m, real, st.st_dev);
    if (missing)
        snprintf(point, DISK_PATH_MAX, "%s", m.mnt_dir);
    if (f != NULL)
        endmntent(f);
    return missing;
}
