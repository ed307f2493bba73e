/* pending.h: reads the list of a consumer's unfinished messages (docs/api.md), for `consumer
 * pending` and `trace`. Results live in the current scope (cli.h). */
#ifndef SERVER_CLI_PENDING_H
#define SERVER_CLI_PENDING_H

#include "server/commands/cli/cli.h"

/* Returns a sentence about the consumer's oldest unfinished message. It is empty if there is none, or if the
 * user or the server does not allow the list. */
slice pending_describe_oldest(slice stream, slice consumer);
/* Returns a JSON array of sentences about what holds up the consumer with this info. */
slice pending_describe_blockers(slice info);

#endif
