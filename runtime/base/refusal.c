#include "base/refusal.h"

#include "base/errtext.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static _Thread_local struct {
    int rc;
    char path[768];
} last;

int refusal_note(int rc, const char *path)
{
    if (refusal_is_errno(rc)) {
        last.rc = rc;
        snprintf(last.path, sizeof last.path, "%s", path);
    }
    return rc;
}

static bool lacks_access(const char *path, struct stat *st)
{
    return stat(path, st) == 0 &&
           faccessat(AT_FDCWD, path, R_OK | W_OK | (S_ISDIR(st->st_mode) ? X_OK : 0), 0) != 0;
}

/* Shortens the path to the nearest file or directory that this process cannot read and write. Returns false,
 * and leaves the path unchanged, if neither the file nor the last reachable directory is at fault. */
static bool find_inaccessible_path(char *path, struct stat *st)
{
    char up[sizeof last.path];
    snprintf(up, sizeof up, "%s", path);
    for (unsigned reached = 0; reached < 2;) {
        if (lacks_access(up, st)) {
            path[strlen(up)] = '\0';
            return true;
        }
        char *slash = strrchr(up, '/');
        if (slash == NULL || slash == up)
            break;
        reached += stat(up, st) == 0;
        *slash = '\0';
    }
    return false;
}

void refusal_explain(char *text, size_t size)
{
    char cause[ERRTEXT_MAX];
    struct stat st;
    const int rc = last.rc;
    const size_t len = strlen(text);
    const unsigned long self = geteuid();
    last.rc = 0;
    if (rc == 0 || strcasestr(text, errtext(rc, cause)) == NULL)
        return;
    if (rc == -EROFS)
        snprintf(text + len, size - len, ". \"%s\" is on a read-only file system: mount that writable",
                 last.path);
    else if (!find_inaccessible_path(last.path, &st))
        snprintf(
            text + len, size - len,
            ". The system refuses \"%s\" to user %lu: check the file's attributes and the security policy",
            last.path, self);
    else if (st.st_uid != self)
        snprintf(text + len, size - len,
                 ". \"%s\" belongs to user %lu%s, and the server runs as user %lu: give it to that user with "
                 "chown -R",
                 last.path, (unsigned long)st.st_uid, st.st_uid == 0 ? " (root)" : "", self);
    else
        snprintf(text + len, size - len,
                 ". \"%s\" belongs to the server's user %lu, but has the mode %03o: run chmod -R u+rwX on it",
                 last.path, self, (unsigned)st.st_mode & 0777);
}
