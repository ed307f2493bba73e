/* backoff.h: --backoff of `consumer add` and `consumer edit`.
 *
 * The flag sets the metadata key midge.backoff. If the server does not support that key, the command sends
 * the standard `backoff` field instead, and explains the difference. Results live in the current scope
 * (cli.h). */
#ifndef SERVER_CLI_BACKOFF_H
#define SERVER_CLI_BACKOFF_H

#include "server/commands/cli/cli.h"

slice backoff_apply_flag_to_config(slice config);
/* If the server has refused `*config` because of midge.backoff, replaces that setting by the API's `backoff`
 * and returns true. */
bool backoff_rewrite_for_older_server(slice *config, slice reply);
/* Returns the value of midge.backoff, or an empty slice. */
slice backoff_get_setting(slice config);

#endif
