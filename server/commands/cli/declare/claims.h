/* claims.h: counts the messages of a work queue or interest stream for which its consumers wait.
 *
 * The server counts them only for each consumer, so the result is a bound that errs on the safe side. */
#ifndef SERVER_CLI_DECLARE_CLAIMS_H
#define SERVER_CLI_DECLARE_CLAIMS_H

#include "server/commands/cli/cli.h"

/* Returns a lower bound of the messages that the durable consumers in this array of infos still need. A
 * consumer counts only if its filters lie within the array `filters`. */
int64_t min_messages_needed_by_consumers(slice consumers, slice filters);

#endif
