/* pending.h: reads the list of a consumer's unfinished messages (docs/api.md), for `consumer
 * pending` and `trace`. Results live in the current scope (cli.h). */
#ifndef SERVER_CLI_PENDING_H
#define SERVER_CLI_PENDING_H

#include "server/commands/cli/cli.h"

/* Returns a sentence about the consumer's oldest unfinished message. It is empty if there is none, or if the
 * user or the server cannot list such messages. */
slice pending_describe_oldest(slice stream, slice consumer);
/* Returns a JSON array of sentences that explain what blocks the consumer. `info` is the consumer's info. */
slice pending_explain_consumer_stall(slice info);

#endif
