/* adopt.h: after a KV mirror is promoted, moves its entries from its origin's subjects to its own.
 *
 * Client libraries read a bucket only under its own name, and stored messages cannot be renamed. So each
 * entry is republished, oldest first, and then its original is purged. A key that a client has written since
 * the promotion keeps the client's value. An interrupted call loses nothing, and can be repeated. A failure
 * ends the process (cli.h). */
#ifndef SERVER_CLI_ADOPT_H
#define SERVER_CLI_ADOPT_H

#include "server/commands/cli/bucket.h"

/* Returns how many entries were republished. `stream` is the stream of a KV bucket or an object store. */
int64_t adopt_move_entries_to_own_subjects(const char *stream);
/* Runs the command `adopt` on the bucket that the first operand names. */
void adopt_execute_command(enum bucket_kind);

#endif
