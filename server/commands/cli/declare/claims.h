/* claims.h: counts the messages of a work queue or interest stream that its consumers still need.
 *
 * The server reports only a count for each consumer, so the result is a lower bound. */
#ifndef SERVER_CLI_DECLARE_CLAIMS_H
#define SERVER_CLI_DECLARE_CLAIMS_H

#include "server/commands/cli/cli.h"

/* Returns a lower bound of the messages that the durable consumers still need. `consumers` is a JSON array of
 * consumer infos. A consumer counts only if the JSON array `filters` covers all its filters. */
int64_t min_messages_needed_by_consumers(slice consumers, slice filters);

#endif
