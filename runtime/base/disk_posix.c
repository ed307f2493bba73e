#include "base/disk.h"

#include "base/array.h"
#include "base/blocking.h"
#include "base/container_of.h"
#include "base/must.h"
#include "base/disk_posix_private.h"
#include "base/refusal.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <time.h>
#include <unistd.h>

#ifndef RWF_NOWAIT /* musl before 1.2.5 has no wrappers for these system calls */
#define RWF_DSYNC                           0x2
#define RWF_NOWAIT                          0x8
#define OFFSET_HALVES(at)                   (long)(at), (long)((at) >> 32)
#define preadv2(fd, iov, count, at, flags)  syscall(SYS_preadv2, fd, iov, count, OFFSET_HALVES(at), flags)
#define pwritev2(fd, iov, count, at, flags) syscall(SYS_pwritev2, fd, iov, count, OFFSET_HALVES(at), flags)
#endif

struct posix_file {
    struct disk_file base;
    int fd;
    bool locked;
    enum { DSYNC_UNKNOWN, DSYNC_TRUSTED, DSYNC_DOUBTED } dsync; /* see is_rwf_dsync_reliable */
};

static const struct disk_ops posix_ops;

static int fd_of(struct disk_file *f)
{
    return CONTAINER_OF(f, struct posix_file, base)->fd;
}

int disk_posix_descriptor(struct disk_file *f)
{
    return fd_of(f);
}

static int result(int rc)
{
    return rc < 0 ? -errno : 0;
}

static int posix_open(struct disk *, const char *path, int flags, struct disk_file **out)
{
    blocking_call("open");
    int mode = (flags & DISK_WRITE) ? O_RDWR : O_RDONLY;
    if (flags & DISK_CREATE)
        mode |= O_CREAT;
    if (flags & DISK_EXCL)
        mode |= O_EXCL;
    if (flags & DISK_TRUNC)
        mode |= O_TRUNC;
    struct posix_file *f = must_calloc(1, sizeof *f);
    do {
        f->fd = open(path, mode | O_CLOEXEC, 0600);
    } while (f->fd < 0 && errno == EINTR);
    if (f->fd < 0) {
        int err = errno;
        free(f);
        return refusal_note(-err, path);
    }
    if (flags & DISK_DIRECT) /* where that is refused the cache is used */
        (void)fcntl(f->fd, F_SETFL, O_DIRECT);
    f->base.ops = &posix_ops;
    *out = &f->base;
    return 0;
}

static int posix_file_close(struct disk_file *f)
{
    if (((struct posix_file *)f)->locked) /* close alone leaves the lock to a forked child of the host */
        (void)flock(fd_of(f), LOCK_UN);
    int rc = result(close(fd_of(f)));
    free(f);
    return rc;
}

static ssize_t posix_pread(struct disk_file *f, void *buf, size_t len, uint64_t at)
{
    blocking_call("pread");
    size_t got = 0;
    while (got < len) {
        ssize_t n = pread(fd_of(f), (char *)buf + got, len - got, (off_t)(at + got));
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return -errno;
        if (n == 0)
            break;
        got += (size_t)n;
    }
    return (ssize_t)got;
}

static ssize_t posix_pread_cached(struct disk_file *f, void *buf, size_t len, uint64_t at)
{
    const struct iovec to = {.iov_base = buf, .iov_len = len};
    ssize_t n = preadv2(fd_of(f), &to, 1, (off_t)at, RWF_NOWAIT);
    return n == (ssize_t)len ? n : -EAGAIN;
}

/* Writes one buffer whole; short writes go on where they stopped. */
static int write_all(int fd, const uint8_t *p, size_t len, uint64_t at)
{
    while (len > 0) {
        ssize_t n = pwrite(fd, p, len, (off_t)at);
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return -errno;
        p += n;
        len -= (size_t)n;
        at += (uint64_t)n;
    }
    return 0;
}

