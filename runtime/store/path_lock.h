/* path_lock.h: lets one thread of this process at a time work on a set of files in a directory.
 *
 * A lock belongs to the text of a path, so all callers must spell it alike. Threads get it in the order of
 * their calls, and never wait for the lock of another directory. It is not recursive, and cannot fail. */
#ifndef STORE_PATH_LOCK_H
#define STORE_PATH_LOCK_H

struct path_lock {
    struct path_lock *earlier;
    const char *dir;
};

/* The caller's struct and `dir` must stay valid until path_unlock. */
void path_lock(struct path_lock *, const char *dir);
void path_unlock(struct path_lock *);

#endif
