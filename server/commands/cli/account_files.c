/* The directory of an account's backup. A new backup passes through three subdirectories, whose names no
 * stream can have:
 *
 *   WRITING   The new backup is incomplete, and the earlier one is valid.
 *   COMPLETE  The new backup is valid, and the earlier one is being removed.
 *   MOVING    The new streams are being moved to the parent directory, and are read from both.
 *
 * A stream that the new backup lacks or does not continue is never removed (backup_earlier.h). */
#include "base/array.h"
#include "base/make_path.h"
#include "server/commands/cli/account.h"
#include "server/commands/cli/backup_earlier.h"
#include "server/commands/cli/connection.h"
#include "server/commands/cli/files.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/question.h"
#include "server/commands/cli/settings.h"

#include <sys/stat.h>
#include <unistd.h>

#define WRITING  BACKUP_PARTIAL
#define COMPLETE ".complete"
#define MOVING   ".moving"
#define RECORD   "account.json"

enum { RECORD_MAX = 1 << 16, RECORD_VERSION = 1 };

/* Returns the subdirectories that may be streams, like directory_list. A mount point has a lost+found. */
static const char **list_streams(const char *directory)
{
    const char **names = directory_list(directory), **kept = names;
    for (const char **name = names; *name != NULL; name++) {
        const char *path = path_in(directory, *name);
        struct stat entry = {0};
        if ((*name)[0] == '.' ||
            (strcmp(*name, "lost+found") == 0 && access(path_in(path, BACKUP_METADATA), F_OK) != 0))
            continue;
        path_check(stat(path, &entry) == 0, "read", path);
        if (S_ISDIR(entry.st_mode))
            *kept++ = *name;
    }
    *kept = NULL;
    return names;
}

/* ---- writing ---- */

static const char *const own_files[] = {BACKUP_ARCHIVE_NAME,
                                        BACKUP_NEW_ARCHIVE_NAME,
                                        BACKUP_ARCHIVE_NAME BACKUP_PARTIAL,
                                        BACKUP_METADATA BACKUP_PARTIAL,
                                        RECORD,
                                        BACKUP_METADATA};
enum { OWN_FILES = countof(own_files) };

static void check_removable(const char *stream)
{
    struct stat entry = {0};
    path_check(lstat(stream, &entry) == 0, "read", stream);
    if (!S_ISDIR(entry.st_mode))
        cli_fail(CLI_FAILED, "%s is a link: use another directory", stream);
    for (const char **name = directory_list(stream); *name != NULL; name++) {
        size_t i = 0;
        while (i < OWN_FILES && strcmp(*name, own_files[i]) != 0)
            i++;
        if (i == OWN_FILES)
            cli_fail(CLI_FAILED, "%s/%s is no part of a stream's backup: use another directory", stream,
                     *name);
    }
}

/* Fails if the subdirectory is a separate backup of one stream. In an account's backup, each subdirectory has
 * its stream's name, even if another tool has written it. */
static void refuse_separate_backup(const char *directory, const char *name)
{
    const char *stream = path_in(directory, name);
    if (!path_exists(path_in(stream, RECORD)) && path_exists(path_in(stream, BACKUP_METADATA)) &&
        !slice_eq_str(backup_open(stream).name, name))
        cli_fail(CLI_FAILED, "%s is no part of an account's backup: use another directory", stream);
}

static void remove_streams(const char *directory)
{
    for (const char **name = list_streams(directory); *name != NULL; name++) {
        const char *stream = path_in(directory, *name);
        for (size_t i = 0; i < OWN_FILES; i++)
            path_remove(path_in(stream, own_files[i]));
        path_check(rmdir(stream) == 0, "remove", stream);
    }
    directory_sync(directory);
}

static void rename_subdirectory(const char *directory, const char *from, const char *to)
{
    path_check(rename(path_in(directory, from), path_in(directory, to)) == 0, "rename",
               path_in(directory, from));
    directory_sync(directory);
}

static void keep_dropped_streams(const char *directory)
{
    for (const char **name = list_streams(directory); *name != NULL; name++) {
        struct arena *outer = cli_scope_begin();
        const char *later = path_in(path_in(directory, COMPLETE), *name);
        const char *lacks = path_exists(later) ? backup_lacks(backup_files_in(path_in(directory, *name)),
                                                              backup_files_in(later))
                                               : cli_str(cli_format("stream %s", *name));
        if (lacks != NULL)
            backup_keep_stream_of(directory, *name, lacks);
        cli_scope_end(outer);
    }
}