static ssize_t posix_pwritev(struct disk_file *f, const struct iovec *iov, int count, uint64_t at)
{
    blocking_call("pwritev");
    ssize_t total = 0;
    for (int first = 0; first < count;) {
        int batch = count - first < IOV_MAX ? count - first : IOV_MAX;
        size_t want = 0;
        for (int i = 0; i < batch; i++)
            want += iov[first + i].iov_len;
        ssize_t n = pwritev(fd_of(f), iov + first, batch, (off_t)(at + (uint64_t)total));
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return -errno;
        /* Finish a short write buffer by buffer. */
        size_t skip = (size_t)n;
        uint64_t pos = at + (uint64_t)total + (uint64_t)n;
        for (int i = 0; i < batch && (size_t)n < want; i++) {
            size_t len = iov[first + i].iov_len;
            if (skip >= len) {
                skip -= len;
                continue;
            }
            int rc = write_all(fd_of(f), (const uint8_t *)iov[first + i].iov_base + skip, len - skip, pos);
            if (rc < 0)
                return rc;
            pos += len - skip;
            skip = 0;
        }
        total += (ssize_t)want;
        first += batch;
    }
    return total;
}

static int posix_truncate(struct disk_file *f, uint64_t size)
{
    blocking_call("truncate");
    return result(ftruncate(fd_of(f), (off_t)size));
}

static int posix_reserve(struct disk_file *f, uint64_t size)
{
    blocking_call("reserve");
    return result(fallocate(fd_of(f), FALLOC_FL_KEEP_SIZE, 0, (off_t)size));
}

/* ---- what syncs cost ---- */

#define US UINT64_C(1000)
#define MS UINT64_C(1000000)
const uint64_t disk_sync_bounds[DISK_SYNC_BOUNDS] = {
    100 * US, 250 * US, 500 * US, 1 * MS,   2500 * US, 5 * MS,    10 * MS,   25 * MS,
    50 * MS,  100 * MS, 250 * MS, 500 * MS, 1000 * MS, 2500 * MS, 5000 * MS, 10000 * MS};
/* Of the process, whose only disk this is. */
static _Atomic uint64_t sync_counts[DISK_SYNC_BOUNDS + 1], sync_total;

static uint64_t now_ns(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000 * MS + (uint64_t)t.tv_nsec;
}

static void count_sync(uint64_t begin)
{
    uint64_t took = now_ns() - begin;
    size_t i = 0;
    while (i < DISK_SYNC_BOUNDS && took > disk_sync_bounds[i])
        i++;
    atomic_fetch_add_explicit(&sync_counts[i], 1, memory_order_relaxed);
    atomic_fetch_add_explicit(&sync_total, took, memory_order_relaxed);
}

static int posix_sync(struct disk_file *f)
{
    blocking_sync("sync");
    uint64_t begin = now_ns();
    int rc = result(fdatasync(fd_of(f)));
    count_sync(begin);
    return rc;
}

/* The system can not do it in that way: pages are too small for this disk, or the call is unknown. */
static bool is_refusal(int error)
{
    return error == EINVAL || error == EOPNOTSUPP || error == ENOSYS || error == EPERM || error == EINTR;
}

/* With direct I/O, FUSE leaves RWF_DSYNC to its daemon, and most daemons ignore it. Network file systems may
 * ignore it too. */
static bool is_rwf_dsync_reliable(struct posix_file *f)
{
    static const uint32_t known[] = {0xef53 /* ext4 */,     0x58465342 /* XFS */, 0x9123683e /* Btrfs */,
                                     0xf2f52010 /* F2FS */, 0x2fc12fc1 /* ZFS */, 0x01021994 /* tmpfs */};
    struct statfs st;
    if (f->dsync != DSYNC_UNKNOWN)
        return f->dsync == DSYNC_TRUSTED;
    bool is_described = fstatfs(f->fd, &st) == 0;
    f->dsync = DSYNC_DOUBTED;
    for (size_t i = 0; is_described && i < countof(known); i++) {
        if ((uint32_t)st.f_type == known[i])
            f->dsync = DSYNC_TRUSTED;
    }
    return f->dsync == DSYNC_TRUSTED;
}

static int posix_pwritev_synced(struct disk_file *f, const struct iovec *iov, int count, uint64_t at)
{
    blocking_sync("pwritev_synced");
    bool is_trusted = is_rwf_dsync_reliable(CONTAINER_OF(f, struct posix_file, base));
    size_t want = 0;
    for (int i = 0; i < count; i++)
        want += iov[i].iov_len;
    uint64_t begin = now_ns();
    ssize_t n = pwritev2(fd_of(f), iov, count, (off_t)at, is_trusted ? RWF_DSYNC : 0);
    if (n < 0 && !is_refusal(errno))
        return -errno;
    if (n == (ssize_t)want && !is_trusted)
        return posix_sync(f);
    if (n == (ssize_t)want) {
        count_sync(begin);
        return 0;
    }
    /* Through the cache from now on, which takes any piece, and tells why a write was short. */
    n = fcntl(fd_of(f), F_SETFL, 0) < 0 ? -errno : posix_pwritev(f, iov, count, at);
    return n < 0 ? (int)n : posix_sync(f);
}

