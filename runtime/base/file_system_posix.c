/* syncfs on Linux (file_system.h). */
#include "base/blocking.h"
#include "base/disk_posix_private.h"
#include "base/file_system.h"
#include "base/must.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/utsname.h>
#include <unistd.h>

/* An fsync of a small file takes about as long as writing this many KiB. */
#define KIB_PER_FSYNC 128

struct posix_file_system {
    struct file_system base;
    int fd; /* A directory in the file system. syncfs reports errors since this open. */
    dev_t device;
};

static const struct posix_file_system *as_posix_file_system(const struct file_system *f)
{
    return (const struct posix_file_system *)f;
}

/* Returns the KiB of dirty pages on all file systems, or 0 if the kernel does not report them. */
static uint64_t dirty_kib(void)
{
    char text[DISK_PAGE];
    const int fd = open("/proc/meminfo", O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return 0;
    const ssize_t n = read(fd, text, sizeof text - 1);
    close(fd);
    text[n > 0 ? n : 0] = '\0';
    const char *line = strstr(text, "\nDirty:");
    return line != NULL ? strtoull(line + strlen("\nDirty:"), NULL, 10) : 0;
}

/* ext4 without a journal writes metadata after syncfs has flushed the device, so an fsync follows. */
static int syncfs_if_faster_than_fsyncs(struct file_system *f, size_t fsyncs)
{
    blocking_sync("syncfs");
    if (dirty_kib() / KIB_PER_FSYNC > fsyncs)
        return -EAGAIN;
    struct statvfs after;
    if (syncfs(as_posix_file_system(f)->fd) != 0 || fsync(as_posix_file_system(f)->fd) != 0 ||
        fstatvfs(as_posix_file_system(f)->fd, &after) != 0)
        return -errno;
    /* Btrfs turns read-only when a transaction aborts. syncfs and fsync then succeed without writing. */
    return after.f_flag & ST_RDONLY ? -EROFS : 0;
}

static bool is_path_on_file_system(struct file_system *f, const char *path)
{
    blocking_call("stat");
    struct stat st;
    return stat(path, &st) == 0 && st.st_dev == as_posix_file_system(f)->device;
}

static bool is_file_on_file_system(struct file_system *f, struct disk_file *file)
{
    struct stat st;
    return fstat(disk_posix_descriptor(file), &st) == 0 && st.st_dev == as_posix_file_system(f)->device;
}

static void close_file_system(struct file_system *f)
{
    close(as_posix_file_system(f)->fd);
    free(f);
}

static bool kernel_reports_syncfs_errors(void)
{
    struct utsname system;
    char *end;
    if (uname(&system) != 0)
        return false;
    const unsigned long major = strtoul(system.release, &end, 10);
    return major > 5 || (major == 5 && *end == '.' && strtoul(end + 1, NULL, 10) >= 17);
}

static bool has_reliable_syncfs(int fd)
{
    enum : uint32_t { EXT4 = 0xef53, XFS = 0x58465342, BTRFS = 0x9123683e, TMPFS = 0x01021994 };
    struct statfs st;
    const uint32_t type = fstatfs(fd, &st) == 0 ? (uint32_t)st.f_type : 0;
    return (type == EXT4 || type == XFS || type == BTRFS || type == TMPFS) && kernel_reports_syncfs_errors();
}

struct file_system *file_system_open_posix(struct disk *, const char *dir)
{
    blocking_call("open");
    struct stat st;
    const int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return NULL;
    if (!has_reliable_syncfs(fd) || fstat(fd, &st) != 0) {
        close(fd);
        return NULL;
    }
    struct posix_file_system *f = must_malloc(sizeof *f);
    *f = (struct posix_file_system){
        {syncfs_if_faster_than_fsyncs, is_path_on_file_system, is_file_on_file_system, close_file_system},
        fd,
        st.st_dev};
    return &f->base;
}
