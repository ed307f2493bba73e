/* open_directory.h: opendir for a program with threads. Any thread; it may block. */
#ifndef BASE_OPEN_DIRECTORY_H
#define BASE_OPEN_DIRECTORY_H

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

/* Behaves as opendir. ThreadSanitizer sees neither the open inside opendir nor libuv's close of a socket, and
 * would report closedir as a race with the descriptor's previous user. */
static inline DIR *open_directory(const char *path)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    if (dir == NULL && fd >= 0) {
        int error = errno;
        close(fd);
        errno = error;
    }
    return dir;
}

#endif
