/* Preloaded into the server by test_start.sh: a file system with 4,096,000,000 bytes free for users, which
 * cannot fsync a directory. DIRECTORY_ERROR=EIO makes that a real failure. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

int statvfs(const char *path, struct statvfs *out)
{
    *out = (struct statvfs){
        .f_bsize = 65536, .f_frsize = 4096, .f_blocks = 9000000, .f_bfree = 2000000, .f_bavail = 1000000};
    return access(path, F_OK);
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
