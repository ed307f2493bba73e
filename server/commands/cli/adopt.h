/* adopt.h: moves the entries that a promoted mirror has under its origin's name to the bucket's own subjects.
 *
 * Client libraries read a bucket only under its own name, and no request renames a stored message. So each
 * entry is published again, oldest first, and its original is purged after that. A key that a client has
 * written since the promotion keeps that value. An interrupted call loses nothing, and a repeat continues it.
 * A failure ends the process (cli.h). */
#ifndef SERVER_CLI_ADOPT_H
#define SERVER_CLI_ADOPT_H

#include "server/commands/cli/bucket.h"

/* Returns the number of entries that it has written. `stream` is that of a bucket or an object store. */
int64_t adopt_promoted_mirror_entries(const char *stream);
/* Runs the command `adopt` on the bucket that the first operand names. */
void adopt_command(enum bucket_kind);

#endif
