#include "base/make_path.h"

#include <errno.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>

bool make_path(const char *path, mode_t mode)
{
    char part[PATH_MAX];
    size_t len = strlen(path);
    if (len == 0 || len >= sizeof part) {
        errno = len == 0 ? ENOENT : ENAMETOOLONG;
        return false;
    }
    memcpy(part, path, len + 1);
    for (size_t end = 1; end <= len; end++) {
        if (end < len && path[end] != '/')
            continue;
        part[end] = '\0';
        if (mkdir(part, mode) != 0 && errno != EEXIST)
            return false;
        part[end] = path[end];
    }
    return true;
}
