/* A shared sync does not count on a file system that has turned read-only, as Btrfs does after an error. */
#include "base/file_system.h"
#include "unit.h"

#include <errno.h>
#include <stdio.h>
#include <sys/statvfs.h>

static bool is_read_only;

int __wrap_fstatvfs(int, struct statvfs *);
int __wrap_fstatvfs64(int, struct statvfs *);

int __wrap_fstatvfs(int, struct statvfs *st)
{
    *st = (struct statvfs){.f_flag = is_read_only ? ST_RDONLY : 0};
    return 0;
}

/* With 64-bit file offsets, glibc gives the function this name. */
int __wrap_fstatvfs64(int fd, struct statvfs *st)
{
    return __wrap_fstatvfs(fd, st);
}

static void a_sync_fails_once_the_file_system_is_read_only(void)
{
    struct file_system *f = file_system_open_posix(NULL, "/dev/shm");
    if (f == NULL) {
        puts("skipped: this machine has no tmpfs whose syncfs reports errors");
        return;
    }
    CU_ASSERT_EQUAL(f->sync(f, SIZE_MAX), 0);
    is_read_only = true;
    CU_ASSERT_EQUAL(f->sync(f, SIZE_MAX), -EROFS);
    f->close(f);
}

static const struct unit_test tests[] = {UNIT_TEST(a_sync_fails_once_the_file_system_is_read_only)};
UNIT_MAIN("file system", tests)
