/* make_path.h: `mkdir -p` for code that uses the file system directly. Code with a `struct disk` calls
 * files_make_dirs, which also fsyncs. Any thread that may wait for the disk may call it. */
#ifndef BASE_MAKE_PATH_H
#define BASE_MAKE_PATH_H

#include <stdbool.h>
#include <sys/types.h>

/* Creates the directory and its missing parents with `mode`. It is no error that the directory exists.
 * Returns false and sets errno on failure. */
bool make_path(const char *path, mode_t mode);

#endif