static void finish_replacing(const char *directory)
{
    const char *moving = path_in(directory, MOVING);
    if (path_exists(path_in(directory, COMPLETE))) {
        keep_dropped_streams(directory);
        remove_streams(directory);
        rename_subdirectory(directory, COMPLETE, MOVING);
    }
    if (!path_exists(moving))
        return;
    for (const char **name = list_streams(moving); *name != NULL; name++)
        path_check(rename(path_in(moving, *name), path_in(directory, *name)) == 0, "create",
                   path_in(directory, *name));
    directory_sync(directory);
    path_check(rmdir(moving) == 0, "remove", moving);
    directory_sync(directory);
}

static void refuse_stream_backup(const char *directory)
{
    if (path_exists(path_in(directory, BACKUP_METADATA)))
        cli_fail(CLI_FAILED, "%s has the backup of one stream, which is for `midge stream`", directory);
}

static bool is_stream_of_account(const char *directory)
{
    return access(path_in(directory, RECORD), F_OK) == 0 &&
           access(path_in(directory, BACKUP_METADATA), F_OK) == 0;
}

/* Returns whether midge has written an account's backup to the directory, which may hold anything. */
static bool has_account_backup(const char *directory)
{
    if (access(path_in(directory, "."), R_OK) != 0)
        return false;
    for (const char **name = directory_list(directory); *name != NULL; name++) {
        if (strcmp(*name, COMPLETE) == 0 || strcmp(*name, MOVING) == 0 ||
            is_stream_of_account(path_in(directory, *name)))
            return true;
    }
    return false;
}

void account_files_refuse_inside(const char *directory)
{
    const char *existing = directory;
    while (existing[0] != '\0' && access(existing, F_OK) != 0) {
        const char *slash = strrchr(existing, '/');
        existing = slash == NULL ? "" : cli_str(slice_make(existing, (size_t)(slash - existing)));
    }
    existing = existing[0] != '\0' ? existing : directory[0] == '/' ? "/" : ".";
    if (has_account_backup(existing) || is_stream_of_account(existing))
        cli_fail(
            CLI_FAILED,
            "%s belongs to the backup of an account, which this would make unusable: use another directory",
            directory);
}

const char *account_files_begin(const char *directory)
{
    const char *writing = path_in(directory, WRITING);
    path_check(make_path(directory, 0700), "create", directory);
    directory_lock(directory, true);
    refuse_stream_backup(directory);
    finish_replacing(directory);
    const char **earlier = list_streams(directory);
    for (const char **name = earlier; *name != NULL; name++) {
        check_removable(path_in(directory, *name));
        refuse_separate_backup(directory, *name);
    }
    if (*earlier != NULL)
        question_confirm("replace the backup in %s", directory);
    path_check(make_path(writing, 0700), "create", writing);
    remove_streams(writing);
    return writing;
}

/* Returns the connection's account name. An API prefix outside "$JS." leads to another account through an
 * import, so the result is then "ACCOUNT:PREFIX". */
slice account_files_target_account_name(void)
{
    slice account = connection_account(), prefix = slice_str(settings_get()->api_prefix);
    return account.len == 0 || slice_starts(prefix, SLICE_LIT("$JS."))
               ? account
               : cli_format("%.*s:%.*s", CLI_S(account), CLI_S(prefix));
}

void account_files_commit(const char *directory, struct account_streams all, slice began)
{
    slice account = json_of_text(account_files_target_account_name());
    for (size_t i = 0; i < all.count; i++) {
        const struct account_stream *s = &all.items[i];
        size_t next = (i + 1) % all.count;
        if (s->directory == NULL)
            continue;
        while (all.items[next].directory == NULL)
            next = (next + 1) % all.count;
        slice cluster = json_of_text(json_get_text(s->info, "cluster.name"));
        file_put(path_in(s->directory, RECORD),
                 cli_format("{\"version\":%d,\"began\":%.*s,\"next\":%.*s,\"archive_crc\":%u,\"metadata_"
                            "crc\":%u,\"cluster\":%.*s,\"account\":%.*s}\n",
                            RECORD_VERSION, CLI_S(began),
                            CLI_S(json_of_text(slice_str(all.items[next].name))),
                            s->backup.totals.archive_crc, s->backup.totals.metadata_crc, CLI_S(cluster),
                            CLI_S(account)));
        directory_sync(s->directory);
    }
    directory_sync(path_in(directory, WRITING));
    rename_subdirectory(directory, WRITING, COMPLETE);
    finish_replacing(directory);
}

