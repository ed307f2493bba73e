/* stream_change.h: creates and updates a stream or a bucket's stream, after the checks that all commands
 * share (declare/risks.h, declare/mistakes.h and metadata.h).
 *
 * `title` is a text such as "stream ORDERS". Results live in the current scope, and a failure ends the
 * process (cli.h). */
#ifndef SERVER_CLI_STREAM_CHANGE_H
#define SERVER_CLI_STREAM_CHANGE_H

#include "server/commands/cli/cli.h"

/* Prompts or warns if a new stream's sources would remove messages from a work queue or interest stream.
 * `verb` names the command. `state` is that of the backup with which the stream begins, or empty. */
void stream_confirm_creation(const char *verb, slice title, slice config, slice state);
/* Returns why the server would store and ignore a `midge.` setting that is new in `after`, or an empty slice.
 */
slice stream_ignored_setting(slice before, slice after);
/* Removes mirror_direct unless the stream is a mirror. A former mirror keeps it, but a create refuses it. */
slice stream_drop_stale_mirror_direct(slice config);
/* Returns a configuration that a sealed stream may have had before it was sealed. */
slice stream_config_undo_sealing(slice config);
/* Creates the stream, and returns its info. */
slice stream_create(slice title, slice config);
/* Shows the changes from the configuration in `info` to `after`, and makes them. Returns the new info, or an
 * empty slice if there are none or --dry-run is given. */
slice stream_send_update(slice title, slice info, slice after);
/* Lowers the duplicate window to the max_age that the flag gives, because a server refuses a longer one. */
slice stream_fit_window(slice config, const char *flag);

#endif
