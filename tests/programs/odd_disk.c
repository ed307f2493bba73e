/* Preloaded into the server by test_start.sh: a file system with 4,096,000,000 bytes free for users, which
 * cannot fsync a directory. DIRECTORY_ERROR=EIO makes that a real failure. With REFUSES_CALLS in the
 * environment, the kernel has no IPv6, and a filter refuses the optional system calls. While the file
 * that SLOW_WHILE names exists, each fsync and each synchronous write takes more than a second. With
 * FUSE_SYNCS, the file system is FUSE, and each fsync of the journal adds a byte to the file of that name. */
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

int statvfs(const char *path, struct statvfs *out)
{
    *out = (struct statvfs){
        .f_bsize = 65536, .f_frsize = 4096, .f_blocks = 9000000, .f_bfree = 2000000, .f_bavail = 1000000};
    return access(path, F_OK);
}

static void delay_if_slow(void)
{
    const char *path = getenv("SLOW_WHILE");
    if (path != NULL && access(path, F_OK) == 0)
        nanosleep(&(struct timespec){.tv_sec = 1, .tv_nsec = 100000000}, NULL);
}

int fstatfs(int fd, struct statfs *out)
{
    int rc = (int)syscall(SYS_fstatfs, fd, out);
    if (getenv("FUSE_SYNCS") != NULL)
        out->f_type = 0x65735546;
    return rc;
}

static void count_journal_sync(int fd)
{
    char link[64], path[4096] = "";
    const char *counter = getenv("FUSE_SYNCS");
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (counter == NULL || readlink(link, path, sizeof path - 1) < 0 || strstr(path, "journal") == NULL)
        return;
    int out = open(counter, O_WRONLY | O_APPEND | O_CREAT, 0600);
    if (out < 0 || write(out, "x", 1) != 1)
        abort();
    close(out);
}

int fdatasync(int fd)
{
    count_journal_sync(fd);
    delay_if_slow();
    return (int)syscall(SYS_fdatasync, fd);
}

ssize_t pwritev2(int fd, const struct iovec *iov, int count, off_t at, int flags)
{
    if ((flags & RWF_DSYNC) != 0)
        delay_if_slow();
    return syscall(SYS_pwritev2, fd, iov, count, (long)at, 0L, flags);
}

int fsync(int fd)
{
    struct stat st;
    if (fstat(fd, &st) != 0 || !S_ISDIR(st.st_mode))
        return fdatasync(fd);
    const char *error = getenv("DIRECTORY_ERROR");
    errno = error != NULL && strcmp(error, "EIO") == 0 ? EIO : EINVAL;
    return -1;
}

static bool refuses(int error)
{
    if (getenv("REFUSES_CALLS") == NULL)
        return false;
    errno = error;
    return true;
}

ssize_t getrandom(void *buf, size_t len, unsigned flags)
{
    return refuses(ENOSYS) ? -1 : syscall(SYS_getrandom, buf, len, flags);
}

/* No test needs the space. */
int fallocate(int fd, int mode, off_t offset, off_t len)
{
    (void)fd, (void)mode, (void)offset, (void)len;
    return refuses(EPERM) ? -1 : 0;
}

int flock(int fd, int operation)
{
    return refuses(EPERM) ? -1 : (int)syscall(SYS_flock, fd, operation);
}

int socket(int domain, int type, int protocol)
{
    return domain == AF_INET6 && refuses(EAFNOSUPPORT) ? -1
                                                       : (int)syscall(SYS_socket, domain, type, protocol);
}
