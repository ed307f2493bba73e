/* file_system.h: makes all writes to one file system durable with a single call, as syncfs does.
 *
 * That replaces thousands of fsyncs, each of which flushes the device. It also waits for the writes of other
 * programs, so it pays only for many files. Servers use it through descriptors.h.
 *
 * Any thread that may wait. Errors are -errno.
 *
 * Tests: test_descriptors */
#ifndef BASE_FILE_SYSTEM_H
#define BASE_FILE_SYSTEM_H

#include "base/disk.h"

/* Implementations embed this as their first member. */
struct file_system {
    /* Makes the bytes and names that were written before the call durable. Returns -EAGAIN and does nothing
     * if `fsyncs` single fsyncs would end sooner. Any other error is that of a write since the opening, to
     * any file. Only one call may report it. */
    int (*sync)(struct file_system *, size_t fsyncs);
    /* These return true if the path exists in this file system, or if the disk's open file does. */
    bool (*has_path)(struct file_system *, const char *path);
    bool (*has_file)(struct file_system *, struct disk_file *);
    void (*close)(struct file_system *);
};

/* Opens the file system of a directory. Returns NULL if it has no such call that can be trusted. */
typedef struct file_system *(*file_system_open_fn)(struct disk *, const char *dir);

/* The function for disk_posix. It trusts ext4, XFS, Btrfs and tmpfs from Linux 5.17 on, because the syncfs of
 * earlier kernels hides some errors. */
struct file_system *file_system_open_posix(struct disk *, const char *dir);

#endif
