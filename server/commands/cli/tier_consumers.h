/* tier_consumers.h: gives a recovered stream its consumers, which a tier does not hold. They come from a
 * backup, or from the stream that was restored from it.
 *
 * A *list* is a JSON array with the `config` of each consumer, and the sequence `next` of its first message
 * that is not acknowledged. Ephemeral consumers and those of mirrors and sources are left out. Results live
 * in the current scope, and a failure ends the process (cli.h). */
#ifndef SERVER_CLI_TIER_CONSUMERS_H
#define SERVER_CLI_TIER_CONSUMERS_H

#include "server/commands/cli/cli.h"

/* Reads the list from the backup of a stream or its account. Fails if the backup's stream had another prefix
 * in the tier. */
slice consumers_of_backup(const char *directory, const char *stream, const char *prefix);
slice consumers_of_stream(const char *stream);
/* Creates the consumers of a list, which may be empty, and returns how many it has placed. None starts beyond
 * the message after `last`. A repeated call completes an interrupted one, and leaves other consumers alone.
 */
size_t consumers_create(const char *stream, slice list, int64_t last);

#endif