void account_files_remove(const char *directory)
{
    const char *writing = path_in(directory, WRITING);
    finish_replacing(directory);
    if (path_exists(writing)) {
        remove_streams(writing);
        path_check(rmdir(writing) == 0, "remove", writing);
    }
    remove_streams(directory);
    path_check(rmdir(directory) == 0, "remove", directory);
}

/* ---- reading ---- */

static void check_crc(const struct account_stream *s, const char *member, uint32_t crc, const char *path)
{
    if (s->record.len > 0 && json_get_int(s->record, member) != crc)
        cli_fail(CLI_FAILED, "%s is damaged or was replaced: it does not match its checksum in %s/" RECORD,
                 path, s->directory);
}

static struct account_stream open_stream(const char *directory)
{
    struct account_stream s = {.directory = directory, .backup = backup_open(directory)};
    const char *record = path_in(directory, RECORD);
    if (path_exists(record))
        s.record = json_read_file(record, RECORD_MAX, CLI_FAILED);
    if (s.record.len > 0 && json_get_int(s.record, "version") != RECORD_VERSION)
        cli_fail(CLI_FAILED, "%s is damaged, or was written by a later release", record);
    check_crc(&s, "metadata_crc", s.backup.totals.metadata_crc, s.backup.metadata);
    s.name = cli_str(s.backup.name);
    s.backup.cluster = json_get_text(s.record, "cluster");
    return s;
}

static void open_streams(const char *directory, struct codec_out *streams)
{
    for (const char **name = list_streams(directory); *name != NULL; name++) {
        if (account_skips(slice_str(*name)))
            continue;
        struct account_stream s = open_stream(path_in(directory, *name));
        codec_out_put(streams, slice_make(&s, sizeof s));
    }
}

/* Checks that the streams are those of one backup, and all of them. */
static void check_ring(const char *directory, struct account_streams all)
{
    for (const struct account_stream *s = all.items; s < all.items + all.count; s++) {
        slice next = json_get_text(s->record, "next");
        if (s > all.items && strcmp(s[-1].name, s->name) == 0)
            cli_fail(CLI_FAILED, "%s and %s have the same stream", s[-1].directory, s->directory);
        if (!slice_eq(json_get(s->record, "began"), json_get(all.items->record, "began")))
            cli_fail(CLI_FAILED,
                     "%s/" RECORD " and %s/" RECORD " are of different backups, or one is missing",
                     all.items->directory, s->directory);
        if (s->record.len > 0 && account_find(all, next) == NULL && !account_skips(next))
            cli_fail(CLI_FAILED, "%s/%.*s is missing from the backup; --skip goes on without a stream",
                     directory, CLI_S(next));
    }
}

struct account_streams account_files_open(const char *directory)
{
    const char *complete = path_in(directory, COMPLETE), *moving = path_in(directory, MOVING);
    struct codec_out streams = cli_buffer();
    directory_lock(directory, false);
    refuse_stream_backup(directory);
    open_streams(path_exists(complete) ? complete : directory, &streams);
    if (path_exists(moving))
        open_streams(moving, &streams);
    struct account_streams all = {(struct account_stream *)(void *)streams.ptr,
                                  streams.len / sizeof *all.items};
    bool interrupted = path_exists(path_in(directory, WRITING));
    if (all.count == 0)
        cli_fail(CLI_FAILED, "%s has no complete backup of an account%s", directory,
                 interrupted ? ": it was interrupted" : "");
    account_sort(all);
    check_ring(directory, all);
    if (interrupted)
        cli_note("warning: the last backup to %s was interrupted, so this is the one before", directory);
    if (all.items->record.len == 0)
        cli_note("warning: another tool has written %s, so a missing stream is not noticed", directory);
    return all;
}

void account_files_check(struct account_stream *s)
{
    s->backup.wants_crc = s->record.len > 0;
    backup_check(&s->backup);
    check_crc(s, "archive_crc", s->backup.totals.archive_crc, s->backup.archive);
}