bool disk_sync_times(const struct disk *d, struct disk_sync_times *out)
{
    if (d != disk_posix())
        return false;
    for (size_t i = 0; i <= DISK_SYNC_BOUNDS; i++)
        out->counts[i] = atomic_load_explicit(&sync_counts[i], memory_order_relaxed);
    out->total_ns = atomic_load_explicit(&sync_total, memory_order_relaxed);
    return true;
}

static int fill_stat(int rc, const struct stat *st, struct disk_stat *out)
{
    if (rc < 0)
        return -errno;
    *out = (struct disk_stat){
        .size = (uint64_t)st->st_size,
        .mtime_ns = (int64_t)st->st_mtim.tv_sec * 1000000000 + st->st_mtim.tv_nsec,
        .ctime_ns = (int64_t)st->st_ctim.tv_sec * 1000000000 + st->st_ctim.tv_nsec,
        .is_dir = S_ISDIR(st->st_mode),
        .inode = (uint64_t)st->st_ino ^ (uint64_t)st->st_dev << 32,
    };
    return 0;
}

static int posix_file_stat(struct disk_file *f, struct disk_stat *out)
{
    struct stat st;
    return fill_stat(fstat(fd_of(f), &st), &st, out);
}

/* The kernel's struct statx, which musl before 1.2.5 does not declare. */
struct extended_stat {
    uint32_t mask;
    uint8_t before_mode[24];
    uint16_t mode;
    uint64_t inode, size, blocks, attributes_mask;
    struct extended_time {
        int64_t seconds;
        uint32_t nanoseconds, reserved;
    } atime, btime, ctime, mtime;
    uint32_t special_major, special_minor, major, minor;
    uint8_t after[112];
};
static_assert(sizeof(struct extended_stat) == 256 && offsetof(struct extended_stat, btime) == 80,
              "the layout is the same on every architecture");
enum : uint32_t { NEEDED_MASK = 0x3c1 /* type, mtime, ctime, inode and size */, BIRTH_MASK = 0x800 };

/* statx returns all fields in one call. But a sandbox may forbid it, and the birth time may be missing. */
static int posix_stat(struct disk *, const char *path, struct disk_stat *out)
{
    blocking_call("stat");
    struct extended_stat x = {};
    struct stat st;
    const bool is_extended = syscall(SYS_statx, AT_FDCWD, path, 0, NEEDED_MASK | BIRTH_MASK, &x) == 0;
    if (!is_extended && errno == ENOENT)
        return refusal_note(-ENOENT, path);
    int rc = 0;
    if (is_extended && (x.mask & NEEDED_MASK) == NEEDED_MASK)
        st = (struct stat){.st_size = (off_t)x.size,
                           .st_mtim = {x.mtime.seconds, (long)x.mtime.nanoseconds},
                           .st_ctim = {x.ctime.seconds, (long)x.ctime.nanoseconds},
                           .st_mode = x.mode,
                           .st_ino = x.inode,
                           .st_dev = makedev(x.major, x.minor)};
    else
        rc = stat(path, &st);
    rc = refusal_note(fill_stat(rc, &st, out), path);
    if (rc == 0 && out->is_dir) {
        const uint64_t birth =
            (x.mask & BIRTH_MASK) != 0 ? (uint64_t)x.btime.seconds * 1000 * MS + x.btime.nanoseconds : 0;
        out->identity = birth != 0 ? birth : (uint64_t)st.st_ino;
    }
    return rc;
}

static int posix_rename(struct disk *, const char *from, const char *to)
{
    blocking_call("rename");
    return refusal_note(result(rename(from, to)), to);
}

static int posix_unlink(struct disk *, const char *path)
{
    blocking_call("unlink");
    return refusal_note(result(unlink(path)), path);
}

static int posix_mkdir(struct disk *, const char *path)
{
    blocking_call("mkdir");
    return refusal_note(result(mkdir(path, 0700)), path);
}

