/* backup_earlier.h: keeps the earlier backup of a stream if the new one is not its successor.
 *
 * A client cannot tell what was deleted from what was lost. So such a backup is never removed, but goes to
 * DIRECTORY.kept/TIME/STREAM. Results live in the current scope, and a failure ends the process (cli.h). */
#ifndef SERVER_CLI_BACKUP_EARLIER_H
#define SERVER_CLI_BACKUP_EARLIER_H

#include "server/commands/cli/cli.h"

/* The paths of a stream's backup. */
struct backup_files {
    const char *archive, *metadata;
};

/* Returns the files of the backup in a directory. They need not exist. */
struct backup_files backup_files_in(const char *directory);
/* Returns a description of what the earlier backup has and the later one lacks, such as "consumer C of stream
 * S". Returns NULL if the later backup continues the earlier one, or if the earlier one has no readable
 * metadata. */
const char *backup_lacks(struct backup_files earlier, struct backup_files later);
/* Moves DIRECTORY/STREAM out of an account's backup, with a warning. */
void backup_keep_stream_of(const char *directory, const char *stream, const char *lacks);
/* Saves the files of the single-stream backup in `directory` under DIRECTORY.kept, with a warning. If the
 * file system has hard links, the files also stay in `directory`. */
void backup_keep_files_of(const char *directory, const char *lacks);

#endif
