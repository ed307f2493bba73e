/* backoff.h: --backoff of `consumer add` and `consumer edit`.
 *
 * The flag sets midge.backoff. Where a server does not know that setting, the command sends the API's
 * `backoff` instead, and says what that does. Configurations are JSON texts in the current scope (cli.h). */
#ifndef SERVER_CLI_BACKOFF_H
#define SERVER_CLI_BACKOFF_H

#include "server/commands/cli/cli.h"

slice backoff_apply_flag_to_config(slice config);
/* If the server has refused `*config` because of midge.backoff, replaces that setting by the API's `backoff`
 * and returns true. */
bool backoff_fall_back_to_standard_field(slice *config, slice reply);
/* Returns the value of midge.backoff, or an empty slice. */
slice backoff_setting_from_metadata(slice config);

#endif
