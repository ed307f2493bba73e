#include "server/commands/cli/files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

const char *path_in(const char *directory, const char *name)
{
    return cli_str(cli_format("%s/%s", directory, name));
}

void path_fail_with_errno(const char *action, const char *path)
{
    cli_fail(CLI_FAILED, "cannot %s %s: %s", action, path, strerror(errno));
}

bool path_exists(const char *path)
{
    bool exists = access(path, F_OK) == 0;
    path_check(exists || errno == ENOENT || errno == ENOTDIR, "read", path);
    return exists;
}

void path_remove(const char *path)
{
    path_check(unlink(path) == 0 || errno == ENOENT, "replace", path);
}

FILE *file_create(const char *path)
{
    path_remove(path);
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    FILE *f = fd < 0 ? NULL : fdopen(fd, "wb");
    path_check(f != NULL, "create", path);
    return f;
}

void file_append(FILE *f, slice bytes, const char *path)
{
    path_check(fwrite(slice_ptr(bytes), 1, bytes.len, f) == bytes.len, "write", path);
}

void file_finish(FILE *f, const char *path)
{
    path_check(fflush(f) == 0 && fsync(fileno(f)) == 0 && fclose(f) == 0, "write", path);
}

void file_put(const char *path, slice bytes)
{
    FILE *f = file_create(path);
    file_append(f, bytes, path);
    file_finish(f, path);
}

void directory_sync(const char *path)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    path_check(fd >= 0 && fsync(fd) == 0 && close(fd) == 0, "fsync", path);
}

void directory_lock(const char *path, bool writes)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    path_check(fd >= 0, "open", path);
    if (flock(fd, (writes ? LOCK_EX : LOCK_SH) | LOCK_NB) == 0)
        return;
    if (errno == EWOULDBLOCK)
        cli_fail(CLI_FAILED, "%s is in use by %s", path, writes ? "another backup or a restore" : "a backup");
    cli_note("cannot lock %s against other backups: %s", path, strerror(errno));
}

const char **directory_list(const char *path)
{
    struct dirent **entries = NULL;
    int count = scandir(path, &entries, NULL, alphasort);
    path_check(count >= 0, "read", path);
    const char **names = cli_alloc(((size_t)count + 1) * sizeof *names), **next = names;
    for (int i = 0; i < count; i++) {
        if (strcmp(entries[i]->d_name, ".") != 0 && strcmp(entries[i]->d_name, "..") != 0)
            *next++ = cli_str(slice_str(entries[i]->d_name));
        free(entries[i]);
    }
    free(entries);
    return names;
}