static int posix_rmdir(struct disk *, const char *path)
{
    blocking_call("rmdir");
    return refusal_note(result(rmdir(path)), path);
}

/* The kernel's struct linux_dirent64. */
struct directory_entry {
    uint64_t inode, offset;
    uint16_t size;
    uint8_t type;
    char name[];
};

static bool entry_is_dir(int dir, const char *name, uint8_t type)
{
    struct stat st;
    if (type != DT_UNKNOWN && type != DT_LNK)
        return type == DT_DIR;
    if (fstatat(dir, name, &st, 0) == 0)
        return S_ISDIR(st.st_mode);
    return fstatat(dir, name, &st, AT_SYMLINK_NOFOLLOW) == 0 && S_ISLNK(st.st_mode);
}

static bool posix_is_link(struct disk *, const char *path)
{
    blocking_call("is_link");
    struct stat st;
    return lstat(path, &st) == 0 && S_ISLNK(st.st_mode);
}

/* Passes the entries of one getdents64 to `fn`. Returns false if `fn` stops the listing. */
static bool visit_entries(int dir, const char *entries, size_t len, disk_list_fn fn, void *ctx)
{
    struct directory_entry e;
    for (size_t at = 0; at < len; at += e.size) {
        const char *name = entries + at + offsetof(struct directory_entry, name);
        memcpy(&e, entries + at, offsetof(struct directory_entry, name));
        if (strcmp(name, ".") != 0 && strcmp(name, "..") != 0 &&
            fn(ctx, name, entry_is_dir(dir, name, e.type)) != 0)
            return false;
    }
    return true;
}

/* Uses getdents64 directly, which takes four system calls instead of fdopendir's seven. That matters because
 * the server lists several directories for each stream when it starts or stops. */
static int posix_list(struct disk *, const char *path, disk_list_fn fn, void *ctx)
{
    enum { ENTRIES_SIZE = 32 * 1024 };
    blocking_call("list");
    const int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0)
        return refusal_note(-errno, path);
    char *entries = must_malloc(ENTRIES_SIZE);
    long n;
    do
        n = syscall(SYS_getdents64, dir, entries, ENTRIES_SIZE);
    while (n > 0 && visit_entries(dir, entries, (size_t)n, fn, ctx));
    /* A directory that was removed meanwhile has no more entries, as with readdir. */
    const int rc = n < 0 && errno != ENOENT ? -errno : 0;
    free(entries);
    close(dir);
    return rc;
}

static int posix_sync_dir(struct disk *, const char *path)
{
    blocking_sync("sync_dir");
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return refusal_note(-errno, path);
    int rc = result(fsync(fd));
    close(fd);
    /* Some network and shared file systems cannot sync a directory. They offer nothing stronger. */
    return rc == -EINVAL || rc == -EOPNOTSUPP ? 0 : rc;
}

static int posix_lock(struct disk_file *f)
{
    int rc = result(flock(fd_of(f), LOCK_EX | LOCK_NB));
    if (rc == 0)
        ((struct posix_file *)f)->locked = true;
    return rc;
}

static int posix_space(struct disk *, const char *path, uint64_t *free_bytes, uint64_t *total_bytes)
{
    blocking_call("space");
    struct statvfs v;
    if (statvfs(path, &v) < 0)
        return -errno;
    *free_bytes = (uint64_t)v.f_bavail * v.f_frsize;
    *total_bytes = (uint64_t)v.f_blocks * v.f_frsize;
    return 0;
}

static const struct disk_ops posix_ops = {
    .open = posix_open,
    .close = posix_file_close,
    .pread = posix_pread,
    .pread_cached = posix_pread_cached,
    .pwritev = posix_pwritev,
    .pwritev_synced = posix_pwritev_synced,
    .truncate = posix_truncate,
    .reserve = posix_reserve,
    .sync = posix_sync,
    .file_stat = posix_file_stat,
    .stat = posix_stat,
    .is_link = posix_is_link,
    .rename = posix_rename,
    .unlink = posix_unlink,
    .mkdir = posix_mkdir,
    .rmdir = posix_rmdir,
    .list = posix_list,
    .sync_dir = posix_sync_dir,
    .lock = posix_lock,
    .space = posix_space,
};

struct disk *disk_posix(void)
{
    static struct disk posix = {.ops = &posix_ops};
    return &posix;
}
