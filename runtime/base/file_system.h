/* file_system.h: makes all writes to one file system durable with a single call, as syncfs does.
 *
 * That replaces thousands of fsyncs, each of which flushes the device. It also waits for the writes of other
 * programs, so it pays only for many files. Servers use it through descriptors.h.
 *
 * Call it only on threads that may block. Errors are -errno.
 *
 * Tests: test_descriptors */
#ifndef BASE_FILE_SYSTEM_H
#define BASE_FILE_SYSTEM_H

#include "base/disk.h"

/* Implementations embed this as their first member. */
struct file_system {
    /* Makes all earlier writes and directory changes durable. Returns -EAGAIN and does nothing if `fsyncs`
     * separate fsyncs would be faster. Any other error means that a write to some file has failed since the
     * file system was opened. Later calls may not repeat that error. */
    int (*sync)(struct file_system *, size_t fsyncs);
    /* These return whether the path, or the open file, lies in this file system. */
    bool (*has_path)(struct file_system *, const char *path);
    bool (*has_file)(struct file_system *, struct disk_file *);
    void (*close)(struct file_system *);
};

/* Opens the file system that contains `dir`. Returns NULL if that file system has no reliable syncfs. */
typedef struct file_system *(*file_system_open_fn)(struct disk *, const char *dir);

/* The file_system_open_fn of disk_posix. It trusts ext4, XFS, Btrfs and tmpfs from Linux 5.17 on, because the
 * syncfs of earlier kernels hides some errors. */
struct file_system *file_system_open_posix(struct disk *, const char *dir);

#endif
