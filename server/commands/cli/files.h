/* files.h: the file operations of backups. Each fails with the path and the cause (cli.h). */
#ifndef SERVER_CLI_FILES_H
#define SERVER_CLI_FILES_H

#include "server/commands/cli/cli.h"

#include <stdio.h>

const char *path_in(const char *directory, const char *name);
bool path_exists(const char *path);
[[noreturn]] void path_fail_with_errno(const char *action, const char *path);
static inline void path_check(bool ok, const char *action, const char *path)
{
    if (!ok)
        path_fail_with_errno(action, path);
}
/* Removes a file, if it exists. */
void path_remove(const char *path);

/* Replaces a file by an empty one that only its owner may read. */
FILE *file_create(const char *path);
void file_append(FILE *, slice bytes, const char *path);
/* Fsyncs and closes the file. */
void file_finish(FILE *, const char *path);
/* Creates the file, writes the bytes, fsyncs and closes it. */
void file_put(const char *path, slice bytes);

void directory_sync(const char *path);
/* Locks the directory until the process ends: exclusively with `writes`, otherwise shared. If the file system
 * cannot lock a directory, it prints a note and continues. */
void directory_lock(const char *path, bool writes);
/* Returns the sorted names of the entries without "." and "..", and then NULL. */
const char **directory_list(const char *path);

#endif
