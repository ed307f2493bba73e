#include "server/commands/creds/creds_private.h"

#include "base/make_path.h"
#include "base/must.h"
#include "base/terminal_text.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

static const char *creds_dir = ".";

void die_with(enum cli_exit code, const char *fmt, ...)
{
    char text[4096];
    va_list args;
    va_start(args, fmt);
    vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    terminal_printf(stderr, "midge creds: %s\n", text);
    exit((int)code);
}

void use_creds_dir(const char *dir)
{
    creds_dir = dir;
}

void lock_creds_dir(void)
{
    if (!exists(path_to("operator.seed", NULL)))
        return;
    /* NFS grants an exclusive lock only on a file that is open for writing. */
    const char *path = path_to(".lock", NULL);
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0666);
    if (fd < 0 || flock(fd, LOCK_EX) != 0)
        die("%s: %s", path, strerror(errno));
}

const char *checked_name(const char *what, const char *name)
{
    static const char allowed[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    if (name[0] == '\0' || strlen(name) > 64 || strspn(name, allowed) != strlen(name))
        die_with(CLI_USAGE, "the name of %s has letters, digits, - and _ (at most 64)", what);
    return name;
}

const char *path_to(const char *a, const char *b)
{
    slice s = format("%s/%s%s%s", creds_dir, a, b == NULL ? "" : "/", b == NULL ? "" : b);
    return (const char *)s.ptr;
}

void *kept(void *memory)
{
    static struct keeper {
        struct keeper *next;
        void *memory;
    } *all;
    struct keeper *k = must_malloc(sizeof *k);
    *k = (struct keeper){all, memory};
    all = k;
    return memory;
}

slice read_text(const char *path)
{
    struct stat st;
    int fd = strcmp(path, "-") == 0 ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || fstat(fd, &st) != 0)
        die("%s: %s", path, strerror(errno));
    size_t len = 0, room = (size_t)2 * JWT_MAX;
    uint8_t *text = must_malloc(room + 1);
    ssize_t n = 1;
    while (len < room && (n = read(fd, text + len, room - len)) > 0)
        len += (size_t)n;
    if (n < 0 || len == room)
        die("%s: %s", path, n < 0 ? strerror(errno) : "too large");
    if (fd != STDIN_FILENO)
        close(fd);
    text[len] = '\0';
    /* Shrink the buffer, because a command may read thousands of files. */
    return slice_make(kept(must_realloc(text, len + 1)), len);
}

bool exists(const char *path)
{
    return access(path, F_OK) == 0;
}

void make_creds_dir(const char *path)
{
    if (!make_path(path, 0700))
        die("%s: %s", path, strerror(errno));
}

void write_text(const char *path, slice text, bool secret, bool fresh)
{
    /* A replacement is written to a temporary file first, so that the old file stays intact if the disk is
     * full. */
    slice beside = format("%s.new", path);
    const char *to = fresh ? path : (const char *)beside.ptr;
    int fd = open(to, O_WRONLY | O_CREAT | O_CLOEXEC | (fresh ? O_EXCL : O_TRUNC), secret ? 0600 : 0644);
    if (fd < 0)
        die("%s: %s", path, errno == EEXIST ? "the file exists and is not overwritten" : strerror(errno));
    for (size_t done = 0; done < text.len;) {
        ssize_t n = write(fd, text.ptr + done, text.len - done);
        if (n < 0)
            die("%s: %s", path, strerror(errno));
        done += (size_t)n;
    }
    if (fsync(fd) != 0 || close(fd) != 0 || (!fresh && rename(to, path) != 0))
        die("%s: %s", path, strerror(errno));
}
