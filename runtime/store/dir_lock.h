/* dir_lock.h: keeps a second process out of a store directory.
 *
 * Two flock(2) locks are held. The lock on the directory itself needs no free space and cannot be deleted by
 * accident, but NFS enforces it on one machine only. The lock on the file DIR_LOCK_FILE inside it also works
 * between the clients of a network file system. The kernel releases both when the process dies, so a file
 * that a crash has left means nothing.
 *
 * The calls block. Any thread may make them; a lock has one owner. Errors are -errno. */
#ifndef STORE_DIR_LOCK_H
#define STORE_DIR_LOCK_H

#include "base/disk.h"

#define DIR_LOCK_FILE "midge.lock"

/* A zeroed dir_lock holds no lock. */
struct dir_lock {
    struct disk *disk;
    struct disk_file *dir;
    struct disk_file *file;
    char *path; /* The path of the lock file. */
};

/* Locks an existing directory for a process that will write to it. Returns -EWOULDBLOCK if another process
 * holds it, and the cause if the directory is not writable. A full disk is no error. Holds nothing after a
 * failure. */
int dir_lock_take(struct dir_lock *, struct disk *, const char *dir);
/* Works like dir_lock_take for a process that only reads, and creates no file. */
int dir_lock_take_to_read(struct dir_lock *, struct disk *, const char *dir);
/* Returns false if the file system supports neither lock, so that the directory is not protected. */
bool dir_lock_is_held(const struct dir_lock *);
/* Removes the lock file and releases the locks. */
void dir_lock_release(struct dir_lock *);

#endif
